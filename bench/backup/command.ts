// bench backup: what a continuous backup costs a cluster, and how it scales.

import { statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Option } from "commander";
import {
  type AddExperiment,
  buildUsageResult,
  bulkPuts,
  type Experiment,
  type ExperimentOptions,
} from "../experiment/experiment.ts";
import { failedCount } from "../failures.ts";
import { ignoresIf } from "../flagEffects.ts";
import { type Program, resolvePrograms } from "../harness/programs.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { cpuMsOf, readUsage } from "../measure/usage.ts";
import { count, etcdFlag } from "../options.ts";
import type { BenchResult } from "../result.ts";
import { startTarget } from "../targets/started.ts";
import type { Target } from "../targets/target.ts";
import { BackupProcess, type Usage } from "./backupProcess.ts";

interface Options extends ExperimentOptions {
  readonly only?: "cost" | "scale";
  readonly keys: number;
}

export function addBackup(add: AddExperiment): void {
  const command = add<Options>({
    name: "backup",
    description: "measure the cost, time and memory of a continuous backup",
    flags: [
      new Option("--only <part>", "run one part").choices(["cost", "scale"]),
      count("--keys <n>", "keys to back up, compared with a tenth of them", 3_000_000, 10),
      count("--clients <n>", "concurrent puts while the cost is measured", 100),
      count("--ms <n>", "milliseconds per measurement of the cost", 5_000),
      count("--rounds <n>", "runs with and without a backup; with --only scale, 1 by default", 5),
      etcdFlag("also back up etcd"),
    ],
    run: async (experiment, options) => {
      const { only, keys, rounds, peer } = options;
      const sizes = only === "cost" ? [] : [Math.round(keys / 10), keys];
      const sizeRounds = command.getOptionValueSource("rounds") === "cli" && only ? rounds : 1;

      for (const program of resolvePrograms(peer)) {
        if (only !== "scale") await measureCost(experiment, program, options);
        for (let round = 0; round < sizeRounds; round++) {
          for (const size of sizes) await measureScale(experiment, program, size);
        }
      }
    },
  });

  ignoresIf<Options>(command, [
    ["keys", "with --only cost", ({ only }) => only === "cost"],
    ["clients ms", "with --only scale", ({ only }) => only === "scale"],
  ]);
}

const startBackup = ({ endpoints }: Target, directory: string): BackupProcess =>
  new BackupProcess(["run", "--idle-interval=5s", `--to=${directory}`, `--endpoints=${endpoints}`]);

async function measureCost(experiment: Experiment, program: Program, options: Options) {
  const { clients, ms, rounds } = options;
  await using target = await startTarget(program, { members: 3, transport: "ws" });
  const load = { clients, sequential: true, randomValues: true };

  const measureWithBackup = async () => {
    const directory = tempDir();
    await using backup = startBackup(target, directory);
    await backup.snapshotStored();

    const both = { ...target, pids: [...target.pids, backup.pid] };
    await experiment.during(both, load, () => delay(ms / 4));
    const { run, outcome: backupMs } = await experiment.during(both, load, async () => {
      const before = cpuMsOf(readUsage([backup.pid]));
      await delay(ms);
      return cpuMsOf(readUsage([backup.pid])) - before;
    });

    await backup.caughtUp(directory);
    return { run, backupUs: (1000 * backupMs) / run.done };
  };

  const buildFigures = ({ perSec, server }: BenchResult, backupUs = 0) => ({
    "puts per second": perSec,
    "members' CPU time per put, µs": server && server.cpuUs - backupUs,
  });

  await experiment.steady(target, load, ms);
  for (let round = 0; round < rounds; round++) {
    // The order alternates, because the store grows.
    const first = round % 2 === 0 ? await experiment.steady(target, load, ms) : undefined;
    const { run, backupUs } = await measureWithBackup();
    const without = first ?? (await experiment.steady(target, load, ms));

    experiment.report("without a backup", without, buildFigures(without));
    const figures = {
      ...buildFigures(run, backupUs),
      "backup's CPU time per put, µs": backupUs,
      "throughput lost, %": 100 * (1 - run.perSec / without.perSec),
    };
    const costs = {
      "time per put, µs": 1e6 / run.perSec,
      "CPU time per put, µs": run.server?.cpuUs,
    };
    experiment.report("with a backup", run, figures, costs);
    if ([run, without].some(failedCount)) throw new Error("puts failed during the measurement");
  }
}

async function measureScale(experiment: Experiment, program: Program, keys: number) {
  await using target = await startTarget(program, { members: 1, transport: "ws" });
  const folder = tempDir();
  const directory = join(folder, "backup");
  const out = join(folder, "state.db");

  const report = (row: string, { ms, peakMiB }: Usage, figures = {}): void => {
    const run = buildUsageResult(target, { ...readUsage([]), ms }, keys);
    const memory = { "peak resident memory, MiB": peakMiB || undefined };
    experiment.report(row, run, { ...memory, ...figures }, { "duration, s": ms / 1000 });
  };

  for (const isNew of [true, false]) {
    const what = `${keys} ${isNew ? "keys as they are written" : "existing keys"}`;
    {
      await using backup = startBackup(target, directory);
      const snapshot = await backup.snapshotStored();
      if (isNew) await experiment.send(target, { ...bulkPuts(keys, keys), randomValues: true });
      report(`back up ${what}`, isNew ? await backup.caughtUp(directory) : snapshot);
    }

    await using restore = new BackupProcess(["restore", `--from=${directory}`, `--out=${out}`]);
    const usage = await restore.succeeded();
    report(`restore ${what}`, usage, { "file, MiB": statSync(out).size / 2 ** 20 });
    for (const path of [directory, out]) removeDir(path);
  }
}
