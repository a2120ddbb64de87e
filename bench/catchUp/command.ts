// The command `bench catch-up`.

import { type Command, Option } from "commander";
import { maxOf } from "../../src/base/collections/extremes.ts";
import { programsOf } from "../harness/programs.ts";
import { machineFacts } from "../measure/machine.ts";
import { count } from "../options.ts";
import { CostComparison } from "../report/costComparison.ts";
import { machineLine } from "../report/table.ts";
import { type CatchUp, type CatchUpOptions, catchUp, type Method } from "./catchUp.ts";

interface Options extends CatchUpOptions {
  readonly by: Method | "both";
  readonly peer?: string;
  readonly rounds: number;
}

export function addCatchUp(program: Command): void {
  program
    .command("catch-up")
    .description("measure how fast a restarted follower catches up")
    .addOption(
      new Option("--by <method>", "how the follower receives the data")
        .choices(["log", "snapshot", "both"])
        .default("snapshot"),
    )
    .addOption(count("--mib <n>", "MiB written while the follower is down", 1_024))
    .addOption(count("--val-size <bytes>", "size of those values", 61_440))
    .addOption(count("--clients <n>", "concurrent puts during the catch-up", 100))
    .addOption(count("--ms <n>", "milliseconds for which baseline puts are measured", 5_000))
    .addOption(count("--warmup <n>", "warm-up puts", 20_000, 0))
    .addOption(count("--rounds <n>", "number of runs", 1))
    .addOption(new Option("--peer <etcd[=path]>", "also measure etcd"))
    .action(async (options: Options) => await run(options));
}

async function run(options: Options): Promise<void> {
  console.log(machineLine(machineFacts()));
  const comparison = new CostComparison();
  const methods: readonly Method[] = options.by === "both" ? ["log", "snapshot"] : [options.by];
  for (let round = 0; round < options.rounds; round++) {
    for (const method of methods) {
      for (const program of programsOf(options.peer)) {
        const found = await catchUp(program, method, options);
        for (const line of linesOf(found)) console.log(`${program.name}, by ${method}: ${line}`);
        const costs = {
          "time to catch up": found.ms,
          "slowdown of puts": found.putsBefore / Math.max(1, found.putsDuring),
          "peak memory": maxOf(found.anonMiB),
        };
        comparison.add({
          side: program.name,
          name: method,
          costs,
          hasFailed: found.failedPuts > 0,
        });
      }
    }
  }
  comparison.printVerdict();
}

function linesOf(found: CatchUp): readonly string[] {
  const share = ((100 * found.putsDuring) / found.putsBefore).toFixed(0);
  const integerText = (figures: readonly number[]) => figures.map((n) => n.toFixed(0)).join(" / ");
  const rate = ({ mibPerSec, ms }: { readonly mibPerSec: number; readonly ms: number }) =>
    `${mibPerSec.toFixed(1)} MiB/s for ${(ms / 1000).toFixed(1)} s`;
  const { answering } = found;
  return [
    `${rate(found)} from process start` +
      `${answering ? `, ${rate(answering)} from its first response` : ""}; ` +
      `raw disk ${found.diskMibPerSec.toFixed(0)} MiB/s`,
    `puts per second ${found.putsBefore.toFixed(0)} before, ${found.putsDuring.toFixed(0)} during (${share} %), ${found.failedPuts} failed`,
    `elections ${found.elections}; slowest status request at leader / follower / restarted follower ${integerText(found.silentMs)} ms`,
    `CPU ${integerText(found.cpuMs)} ms, puts included`,
    `peak memory ${integerText(found.anonMiB)} MiB`,
  ];
}
