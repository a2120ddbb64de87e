// The scale-* commands that measure one cluster with many keys, leases or watchers.

import { leaseFootprint, noFootprint, times } from "../../src/cli/commands/check/footprint.ts";
import type { AddExperiment, Experiment } from "../experiment/experiment.ts";
import { actsOn } from "../flagEffects.ts";
import { footprintOfPuts } from "../load/manyKeys.ts";
import { type BenchOptions, clusterFlags, count, only } from "../options.ts";
import { existingClusterFlags } from "../targets/connectionFlags.ts";
import { openTarget } from "../targets/openTarget.ts";
import { connectTo } from "../targets/target.ts";
import { compaction, emptied } from "./compaction.ts";
import { leaseExpiry, leaseMemory } from "./leases.ts";
import { longRanges } from "./ranges.ts";
import type { Measure, ScaleOptions } from "./scaleRun.ts";
import { idleWatchers } from "./watchers.ts";

interface ScaleCommand {
  readonly measure: Measure;
  readonly preset: number;
  readonly text: string;
  /** Those of --clients, --warmup and --ms that it uses. */
  readonly flags: string;
  /** What `--count` counts. Default: keys. */
  readonly counts?: "keys" | "leases" | "watchers" | "revisions";
  /** Whether it puts for a fixed time. */
  readonly isTimed?: true;
}

const commands: Readonly<Record<string, ScaleCommand>> = {
  "scale-leases": {
    measure: leaseMemory,
    flags: "warmup",
    counts: "leases",
    preset: 100_000,
    text: "measure memory per lease",
  },
  "scale-expiry": {
    measure: leaseExpiry,
    flags: "clients",
    isTimed: true,
    preset: 50_000,
    text: "measure mass lease expiry",
  },
  "scale-watchers": {
    measure: idleWatchers,
    flags: "clients warmup ms",
    counts: "watchers",
    isTimed: true,
    preset: 100_000,
    text: "measure the cost of idle watchers",
  },
  "scale-compaction": {
    measure: compaction,
    flags: "clients ms",
    counts: "revisions",
    isTimed: true,
    preset: 1_000_000,
    text: "measure puts during a large compaction",
  },
  "scale-emptied": {
    measure: emptied,
    flags: "ms",
    preset: 300_000,
    text: "measure memory after deleting many keys",
  },
  "scale-range": {
    measure: longRanges,
    flags: "",
    isTimed: true,
    preset: 100_000,
    text: "measure puts during large range reads",
  },
};

export function addScale(add: AddExperiment): void {
  for (const [name, row] of Object.entries(commands)) {
    const command = add<BenchOptions & ScaleOptions>({
      name,
      description: row.text,
      flags: [
        count("--count <n>", "number of leases, watchers, revisions or keys", row.preset),
        count("--clients <n>", "concurrent puts", 100),
        count("--warmup <n>", "leases or watchers created before measuring", 20_000, 0),
        count("--ms <n>", "milliseconds for which puts are measured", 5_000),
        count("--conns <n>", "connections", 4, 2),
        count("--rounds <n>", "number of runs", row.counts === "watchers" ? 3 : 1),
        ...existingClusterFlags(),
        ...only(clusterFlags(), "members memory data-dir"),
      ],
      run: async (experiment, options) => {
        // Watchers leave no data behind, so their rounds share a cluster.
        const clusters = row.counts === "watchers" ? 1 : options.rounds;
        for (let i = 0; i < clusters; i++) await run(row, experiment, options);
      },
    });
    actsOn(command, row.flags, only(command.options, "clients warmup ms"));
  }
}

async function run(
  { measure, counts = "keys", isTimed }: ScaleCommand,
  experiment: Experiment,
  options: BenchOptions & ScaleOptions,
): Promise<void> {
  await using target = await openTarget(options);
  const footprint = {
    keys: footprintOfPuts(options.count, options.count, target.scope.prefix),
    revisions: footprintOfPuts(options.count, 0, target.scope.prefix),
    leases: times(options.count + options.warmup, leaseFootprint),
    watchers: noFootprint,
  }[counts];
  await target.admit?.({ footprint, isOpenEnded: isTimed ?? false });
  using callers = await connectTo(target, options.conns);
  await measure({ experiment, target, callers }, options);
}
