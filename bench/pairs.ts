// Compares two sides: the medians and the ratios of each row that both have.
import { classifyFailure } from "./failures.ts";
import {
  computeSpread,
  pairedRatio,
  pairedRoundsMin,
  type Ratio,
  type Round,
  unpairedRatio,
} from "./ratio.ts";
import { quantityText } from "./report/table.ts";
import {
  type BenchResult,
  chooseMemoryFigure,
  type MemoryFigure,
  ranAtOnce,
  unitsOf,
} from "./result.ts";
import { type Difference, findDifferences } from "./settings.ts";
import { serverOf } from "./sides.ts";
import { isExistingCluster } from "./targets/setup.ts";

export interface RowComparison {
  readonly row: string;
  readonly pairs: number;
  /** The verdict of the first run, of either side, that has one. */
  readonly verdict: ReturnType<typeof classifyFailure>;
  readonly hasWarnings: boolean;
  /** Whether all rounds of a side ran on one cluster that the benchmark started. */
  readonly hasOneCluster: boolean;
  readonly differences: readonly Difference[];

  /** A figure that has a ratio is its dividend or divisor, which is not always the median. */
  readonly first: RowMedians;
  readonly second: RowMedians;

  /** The ratios divide the first side by the second, and are undefined if one lacks the figure. */
  readonly perSec: Ratio | undefined;
  readonly p50: Ratio | undefined;
  readonly p99: Ratio | undefined;
  readonly cpu: Ratio | undefined;
  readonly memory: Ratio | undefined;
  readonly written: Ratio | undefined;
}

export interface RowMedians {
  readonly name: string;
  readonly perSec: number | undefined;
  readonly rateUnit: string;
  readonly p50: number | undefined;
  readonly p99: number | undefined;
  readonly cpuUs: number | undefined;
  readonly memoryMiB: number | undefined;
  readonly writtenBytes: number | undefined;
  /** The figures of a specialized command. */
  readonly figures: Readonly<Record<string, number | undefined>>;
}

export type RatioName = "perSec" | "p50" | "p99" | "cpu" | "memory" | "written";

/** The median from which each ratio is computed, and its unit. */
const mediansByRatio = {
  perSec: ["perSec", "ops/s"],
  p50: ["p50", "ms"],
  p99: ["p99", "ms"],
  cpu: ["cpuUs", "µs"],
  memory: ["memoryMiB", "MiB"],
  written: ["writtenBytes", "B"],
} as const;

export function formatMedian(medians: RowMedians, ratio: RatioName): string {
  const [name, unit] = mediansByRatio[ratio];
  return quantityText(medians[name], ratio === "perSec" ? medians.rateUnit : unit);
}

export type Figure = (result: BenchResult) => number | undefined;

/** Fewer bytes per operation are background work during a load that only reads. */
const writtenBytesMin = 16;

export const figures = {
  perSec: (result: BenchResult) => result.perSec,
  p50: (result: BenchResult) => (result.done > 0 ? result.latencyMs.p50 : undefined),
  p99: (result: BenchResult) => (result.done > 0 ? result.latencyMs.p99 : undefined),
  cpuUs: (result: BenchResult) => result.server?.cpuUs,
  writtenBytes: ({ verb, server }: BenchResult) =>
    verb === "range" || (server?.writtenBytes ?? 0) < writtenBytesMin
      ? undefined
      : server?.writtenBytes,
};

export const operationFigure =
  (name: string, percentile: "p50" | "p99"): Figure =>
  ({ operations }) =>
    operations?.find((one) => one.name === name)?.latencyMs[percentile];

/** Compares the rows that both sides have, in the order of the first. Runs are paired by index. */
export function comparisons(
  first: readonly BenchResult[],
  second: readonly BenchResult[],
): readonly RowComparison[] {
  const rows = [...new Set(first.map(({ row }) => row))];
  const memory = chooseMemoryFigure([...first, ...second]);
  return rows.flatMap((row) => {
    const ours = first.filter((result) => result.row === row);
    const theirs = second.filter((result) => result.row === row);
    return theirs.length === 0 ? [] : [comparison(row, ours, theirs, memory)];
  });
}

