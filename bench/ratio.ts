// The ratio of two sides' figures, with its 95% confidence interval. Tables, verdicts and exit
// codes all use it.

export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export interface Ratio {
  readonly estimate: number;
  /** The figures of the two sides whose quotient is the estimate. */
  readonly dividend: number;
  readonly divisor: number;
  /** Single runs have no interval. */
  readonly interval: readonly [low: number, high: number] | undefined;
  /** Whether the interval includes 1. */
  readonly isNoise: boolean;
}

export type Round = readonly [dividend: number, divisor: number];

/** Fewer rounds give too few degrees of freedom for a paired interval. */
export const pairedRoundsMin = 5;
const trimmedShare = 0.2;
/** Single runs have no interval, so each could be off by this factor. */
const singleRunFactor = 1.5;
/** The standard error of a median divided by that of a mean, for normally distributed values. */
const medianErrorFactor = Math.sqrt(Math.PI / 2);

/** The ratio of the medians, with Student's two-sample interval of the logarithms. */
export function unpairedRatio(
  dividends: readonly number[],
  divisors: readonly number[],
): Ratio | undefined {
  const dividend = computeSpread(dividends);
  const divisor = computeSpread(divisors);
  if (!dividend || !divisor || divisor.min === 0) return undefined;

  const m = dividends.length;
  const n = divisors.length;
  const squares =
    sumSquaredDeviations(dividends.map(Math.log)) + sumSquaredDeviations(divisors.map(Math.log));
  const factor = Math.max(m, n) > 2 ? medianErrorFactor : 1;
  const error = factor * Math.sqrt((squares / (m + n - 2)) * (1 / m + 1 / n));
  return ratioWithin(dividend.median, divisor.median, studentQuantile(m + n - 2) * error);
}

/**
 * Combines the ratios of rounds in which the sides took turns, which cancels changes of the
 * machine's speed. The estimate is a trimmed geometric mean, so that one disturbed round only
 * widens the interval.
 *
 * @param groups the rounds that share an error, because the same processes served them.
 */
export function pairedRatio(groups: readonly (readonly Round[])[]): Ratio {
  const logRatio = ([dividend, divisor]: Round): number => Math.log(dividend / divisor);
  const sorted = groups.flat().sort((a, b) => logRatio(a) - logRatio(b));
  const trimmed = Math.floor(trimmedShare * sorted.length);
  const kept = sorted.slice(trimmed, sorted.length - trimmed);

  // A few groups can agree by chance, although their rounds do not.
  const groupLogs = groups.map((rounds) => computeMean(rounds.map(logRatio)));
  const [groupMargin = 0, roundMargin = 0] = [groupLogs, sorted.map(logRatio)].map(
    (values) => studentQuantile(values.length - 1) * computeStandardError(values),
  );

  const meanOfSide = (side: 0 | 1): number =>
    Math.exp(computeMean(kept.map((round) => Math.log(round[side]))));
  return ratioWithin(meanOfSide(0), meanOfSide(1), Math.max(groupMargin, roundMargin));
}

/** The confidence interval, or a cautious substitute for single runs. */
export function boundRatio({ estimate, interval }: Ratio): readonly [low: number, high: number] {
  return interval ?? [estimate / singleRunFactor, estimate * singleRunFactor];
}

/** Whether the interval lies on one side of the limit, even if it is widened by this factor. */
export function decides({ estimate, interval }: Ratio, limit: number, widening = 1): boolean {
  if (interval === undefined) return false;
  return Math.abs(Math.log(estimate / limit)) > widening * Math.log(interval[1] / estimate);
}

/** The 97.5% quantile of Student's t distribution. The series is exact within 0.2%. */
const studentQuantile = (degrees: number): number =>
  [12.706, 4.303, 3.182, 2.776, 2.571][degrees - 1] ?? 1.96 + (2.4 + 3 / degrees) / degrees;

function ratioWithin(dividend: number, divisor: number, logMargin: number): Ratio {
  const estimate = dividend / divisor;
  const quotient = { estimate, dividend, divisor };
  const factor = Math.exp(logMargin);
  if (!Number.isFinite(factor)) return { ...quotient, interval: undefined, isNoise: false };

  const low = estimate / factor;
  const high = estimate * factor;
  return { ...quotient, interval: [low, high], isNoise: low <= 1 && high >= 1 };
}

/** Returns the standard error of the mean, or NaN for fewer than two values. */
export const computeStandardError = (values: readonly number[]): number =>
  Math.sqrt(sumSquaredDeviations(values) / (values.length - 1) / values.length);

const computeMean = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;

function sumSquaredDeviations(values: readonly number[]): number {
  const mean = computeMean(values);
  return values.reduce((sum, value) => sum + (value - mean) ** 2, 0);
}

/** Returns undefined for no values. An even count has the mean of the middle two as its median. */
export function computeSpread(values: readonly number[]): Spread | undefined {
  const sorted = values.toSorted((a, b) => a - b);
  const min = sorted[0];
  const max = sorted.at(-1);
  if (min === undefined || max === undefined) return undefined;

  const low = sorted[(sorted.length - 1) >> 1] ?? min;
  const high = sorted[sorted.length >> 1] ?? min;
  return { median: (low + high) / 2, min, max };
}
