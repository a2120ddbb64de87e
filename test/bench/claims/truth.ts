// Recomputes figures and ratios from raw results, by the rules of the manual. It must not use the
// code of the benchmark.
import assert from "node:assert/strict";
import type { BenchResult } from "../../../bench/result.ts";
import { type Experiment, nameValue, type Point } from "./experiment.ts";

export const figures = {
  throughput: { unit: "ops/s", read: (run: BenchResult) => run.perSec },
  "p50 latency": { unit: "ms", read: (run: BenchResult) => run.done > 0 && run.latencyMs.p50 },
  "p99 latency": { unit: "ms", read: (run: BenchResult) => run.done > 0 && run.latencyMs.p99 },
  "CPU time": { unit: "µs", read: (run: BenchResult) => run.server?.cpuUs ?? false },
  memory: { unit: "MiB", read: (run: BenchResult) => run.server?.rssMiB ?? false },
};
export type Figure = keyof typeof figures;

export interface Ratio {
  readonly estimate: number;
  /** The figures to print beside the ratio. */
  readonly dividendValue: number;
  readonly divisorValue: number;
  /** Single runs have no interval, and are uncertain by a factor of 1.5. */
  readonly hasInterval: boolean;
  readonly low: number;
  readonly high: number;
  readonly isNoise: boolean;
}

/** Student's 97.5% quantiles by degrees of freedom, as far as the benchmark approximates them. */
const quantiles: Readonly<Record<number, number>> = { 4: 2.776, 8: 2.306875 };

export const hasFailed = ({ runs }: Point): boolean => runs.some(({ errors }) => errors.timeout);
export const hasWarning = ({ runs }: Point): boolean => runs.some((run) => run.warnings.length > 0);
export const offeredRate = ({ runs }: Point): number => Reflect.get(runs[0]?.options ?? {}, "rate");
export const keptUp = (point: Point): boolean =>
  offeredRate(point) > 0 && point.runs.every(({ perSec }) => perSec >= 0.95 * offeredRate(point));

/** At fixed rates, the points are compared by their latency. */
export const selectMainFigure = ({ own }: Experiment): Figure =>
  own.every(offeredRate) ? "p99 latency" : "throughput";

/** A figure that a run lacks is NaN. */
function readValues({ runs }: Point, figure: Figure): readonly number[] {
  const values = runs.map(figures[figure].read);
  return values.map((value) => (value === false ? Number.NaN : value));
}

/** The number of rounds is always odd. */
export function median(point: Point, figure: Figure): number {
  const sorted = readValues(point, figure).toSorted((a, b) => a - b);
  return sorted[(sorted.length - 1) / 2] ?? Number.NaN;
}

const sum = (values: readonly number[]): number => values.reduce((total, one) => total + one, 0);
const mean = (values: readonly number[]): number => sum(values) / values.length;
const variance = (values: readonly number[]): number =>
  sum(values.map((value) => (value - mean(values)) ** 2)) / (values.length - 1);

export function divide(dividend: Point, divisor: Point, figure: Figure): Ratio {
  const upper = readValues(dividend, figure).map(Math.log);
  const lower = readValues(divisor, figure).map(Math.log);
  const rounds = upper.length;

  let dividendValue = median(dividend, figure);
  let divisorValue = median(divisor, figure);
  let margin = Math.log(1.5);
  if (rounds === 5 && dividend.server !== divisor.server) {
    const pairs = upper.map((value, at) => ({ upper: value, lower: lower[at] ?? 0 }));
    const kept = pairs.toSorted((a, b) => a.upper - a.lower - (b.upper - b.lower)).slice(1, -1);
    // A figure that a run lacks has no ratio.
    if (Number.isFinite(sum([...upper, ...lower]))) {
      dividendValue = Math.exp(mean(kept.map((pair) => pair.upper)));
      divisorValue = Math.exp(mean(kept.map((pair) => pair.lower)));
    }

    const differences = pairs.map((pair) => pair.upper - pair.lower);
    margin = Number(quantiles[4]) * Math.sqrt(variance(differences) / rounds);
  } else if (rounds > 1) {
    const errorOfMeans = Math.sqrt((variance(upper) + variance(lower)) / rounds);
    margin = Number(quantiles[2 * rounds - 2]) * Math.sqrt(Math.PI / 2) * errorOfMeans;
  }

  const estimate = dividendValue / divisorValue;
  const low = estimate / Math.exp(margin);
  const high = estimate * Math.exp(margin);
  const hasInterval = rounds > 1;
  const isNoise = hasInterval && low <= 1 && high >= 1;
  return { estimate, dividendValue, divisorValue, hasInterval, low, high, isNoise };
}

/** Finds the own point that the labels name together. They must give a value of every list. */
export function findPoint({ lists, own }: Experiment, ...labels: (string | undefined)[]): Point {
  const parts = labels.flatMap((label) => label?.split(", ") ?? []);
  const point = own.find(({ values }) =>
    lists.every((list) => parts.includes(nameValue(list, values[list]))),
  );

  assert.ok(point && parts.length === lists.length, `"${parts.join(", ")}" names no point`);
  return point;
}

/** The printed number must be the rounded value. A dash stands for a figure that is missing. */
export function assertNumber(printed: string | undefined, value: number): void {
  if (printed === "-" && Number.isNaN(value)) return;

  const decimals = printed?.split(".")[1]?.length ?? 0;
  const isRounded = Math.abs(Number(printed) - value) <= 0.500001 * 10 ** -decimals;
  assert.ok(isRounded, `${printed} is printed for ${value}`);
}

/** The units in which a figure may be printed, as multiples of the unit in which it is measured. */
const unitSizes: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  "ops/s": { "ops/s": 1 },
  µs: { µs: 1, ms: 1_000, s: 1_000_000 },
  ms: { µs: 0.001, ms: 1, s: 1_000 },
  MiB: { MiB: 1, GiB: 1_024 },
};

/** Checks a number with its unit, such as "4.00 ms". */
export function assertFigure(
  printed: string | undefined,
  point: Point,
  figure: Figure,
  value = median(point, figure),
): void {
  const [number, unit = ""] = printed?.split(" ") ?? [];
  const size = unitSizes[figures[figure].unit]?.[unit];
  assert.ok(size, `${printed} has the wrong unit for ${figure}`);
  assertNumber(number, value / size);
}

/** Returns the groups of a pattern that the text must match. */
export function parse(text: string | undefined, pattern: RegExp): readonly (string | undefined)[] {
  const match = pattern.exec(text ?? "");
  assert.ok(match, `cannot check "${text}"`);
  return match.slice(1);
}
