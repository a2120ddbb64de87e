// Disturbances by watchers, and by revisions that are hard to watch.
import assert from "node:assert/strict";

import { callMethod, encodeWatch, keysUnder, paths } from "../../../../bench/load/requests.ts";
import { encode } from "../../../../src/protocol/proto/message.ts";
import { framed } from "../../chaos/grpcSession.ts";
import { followedPrefix } from "../ordinaryClients.ts";
import type { Disturbance, Trial } from "../trial.ts";
import { fill, grant, http2Session, openCall, putOf, readSlowly, under, write } from "./calls.ts";

const jobs = `${followedPrefix}jobs/`;
/** These wait for the events of all keys, which are written and then deleted. */
const behindEvents = ["watcher", "view", "backup", "compact"] as const;
const marker = "the last change";

/** The backup must receive the deletion, and not replace it with a snapshot. */
async function checkDeletion(trial: Trial, remove: () => Promise<unknown>): Promise<void> {
  const gapCount = await trial.cluster.backupGapCount();
  await remove();
  trial.allowMoreTime(...behindEvents);
  await trial.check();
  assert.equal(await trial.cluster.backupGapCount(), gapCount, "the backup has a new gap");
}

export const watchers: readonly Disturbance[] = [
  {
    name: "large-deletion",
    summary: "One request deletes 64,000 watched keys of 250 bytes.",
    async run(trial) {
      const caller = await trial.grpc("app");
      await fill(caller, { count: 64_000, key: (i) => `${jobs}${i}/`.padEnd(250, "x") });
      await checkDeletion(trial, () => callMethod(caller, paths.delete, under(jobs)));
    },
  },
  {
    name: "large-lease",
    summary: "A lease with 15,000 watched keys of 1,000 bytes is revoked.",
    async run(trial) {
      const caller = await trial.grpc("app");
      const lease = await grant(caller, 600);
      await fill(caller, { count: 15_000, key: (i) => `${jobs}${i}/`.padEnd(1000, "x"), lease });
      await checkDeletion(trial, () => callMethod(caller, paths.revoke, { ID: lease }));
    },
  },
  {
    name: "slow-catch-up",
    summary: "A watch catches up on 30 MB over a slow link, beside a quiet watch on its stream.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const count = 3000;
      const valueBytes = 10_000;
      const startRevision = await trial.keepHistory();
      await fill(caller, { count, key: (i) => `/batch/objects/${i % 200}`, valueBytes });
      const quiet = encodeWatch({ key: Buffer.from("/batch/quiet") });
      const stream = openCall(http2Session(trial, "batch"), paths.watch, quiet);
      stream.write(framed(encodeWatch({ ...keysUnder("/batch/objects/"), startRevision })));
      let bytes: number = 0;
      let bytesBeforeEvent: number = 0;
      let previous: Buffer = Buffer.alloc(0);
      stream.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
        if (Buffer.concat([previous, chunk]).includes(marker)) bytesBeforeEvent ||= bytes;
        previous = chunk.subarray(-marker.length);
      });
      readSlowly(stream, 8e6);
      await trial.until("the watch has not resumed", () => bytes > 1e6);
      await trial.check(async () => {
        await callMethod(caller, paths.put, { key: "/batch/quiet", value: marker });
        const bytesAtPut = bytes;
        await trial.until("the quiet watch has no event", () => bytesBeforeEvent > 0);
        const waited = bytesBeforeEvent - bytesAtPut;
        assert.ok(
          waited < (count * valueBytes) / 2,
          `the quiet watch waited for ${waited} bytes of the other`,
        );
      });
    },
  },
  {
    name: "resuming-watchers",
    summary: "100 clients resume one prefix, and each has missed 8,000 changes.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const startRevision = await trial.keepHistory();
      const puts = Array.from({ length: 8000 }, (_, i) => putOf(`/batch/config/${i % 100}`, 20));
      await Promise.all(puts.map((put) => write(caller, paths.put, put)));
      await callMethod(caller, paths.put, { key: "/batch/config/0", value: marker });
      const clients = await Promise.all(Array.from({ length: 100 }, () => trial.grpc("batch")));
      const request = encodeWatch({ ...keysUnder("/batch/config/"), startRevision });
      const resume = (client: (typeof clients)[number]): Promise<void> =>
        new Promise((resolve, reject) => {
          const onMessage = ({ buffer, byteOffset, length }: Uint8Array): void => {
            if (Buffer.from(buffer, byteOffset, length).includes(marker)) resolve();
          };
          client
            .stream(paths.watch, { onMessage, onEnd: (reason) => reject(new Error(reason)) })
            .send(request);
          client.flush();
        });
      await trial.check(() =>
        trial.expect("some clients have not caught up", Promise.all(clients.map(resume))),
      );
    },
  },
  {
    name: "many-watchers",
    summary: "Four connections create 240,000 watchers each, or as many as the member accepts.",
    async run(trial) {
      const countMax = 240_000;
      const batch = 2000;
      const watchMany = async (client: number): Promise<void> => {
        const caller = await trial.grpc("batch");
        let responses = 0;
        let isRejected = false;
        let onBatch = (): void => {};
        let onEnd = (_: Error): void => {};
        const stream = caller.stream(paths.watch, {
          onMessage({ buffer, byteOffset, length }) {
            isRejected ||= Buffer.from(buffer, byteOffset, length).includes("too many watchers");
            if (++responses % batch === 0 || isRejected) onBatch();
          },
          onEnd: (reason) => onEnd(new Error(`a stream of watchers ended: ${reason}`)),
        });
        const request = Buffer.from(
          encodeWatch({ key: Buffer.from(`/batch/${client}/`.padEnd(200, "x")) }),
        );
        const counterAt = request.indexOf("xxxxxx");
        for (let sent = 0; sent < countMax && !isRejected;) {
          for (let i = 0; i < batch; i++) {
            request.write(`${100_000 + sent++}`, counterAt);
            stream.send(request);
          }
          caller.flush();
          await new Promise<void>((resolve, reject) => {
            onBatch = resolve;
            onEnd = reject;
          });
        }
      };
      await trial.check(() => Promise.all([0, 1, 2, 3].map(watchMany)));
    },
  },
  {
    name: "mass-cancellation",
    summary: "A connection cancels 12,000 calls at once, and continues to renew a lease.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const renewal = encode("etcdserverpb.LeaseKeepAliveRequest", { ID: await grant(caller) });
      let renewals = 0;
      let responses = 0;
      let ending = "";
      const keepAlive = caller.stream(paths.keepAlive, {
        onMessage: () => renewals++,
        onEnd(reason) {
          ending = reason;
        },
      });
      const renew = async (): Promise<void> => {
        const before = renewals;
        keepAlive.send(renewal);
        caller.flush();
        await trial.until(
          "the lease has not been renewed",
          () => renewals > before || ending !== "",
        );
        assert.ok(ending === "", `the stream of renewals has ended: ${ending}`);
      };
      await renew();
      const request = encodeWatch({ key: Buffer.from("/batch/key") });
      await trial.check(async () => {
        const calls = Array.from({ length: 12_000 }, () => {
          let isCounted = false;
          // A member with little memory rejects some.
          const count = (): void => {
            if (!isCounted) responses++;
            isCounted = true;
          };
          const call = caller.stream(paths.watch, { onMessage: count, onEnd: count });
          call.send(request);
          return call;
        });
        caller.flush();
        await trial.until("some watches have no response", () => responses === calls.length);
        for (const call of calls) call.cancel();
        await renew();
      });
    },
  },
];
