// scale-keys, scale-history: CPU per request with many keys or revisions, against a small store.

import { setTimeout as delay } from "node:timers/promises";
import {
  type AddExperiment,
  bulkPuts,
  type Experiment,
  type ExperimentOptions,
  loadFigures,
  timed,
} from "../experiment/experiment.ts";
import { restingMiB } from "../experiment/waiting.ts";
import { clusterFlags, count, only } from "../options.ts";
import type { BenchResult } from "../result.ts";
import { openTarget } from "../targets/openTarget.ts";
import { alternating } from "../turns.ts";

/** The pause before each run, in which the writes of the previous one reach the store. */
const settleMs = 1_000;

interface Options extends ExperimentOptions {
  readonly base: number;
}

export function addKeys(add: AddExperiment): void {
  const commands = {
    "scale-keys": "compare request cost with many keys and with few",
    "scale-history": "compare request cost with long and short history",
  };
  for (const [name, description] of Object.entries(commands)) {
    add<Options>({
      name,
      description,
      flags: [
        count("--count <n>", "number of keys or revisions", 1_000_000),
        count("--base <n>", "keys in the baseline cluster", 10_000),
        count("--clients <n>", "concurrent operations", 100),
        count("--conns <n>", "connections to each cluster", 3),
        count("--total <n>", "operations per run", 20_000),
        count("--rounds <n>", "alternating runs per cluster", 4),
        count("--seed <n>", "random seed", 1, 0),
        ...only(clusterFlags(), "members memory transport"),
      ],
      run: (experiment, options) => run(experiment, options, name === "scale-keys"),
    });
  }
}

async function run(experiment: Experiment, options: Options, isKeys: boolean): Promise<void> {
  const { base, count: many, clients, conns, total, rounds, seed } = options;
  await using few = await openTarget(options);
  await using large = await openTarget(options);

  const baseline = { target: few, puts: base, keySpace: base, label: `baseline of ${base} keys` };
  const label = `${many} ${isKeys ? "keys" : "revisions"}`;
  const sides = [baseline, { target: large, puts: many, keySpace: isKeys ? many : base, label }];
  for (const { target, puts, keySpace } of sides) {
    await experiment.send(target, { ...bulkPuts(Math.max(puts, keySpace), keySpace), conns });
  }

  for (const verb of ["put", "range"] as const) {
    const runs = new Map<string, BenchResult>();
    for (const [round, side] of alternating(sides, rounds + 1)) {
      await delay(settleMs);
      const load = { verb, clients, conns, total, keySpace: side.keySpace, seed: seed + round };
      runs.set(`${round} ${side.label}`, await experiment.send(side.target, load));

      const [small, big] = sides.map((one) => runs.get(`${round} ${one.label}`));
      // Round 0 warms up both clusters.
      if (round === 0 || small === undefined || big === undefined) continue;

      const ratio = Number(big.server?.cpuUs) / Number(small.server?.cpuUs);
      const costs = { "CPU time relative to the baseline": ratio };
      experiment.report(`${verb}, ${baseline.label}`, small, loadFigures(small));
      experiment.report(`${verb}, ${label}`, big, loadFigures(big), costs);
    }
  }

  for (const { target, label } of sides) {
    const run = await timed(target, 1, () => restingMiB(target));
    experiment.report(label, run, {}, { "resident memory, MiB": run.server?.rssMiB });
  }
}
