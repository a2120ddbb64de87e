// The scale-* commands, which measure large numbers of keys, leases and watchers.

import type { Command } from "commander";
import { leaseFootprint, noFootprint, times } from "../../src/cli/commands/check/footprint.ts";
import { actsOn } from "../flagEffects.ts";
import { interrupted } from "../interrupt.ts";
import type { Caller } from "../load/caller.ts";
import { footprintOfPuts } from "../load/manyKeys.ts";
import { machineFacts } from "../measure/machine.ts";
import { type BenchOptions, clusterFlags, count, only } from "../options.ts";
import { machineLine, wrap } from "../report/table.ts";
import { existingClusterFlags } from "../targets/connectionFlags.ts";
import { openTarget } from "../targets/openTarget.ts";
import { setupText } from "../targets/setup.ts";
import type { Target } from "../targets/target.ts";
import { connectTo } from "../targets/target.ts";
import { emptied } from "./emptied.ts";
import { compaction } from "./history.ts";
import { addKeys } from "./keys.ts";
import { leaseExpiry, leaseMemory } from "./leases.ts";
import { longRanges } from "./ranges.ts";
import { addRestart } from "./restart.ts";
import type { ScaleOptions } from "./scaleOptions.ts";
import { idleWatchers } from "./watchers.ts";

type Measure = (
  callers: readonly Caller[],
  target: Target,
  options: ScaleOptions,
) => Promise<readonly string[]>;

interface ScaleCommand {
  readonly measure: Measure;
  readonly preset: number;
  readonly text: string;
  /** Those of --clients, --warmup and --ms that it uses. */
  readonly flags: string;
  /** What `--count` counts, if not keys. */
  readonly counts?: "leases" | "watchers" | "revisions";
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

export function addScale(program: Command): void {
  for (const [name, row] of Object.entries(commands)) {
    const { preset, text } = row;
    const command = program
      .command(name)
      .description(text)
      .addOption(count("--count <n>", "number of leases, watchers, revisions or keys", preset))
      .addOption(count("--clients <n>", "concurrent puts", 100))
      .addOption(count("--warmup <n>", "leases or watchers created before measuring", 20_000, 0))
      .addOption(count("--ms <n>", "milliseconds for which puts are measured", 5_000))
      .addOption(count("--conns <n>", "connections", 4, 2));
    for (const flag of [
      ...existingClusterFlags(),
      ...only(clusterFlags(), "members memory data-dir"),
    ])
      command.addOption(flag);
    actsOn(command, row.flags, only(command.options, "clients warmup ms"));
    command.action(async (options: BenchOptions & ScaleOptions) => await run(row, options));
  }
  addKeys(program);
  addRestart(program);
}

async function run(
  { measure, counts, isTimed }: ScaleCommand,
  options: BenchOptions & ScaleOptions,
): Promise<void> {
  console.log(machineLine(machineFacts()));
  await using target = await openTarget(options);
  console.log(wrap(setupText(target.setup)).join("\n"));
  const footprint = {
    keys: footprintOfPuts(options.count, options.count, target.scope.prefix),
    revisions: footprintOfPuts(options.count, 0, target.scope.prefix),
    leases: times(options.count + options.warmup, leaseFootprint),
    watchers: noFootprint,
  }[counts ?? "keys"];
  await target.admit?.({ footprint, isOpenEnded: isTimed ?? false });
  const callers = await connectTo(target, options.conns);
  try {
    const lines = await measure(callers, target, options);
    // Cleanup deletes keys, which scale-expiry would report as expired.
    interrupted.throwIfAborted();
    for (const line of lines) console.log(line);
  } finally {
    for (const caller of callers) caller.close();
  }
}
