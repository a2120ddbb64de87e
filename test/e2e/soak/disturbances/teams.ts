// Disturbances by teams that use up space, and by stores that reach their quota.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import {
  callMethod,
  callOnce,
  encodeWatch,
  inParallel,
  keysUnder,
  paths,
} from "../../../../bench/load/requests.ts";
import { encode } from "../../../../src/protocol/proto/message.ts";
import { quota, quotaPrefixes } from "../productionCluster.ts";
import type { Disturbance, Trial } from "../trial.ts";
import { fill, filler, grant, putOf, succeedsUnless, txnOf, under } from "./calls.ts";

const noSpace = /quota|space exceeded/;

/** Quotas that do not fit into the memory promise nothing, if `quota set` has said so. */
async function quotaThatFits(trial: Trial): Promise<void> {
  for (let keys: number = quota.keys, bytes = 500e6; keys > 1; keys >>= 1, bytes >>= 1) {
    let warnings: readonly string[] = [];
    for (const prefix of quotaPrefixes) {
      ({ warnings } = await trial.cluster.root.quotas.set(prefix, { keys, bytes }));
    }
    if (!warnings.some((warning) => /memory/i.test(warning))) return;
  }
}

/** Reads a key of the ordinary clients at the revisions that are nearly `keptMs` old. */
function checkHistory(trial: Trial, keptMs: number): void {
  const app = trial.client("app");
  const written: { readonly ms: number; readonly revision: number }[] = [];
  trial.repeat(250, async () => {
    const ms = performance.now();
    written.push({ ms, revision: (await app.put("/app/history", "")).header.revision });
    const oldest = written.find((one) => performance.now() - one.ms < keptMs - 500);
    if (oldest === undefined) return;
    await app.getAll("/app/history", { revision: oldest.revision }).catch((error) => {
      if (performance.now() - oldest.ms < keptMs) throw error;
    });
  });
}

