// Disturbances by teams that use up space, and by stores that reach their quota.
import { setTimeout as sleep } from "node:timers/promises";
import { callOnce, inParallel, paths } from "../../../../bench/load/requests.ts";
import { encode } from "../../../../src/cli/message.ts";
import { quota, quotaPrefixes } from "../productionCluster.ts";
import type { Disturbance, Trial } from "../trial.ts";
import { fill, filler, putOf, succeedsUnless, txnOf } from "./calls.ts";

const noSpace = /quota|space exceeded/;

/** Quotas that do not fit into the memory promise nothing, if `quota set` has said so. */
async function quotaThatFits(trial: Trial): Promise<void> {
  for (let keys: number = quota.keys, bytes = 500e6; keys > 1; keys >>= 1, bytes >>= 1) {
    let warnings: readonly string[] = [];
    for (const prefix of quotaPrefixes)
      ({ warnings } = await trial.cluster.root.quotas.set(prefix, { keys, bytes }));
    if (!warnings.some((warning) => /memory/i.test(warning))) return;
  }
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
