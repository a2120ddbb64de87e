// The scale-* commands, which measure large numbers of keys, leases and watchers.
import type { Command } from "commander";
import { interrupted } from "../interrupt.ts";
import type { Caller } from "../load/caller.ts";
import { machineFacts } from "../measure/machine.ts";
import { type BenchOptions, clusterFlags, count, only } from "../options.ts";
import { machineLine } from "../report/table.ts";
import { existingClusterFlags } from "../targets/connectionFlags.ts";
import { openTarget } from "../targets/openTarget.ts";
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

const commands: Readonly<Record<string, { measure: Measure; preset: number; text: string }>> = {
  "scale-leases": { measure: leaseMemory, preset: 100_000, text: "measure memory per lease" },
  "scale-expiry": { measure: leaseExpiry, preset: 50_000, text: "measure mass lease expiry" },
  "scale-watchers": {
    measure: idleWatchers,
    preset: 100_000,
    text: "measure the cost of idle watchers",
  },
  "scale-compaction": {
    measure: compaction,
    preset: 1_000_000,
    text: "measure puts during a large compaction",
  },
  "scale-emptied": {
    measure: emptied,
    preset: 300_000,
    text: "measure memory after deleting many keys",
  },
  "scale-range": {
    measure: longRanges,
    preset: 100_000,
    text: "measure puts during large range reads",
  },
};

export function addScale(program: Command): void {
  const targetFlags = [
    ...existingClusterFlags(),
    ...only(clusterFlags(), "members memory data-dir"),
  ];
  for (const [name, { measure, preset, text }] of Object.entries(commands)) {
    const command = program
      .command(name)
      .description(text)
      .addOption(count("--count <n>", "number of leases, watchers, revisions or keys", preset))
      .addOption(count("--clients <n>", "concurrent puts", 100))
      .addOption(count("--warmup <n>", "leases or watchers created before measuring", 20_000, 0))
      .addOption(count("--ms <n>", "milliseconds for which puts are measured", 5_000))
      .addOption(count("--conns <n>", "connections", 4, 2));
    for (const flag of targetFlags) command.addOption(flag);
    command.action(async (options: BenchOptions & ScaleOptions) => await run(measure, options));
  }
  addKeys(program);
  addRestart(program);
}

async function run(measure: Measure, options: BenchOptions & ScaleOptions): Promise<void> {
  console.log(machineLine(machineFacts()));
  await using target = await openTarget(options);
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
