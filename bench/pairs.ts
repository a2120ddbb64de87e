// Compares two sides: the ratio of their medians, and the range of the ratios of their rounds.
import { verdictOf } from "./failures.ts";
import { type BenchResult, type MemoryFigure, memoryFigureOf } from "./result.ts";
import { type Difference, differencesOf } from "./settings.ts";

export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export interface Ratio extends Spread {
  /** Whether the medians of the sides differ by no more than the runs of one side do. */
  readonly isNoise: boolean;
}

export interface RowComparison {
  readonly row: string;
  readonly pairs: number;
  /** Of the first run of either side that has one. */
  readonly verdict: ReturnType<typeof verdictOf>;
  readonly hasWarnings: boolean;
  readonly differences: readonly Difference[];
  readonly first: RowMedians;
  readonly second: RowMedians;
  /** First in proportion to second; undefined where one side lacks the figure. */
  readonly perSec: Ratio | undefined;
  readonly p99: Ratio | undefined;
  readonly cpu: Ratio | undefined;
  readonly memory: Ratio | undefined;
  readonly written: Ratio | undefined;
}

export interface RowMedians {
  readonly name: string;
  readonly perSec: number | undefined;
  readonly p50: number | undefined;
  readonly p99: number | undefined;
  readonly cpuUs: number | undefined;
  readonly memoryMiB: number | undefined;
  readonly writtenBytes: number | undefined;
}

type Figure = (result: BenchResult) => number | undefined;

/** Fewer bytes per operation are background work during a load that only reads. */
const writtenBytesMin = 16;

const figures = {
  perSec: (result: BenchResult) => result.perSec,
  p50: (result: BenchResult) => result.latencyMs.p50,
  p99: (result: BenchResult) => result.latencyMs.p99,
  cpuUs: (result: BenchResult) => result.server?.cpuUs,
  writtenBytes: ({ verb, server }: BenchResult) =>
    verb === "range" || (server?.writtenBytes ?? 0) < writtenBytesMin
      ? undefined
      : server?.writtenBytes,
};

/** Rows that both sides have, in the order of the first; the n-th run of one meets the n-th of the other. */
export function comparisons(
  first: readonly BenchResult[],
  second: readonly BenchResult[],
): readonly RowComparison[] {
  const rows = [...new Set(first.map(({ row }) => row))];
  const memory = memoryFigureOf([...first, ...second]);
  return rows.flatMap((row) => {
    const ours = first.filter((result) => result.row === row);
    const theirs = second.filter((result) => result.row === row);
    return theirs.length === 0 ? [] : [comparison(row, ours, theirs, memory)];
  });
}

/** A line for each row in which the first side needs more than `percentMax` more CPU for a call. */
export function losses(rows: readonly RowComparison[], percentMax: number): readonly string[] {
  if (rows.length === 0) return ["--loss-max has nothing to compare with: add --peer"];
  return rows.flatMap(({ row, cpu, second }) => {
    if (cpu === undefined) return [`${row}: the CPU time of one side is unknown`];
    const percent = 100 * (cpu.median - 1);
    return percent > percentMax
      ? [`${row}: ${percent.toFixed(1)} % more CPU than ${second.name}`]
      : [];
  });
}

function comparison(
  row: string,
  first: readonly BenchResult[],
  second: readonly BenchResult[],
  memory: MemoryFigure,
): RowComparison {
  const pairs = Math.min(first.length, second.length);
  const ratio = (figure: Figure): Ratio | undefined => {
    const [dividends = [], divisors = []] = [first, second].map((side) =>
      side.flatMap((result) => figure(result) ?? []),
    );
    if (dividends.length < first.length || divisors.length < second.length) return undefined;
    const [ours, theirs] = [dividends, divisors].map((side) => spreadOf(side.map(Math.log)));
    const spread = ratioOfMedians(dividends, divisors);
    if (!spread || !ours || !theirs) return undefined;
    const noise = Math.max(ours.max - ours.min, theirs.max - theirs.min);
    const hasRounds = first.length + second.length > 2;
    return { ...spread, isNoise: hasRounds && Math.abs(ours.median - theirs.median) <= noise };
  };
  return {
    row,
    pairs,
    verdict: [...first, ...second]
      .map((run) => verdictOf(run) ?? (run.isPartial ? "PARTIAL" : undefined))
      .find(Boolean),
    hasWarnings: [...first, ...second].some(({ warnings }) => warnings.length > 0),
    differences: differencesOf(first, second),
    first: mediansOf(first, memory),
    second: mediansOf(second, memory),
    perSec: ratio(figures.perSec),
    p99: ratio(figures.p99),
    cpu: ratio(figures.cpuUs),
    memory: ratio(({ server }) => server?.[memory]),
    written: ratio(figures.writtenBytes),
  };
}

/** The n-th value of one side divided by the n-th of the other. */
export const pairedRatios = (
  dividends: readonly number[],
  divisors: readonly number[],
): readonly number[] =>
  dividends.slice(0, divisors.length).map((dividend, at) => dividend / (divisors[at] ?? 0));

/** Tables show each side's median, with which the median of the paired ratios would not agree. */
export function ratioOfMedians(
  dividends: readonly number[],
  divisors: readonly number[],
): Spread | undefined {
  const [dividend, divisor] = [spreadOf(dividends), spreadOf(divisors)];
  if (!dividend || !divisor || divisor.min === 0) return undefined;
  const median = dividend.median / divisor.median;
  // With unequal numbers of runs, it can lie outside the range of the pairs.
  const range = spreadOf([median, ...pairedRatios(dividends, divisors)]);
  return range && { ...range, median };
}

export function mediansOf(
  results: readonly BenchResult[],
  memory = memoryFigureOf(results),
): RowMedians {
  const median = (figure: Figure): number | undefined => {
    const known = results.map(figure).filter((value) => value !== undefined);
    return known.length < results.length ? undefined : spreadOf(known)?.median;
  };
  return {
    name: results[0]?.name ?? "",
    perSec: median(figures.perSec),
    p50: median(figures.p50),
    p99: median(figures.p99),
    cpuUs: median(figures.cpuUs),
    memoryMiB: median(({ server }) => server?.[memory]),
    writtenBytes: median(figures.writtenBytes),
  };
}

/** Of the two in the middle the mean; undefined for nothing. */
export function spreadOf(values: readonly number[]): Spread | undefined {
  const sorted = values.toSorted((a, b) => a - b);
  const [min, max] = [sorted[0], sorted.at(-1)];
  if (min === undefined || max === undefined) return undefined;
  const [low = min, high = min] = [sorted[(sorted.length - 1) >> 1], sorted[sorted.length >> 1]];
  return { median: (low + high) / 2, min, max };
}
