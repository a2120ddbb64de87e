// The scale-* commands that measure one cluster with many keys, leases or watchers.

import type { AddExperiment, ExperimentOptions } from "../experiment/experiment.ts";
import { actsOn } from "../flagEffects.ts";
import { clusterFlags, count, only } from "../options.ts";
import { existingClusterFlags } from "../targets/connectionFlags.ts";
import { openTarget } from "../targets/openTarget.ts";
import { connectTo } from "../targets/target.ts";
import { compaction, emptied } from "./compaction.ts";
import { largeLists } from "./largeLists.ts";
import { leaseExpiry, leaseMemory } from "./leases.ts";
import { longRanges } from "./ranges.ts";
import type { Measure } from "./scaleRun.ts";
import { idleWatchers } from "./watchers.ts";

export function addScale(add: AddExperiment): void {
  /** @param flags those of --clients, --warmup and --ms that the command uses. */
  const addCommand = (
    name: string,
    description: string,
    preset: number,
    flags: string,
    measure: Measure,
  ): void => {
    // Watchers leave no data behind, so their rounds share a cluster.
    const sharesCluster = measure === idleWatchers;
    const command = add<ExperimentOptions>({
      name: `scale-${name}`,
      description: `measure ${description}`,
      flags: [
        count("--count <n>", "number of leases, watchers, revisions or keys", preset),
        count("--clients <n>", "concurrent puts", 100),
        count("--warmup <n>", "leases or watchers created before measuring", 20_000, 0),
        count("--ms <n>", "milliseconds for which puts are measured", 5_000),
        count("--conns <n>", "connections", 4, 2),
        count("--rounds <n>", "number of runs", sharesCluster ? 3 : 1),
        ...existingClusterFlags(),
        ...only(clusterFlags(), "members memory data-dir"),
      ],
      run: async (experiment, options) => {
        const clusters = sharesCluster ? 1 : options.rounds;
        for (let round = 0; round < clusters; round++) {
          await using target = await openTarget(options);
          using callers = await connectTo(target, options.conns);
          await measure({ experiment, target, callers }, options);
        }
      },
    });
    actsOn(command, flags, only(command.options, "clients warmup ms"));
  };

  addCommand("leases", "memory per lease", 100_000, "warmup", leaseMemory);
  addCommand("expiry", "mass lease expiry", 50_000, "clients", leaseExpiry);
  addCommand("watchers", "the cost of idle watchers", 100_000, "clients warmup ms", idleWatchers);
  addCommand("compaction", "puts during a large compaction", 1_000_000, "clients ms", compaction);
  addCommand("emptied", "memory after deleting many keys", 300_000, "ms", emptied);
  addCommand("range", "puts during large range reads", 100_000, "", longRanges);
  addCommand("list", "lists of large values, small values or keys", 40_000, "", largeLists);
}
