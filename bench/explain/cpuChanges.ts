// Finds the modules and functions whose cost per operation differs most between two builds.
import { computeSpread } from "../ratio.ts";
import { findModule } from "./cpu.ts";
import type { CpuBreakdown, FunctionCost } from "./explanation.ts";

export interface CpuChange {
  readonly name: string;
  /** The source file of a function, or "" for a module. */
  readonly file: string;
  /** Medians over the rounds, in microseconds per operation. */
  readonly firstUs: number;
  readonly secondUs: number;
  /** Whether sampling, or the variation between the rounds of a side, could explain the change. */
  readonly isNoise: boolean;
}

type Side = readonly Pick<CpuBreakdown, "sampleUs" | "modules" | "functions">[];

/** The code that records stages runs only with --explain, and only in builds that have it. */
const recordingFiles = /^server\/tracing\/|\bapi\/(observers\/)?(callObservers|requestSummary)\.ts/;

export function functionChanges(first: Side, second: Side): readonly CpuChange[] {
  return findChanges(first, second, ({ functions }) =>
    functions.filter(([, file]) => !recordingFiles.test(file)),
  );
}

export function moduleChanges(first: Side, second: Side): readonly CpuChange[] {
  return findChanges(first, second, ({ modules, functions }) => [
    ...modules.map(([name, us]): FunctionCost => [name, "", us]),
    ...functions
      .filter(([, file]) => recordingFiles.test(file))
      .map(([, file, us]): FunctionCost => [findModule(file), "", -us]),
  ]);
}

/** Files move between folders, and the bundler numbers equal names differently in each build. */
const toStableKey = ([name, file]: FunctionCost): string =>
  file === "" ? name : `${name.replace(/(?<=[a-z])\d(?= |$)/g, "")} ${file.split("/").at(-1)}`;

/** @returns the largest change first. */
function findChanges(
  first: Side,
  second: Side,
  costsOf: (run: Side[number]) => readonly FunctionCost[],
): readonly CpuChange[] {
  const labels = new Map<string, FunctionCost>();
  const [theirs = [], ours = []] = [second, first].map((side) =>
    side.map((run) => {
      const costs = new Map<string, number>();
      for (const cost of costsOf(run)) {
        costs.set(toStableKey(cost), (costs.get(toStableKey(cost)) ?? 0) + cost[2]);
        labels.set(toStableKey(cost), cost);
      }
      return { costs, sampleUs: run.sampleUs };
    }),
  );

  const summarizeCost = (runs: typeof ours, key: string) => {
    const costsUs = runs.map(({ costs }) => costs.get(key) ?? 0);
    const { median = 0, min = 0, max = 0 } = computeSpread(costsUs) ?? {};
    // The number of samples has a Poisson distribution, whose variance is its mean.
    const variance = (Math.max(0, median) * (runs[0]?.sampleUs ?? 0)) / runs.length;
    return { median, range: max - min, variance };
  };

  return [...labels]
    .map(([key, [name, file]]) => {
      const a = summarizeCost(ours, key);
      const b = summarizeCost(theirs, key);
      const noise = Math.max(a.range, b.range, 3 * Math.sqrt(a.variance + b.variance));
      const isNoise = Math.abs(a.median - b.median) <= noise;
      return { name, file, firstUs: a.median, secondUs: b.median, isNoise };
    })
    .sort((a, b) => Math.abs(b.firstUs - b.secondUs) - Math.abs(a.firstUs - a.secondUs));
}