export const teams: readonly Disturbance[] = [
  {
    name: "team-full-of-history",
    summary: "A team rewrites one key until history older than retention-min fills its quota.",
    async run(trial) {
      const { root } = trial.cluster;
      const team = await trial.grpc("team");
      await trial.keepHistory();
      await root.config.set("retention-min", "2s");
      await root.quotas.set("/team/", { bytes: "1MB" });
      const put = (): Promise<boolean> =>
        succeedsUnless(noSpace, callOnce(team, paths.put, putOf("/team/status", 100_000)));
      for (let i = 0; i < 12; i++) await put();
      await trial.check(() => trial.until("a team with 100 kB of data still cannot write", put));
    },
  },
  {
    name: "team-with-long-keys",
    summary: "A team creates keys of 600 bytes until it is rejected.",
    isLastOnCluster: true,
    async run(trial) {
      await quotaThatFits(trial);
      const key = (i: number): string => `/team/${i}/`.padEnd(600, "x");
      await succeedsUnless(
        noSpace,
        fill(await trial.grpc("team"), { count: 1.1 * quota.keys, key }),
      );
      await trial.check();
    },
  },
  {
    name: "team-with-many-leases",
    summary: "A team grants 220,000 leases without keys, or as many as it can.",
    isLastOnCluster: true,
    async run(trial) {
      await quotaThatFits(trial);
      const team = await trial.grpc("team");
      const request = encode("etcdserverpb.LeaseGrantRequest", { TTL: 3600 });
      await succeedsUnless(
        /quota|space exceeded|leases/,
        inParallel(220_000, 1000, () => callOnce(team, paths.grant, request)),
      );
      await trial.check();
    },
  },
  {
    name: "team-tries-everything",
    summary: "A team fills its quota with keys, history and locks, beside its leases and watchers.",
    isLastOnCluster: true,
    async run(trial) {
      const { root } = trial.cluster;
      const team = await trial.grpc("team");
      await trial.keepHistory();
      await root.quotas.set("/app/", { bytes: "10MB" });
      await root.quotas.set("/team/", { bytes: "2MB" });
      await root.config.set("retention-min", "10s");
      assert.deepEqual((await root.config.set("storage-quota", "25MB")).warnings, []);
      checkHistory(trial, 10_000);
      const watchers = team.stream(paths.watch, { onMessage() {}, onEnd() {} });
      for (let i = 0; i < 1_000; i++) watchers.send(encodeWatch(keysUnder(`/team/${i}/`)));
      const untilRejected = (path: string, atOnce: number, request: (i: number) => Uint8Array) =>
        assert.rejects(
          inParallel(1e6, atOnce, (i) => callOnce(team, path, request(i))),
          /quota exceeded for prefix|too many leases/,
        );
      const put = (key: (i: number) => string, valueBytes = (_: number) => 0) =>
        untilRejected(paths.put, 16, (i) => putOf(key(i), valueBytes(i)));
      const lease = encode("etcdserverpb.LeaseGrantRequest", { TTL: 3600 });
      const session = await grant(team, 3600);
      await trial.check(async () => {
        await Promise.all([put((i) => `/team/${i}/`.padEnd(600, "x")), put((i) => `/team/${i}`)]);
        await callMethod(team, paths.delete, under("/team/"));
        await untilRejected(paths.grant, 500, () => lease);
        await trial.until("the team has no space after its deletion", () =>
          succeedsUnless(/for prefix/, callOnce(team, paths.put, putOf("/team/large", 500_000))),
        );
        await Promise.all([
          put(() => "/team/status"),
          put(
            (i) => `/team/${i}/`,
            (i) => (i % 2 ? 1_900 : 100),
          ),
          untilRejected(paths.lock, 16, (i) =>
            encode("v3lockpb.LockRequest", { name: `/team/locks/${i}`, lease: session }),
          ),
        ]);
      });
      trial.truth.finding = /the client team holds/;
      await trial.check();
      assert.deepEqual(await root.maintenance.alarms(), []);
    },
  },
  {
    name: "fragmented-store",
    summary:
      "Early compactions leave the pages of a store without quotas of prefixes mostly empty.",
    async run(trial) {
      const { root } = trial.cluster;
      const caller = await trial.grpc("batch");
      await trial.keepHistory();
      for (const prefix of quotaPrefixes) await root.quotas.remove(prefix);
      await root.config.set("storage-quota", "9MB");
      await root.config.set("retention-min", "3 revisions");
      const value = filler(600);
      try {
        // A third of the writes create keys that stay, and these need 3.5 MB.
        for (let batch = 0; batch < 143; batch++, await sleep(30)) {
          const puts = Array.from({ length: 120 }, (_, i) => ({
            key: i % 3 ? `/batch/status/${i}` : `/batch/kept/${batch}/${i}`,
            value,
          }));
          const put = (): Promise<boolean> =>
            succeedsUnless(noSpace, callOnce(caller, paths.txn, txnOf(puts)));
          await trial.until(
            "a store with less than half of its quota in live data is still full",
            put,
          );
        }
      } finally {
        await trial.check();
      }
    },
  },
  {
    name: "late-retention",
    summary: "Old history has filled the store, and the operator sets a shorter retention.",
    async run(trial) {
      const { root } = trial.cluster;
      const caller = await trial.grpc("batch");
      const retentionMs = 8000;
      await trial.keepHistory();
      await root.config.set("storage-quota", "4MB");
      const put = (): Promise<boolean> =>
        succeedsUnless(noSpace, callOnce(caller, paths.put, putOf("/batch/status", 90_000)));
      for (let i = 0; i < 200 && (await put()); i++);
      await trial.until(
        "the store is not full",
        async () => (await root.maintenance.alarms()).length > 0,
      );
      // The stored times of revisions are approximate, and allow for clock skew.
      await sleep(retentionMs + 4000);
      await root.config.set("retention", `${retentionMs}ms`);
      try {
        await trial.until(
          "history older than the retention still fills the store",
          put,
          0.75 * retentionMs,
        );
      } finally {
        await trial.until("the store is still full", put);
        await trial.check();
      }
    },
  },
];