function comparison(
  row: string,
  first: readonly BenchResult[],
  second: readonly BenchResult[],
  memory: MemoryFigure,
): RowComparison {
  const pairs = Math.min(first.length, second.length);
  const ratio = (figure: Figure): Ratio | undefined => computeRatio(first, second, figure);
  const ratios = {
    perSec: ratio(figures.perSec),
    p50: ratio(figures.p50),
    p99: ratio(figures.p99),
    cpu: ratio(figures.cpuUs),
    memory: ratio(({ server }) => server?.[memory]),
    written: ratio(figures.writtenBytes),
  };

  const summarize = (runs: readonly BenchResult[], part: "dividend" | "divisor"): RowMedians => {
    const medians = { ...computeMedians(runs, memory) };
    for (const name of Object.keys(ratios) as RatioName[]) {
      const [figure] = mediansByRatio[name];
      medians[figure] = ratios[name]?.[part] ?? medians[figure];
    }
    return medians;
  };

  return {
    row,
    pairs,
    verdict: [...first, ...second]
      .map((run) => classifyFailure(run) ?? (run.isPartial ? "PARTIAL" : undefined))
      .find(Boolean),
    hasWarnings: [...first, ...second].some(({ warnings }) => warnings.length > 0),
    hasOneCluster: sharesCluster(first) || sharesCluster(second),
    // This takes longer than all the rest, and thresholds do not need it.
    get differences() {
      return findDifferences(first, second);
    },
    first: summarize(first, "dividend"),
    second: summarize(second, "divisor"),
    ...ratios,
  };
}

function sharesCluster(runs: readonly BenchResult[]): boolean {
  const isStarted = runs.every(
    ({ setup, conns }) => setup && !isExistingCluster(setup) && conns > 0,
  );
  const clusters = new Set(runs.map(({ machine, set }) => `${machine.date} ${set}`));
  return isStarted && clusters.size === 1;
}

/** Returns undefined if a run lacks the figure. */
export function computeRatio(
  first: readonly BenchResult[],
  second: readonly BenchResult[],
  figure: Figure,
): Ratio | undefined {
  const [dividends = [], divisors = []] = [first, second].map((side) =>
    side.flatMap((result) => figure(result) ?? []),
  );
  if (dividends.length < first.length || divisors.length < second.length) return undefined;

  // All results of a command have the same date.
  const tookTurns = ({ row, round, machine }: BenchResult, at: number): boolean =>
    row === second[at]?.row &&
    round === second[at].round &&
    machine.date === second[at].machine.date;
  const roundsMin = first.every(ranAtOnce) ? 2 : pairedRoundsMin;
  const hasRounds =
    first.length >= roundsMin && first.length === second.length && first.every(tookTurns);
  // Each point of a list is shown once, with its medians, which must agree with all its ratios.
  const areListPoints =
    first[0]?.varied?.text !== second[0]?.varied?.text && serverOf(first) === serverOf(second);
  const isPaired = hasRounds && !areListPoints;
  if (!isPaired || [...dividends, ...divisors].includes(0)) {
    return unpairedRatio(dividends, divisors);
  }

  const rounds = dividends.map((dividend, at): Round => [dividend, divisors[at] ?? 0]);
  const sets = [...new Set(first.map(({ set }) => set))];
  return pairedRatio(
    sets.length > 1
      ? sets.map((set) => rounds.filter((_, at) => first[at]?.set === set))
      : rounds.map((round) => [round]),
  );
}

export function computeMedians(
  results: readonly BenchResult[],
  memory = chooseMemoryFigure(results),
): RowMedians {
  const median = (figure: Figure): number | undefined => {
    const known = results.map(figure).filter((value) => value !== undefined);
    return known.length < results.length ? undefined : computeSpread(known)?.median;
  };
  const names = new Set(results.flatMap((run) => Object.keys(run.figures ?? {})));
  const ownMedian = (name: string) =>
    computeSpread(results.flatMap((run) => run.figures?.[name] ?? []));

  return {
    name: results[0]?.name ?? "",
    perSec: median(figures.perSec),
    rateUnit: unitsOf(results).rate,
    p50: median(figures.p50),
    p99: median(figures.p99),
    cpuUs: median(figures.cpuUs),
    memoryMiB: median(({ server }) => server?.[memory]),
    writtenBytes: median(figures.writtenBytes),
    figures: Object.fromEntries([...names].map((name) => [name, ownMedian(name)?.median])),
  };
}
