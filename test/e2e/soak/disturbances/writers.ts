// Disturbances by clients that write much, or in ways that need much memory.
import assert from "node:assert/strict";
import { callMethod, callOnce, paths } from "../../../../bench/load/requests.ts";
import { encode } from "../../../../src/protocol/proto/message.ts";
import { budgets } from "../memoryLimit.ts";
import { ignoreCompacted } from "../ordinaryClients.ts";
import type { Disturbance } from "../trial.ts";
import {
  fill,
  grant,
  overload,
  putOf,
  retryable,
  succeedsUnless,
  txnOf,
  under,
  write,
} from "./calls.ts";

const indexBytes = 'quorlet_memory_used_bytes{share="index"}';

export const writers: readonly Disturbance[] = [
  {
    name: "deleted-history",
    summary: "200 keys are rewritten 520 times each, and then deleted.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      await trial.keepHistory();
      await fill(caller, { count: 200 * 520, key: (i) => `/batch/nodes/${i % 200}` });
      const before = await trial.leader.metric(indexBytes);
      await callMethod(caller, paths.delete, under("/batch/nodes/"));
      await trial.check();
      const after = await trial.leader.metric(indexBytes);
      assert.ok(
        after < 1.5 * before,
        `the deletion grew the index from ${before} to ${after} bytes`,
      );
    },
  },
  {
    name: "large-put-burst",
    summary: "A client starts 2,600 puts of 100 kB at once.",
    async run(trial) {
      const caller = await trial.grpc("batch");
      const request = putOf("/batch/large", 100_000);
      trial.allowMoreTime("backup", "compact");
      const put = (): Promise<boolean> =>
        succeedsUnless(retryable, callOnce(caller, paths.put, request));
      await trial.check(() => Promise.all(Array.from({ length: 2600 }, put)));
    },
  },
  {
    name: "changing-key-lengths",
    summary:
      "Batches of 36 MB of keys are written, deleted and compacted, each with another length.",
    isLastOnCluster: true,
    async run(trial) {
      const caller = await trial.grpc("batch");
      const { root } = trial.cluster;
      trial.allowMoreTime("backup", "compact");
      await trial.check(async () => {
        for (let round = 0; round < 5; round++) {
          const key = (i: number): string => `/batch/keys/${i}/`.padEnd(20_000 + 8 * round, "x");
          await fill(caller, { count: 1800, key });
          await callMethod(caller, paths.delete, under("/batch/keys/"));
          // As in etcd, a compaction keeps the keys that were deleted in exactly its revision.
          await root.put("/batch/start", "");
          const revision = await trial.untilBackedUp();
          await root.compact(revision, { physical: true }).catch(ignoreCompacted);
        }
      });
    },
  },
  {
    name: "copied-values",
    summary: "A team sends 200 transactions at once, each of which copies 32 MB with ignore_value.",
    async run(trial) {
      const caller = await trial.grpc("team");
      const key = (i: number): string => `/team/${i}`;
      await fill(caller, { count: 32, key, valueBytes: 1_000_000 });
      await trial.keepHistory();
      trial.allowMoreTime("backup", "compact");
      const request = txnOf(
        Array.from({ length: 32 }, (_, i) => ({ key: key(i), ignore_value: true })),
      );
      const copy = (): Promise<boolean> =>
        succeedsUnless(overload, callOnce(caller, paths.txn, request));
      await trial.check(() => Promise.all(Array.from({ length: 200 }, copy)));
    },
  },
  {
    name: "copies-to-small-arbiter",
    summary: "A client copies a value of 1 MB 300 times at once, and the arbiter has only 256 MiB.",
    layout: { arbiterBytes: budgets["256MiB"] },
    async run(trial) {
      const caller = await trial.grpc("batch");
      const key = "/batch/large";
      trial.allowMoreTime("backup", "compact");
      await write(caller, paths.put, putOf(key, 1_000_000));
      const request = encode("etcdserverpb.PutRequest", {
        key,
        lease: await grant(caller),
        ignore_value: true,
      });
      const copy = (): Promise<boolean> =>
        succeedsUnless(overload, callOnce(caller, paths.put, request));
      await trial.check(async () => {
        await Promise.all(Array.from({ length: 300 }, copy));
        const arbiter = trial.client("batch", [trial.cluster.members[2]]);
        await trial.expect(
          "the arbiter has not applied the writes",
          arbiter.get("/batch/other", { retryForMs: trial.deadlineMs }),
        );
      });
    },
  },
];
