// Accepts a `Temporal.Duration` in place of a number, without requiring Temporal or its types.
import { tagOf } from "../base/builtins.ts";

/**
 * A `Temporal.Duration`, also from a polyfill. A day counts as 24 hours. Months and years have no
 * fixed length, and cause a RangeError.
 */
export interface Duration {
  /** It must be 0. */
  readonly years: number;
  /** It must be 0. */
  readonly months: number;
  /** -1, 0 or 1, for a negative, empty or positive duration. */
  readonly sign: number;
}

/** The fields from which the length is computed. The method `total` would refuse weeks. */
const unitsMs = {
  weeks: 604_800_000,
  days: 86_400_000,
  hours: 3_600_000,
  minutes: 60_000,
  seconds: 1_000,
  milliseconds: 1,
  microseconds: 1e-3,
  nanoseconds: 1e-6,
} as const;

export const isDuration = (value: unknown): value is Duration =>
  typeof value === "object" && tagOf(value) === "Temporal.Duration";

/**
 * Converts a duration. Any other value is returned as it is, for the caller to check.
 * @throws {RangeError}
 */
export function toMs(name: string, value: number | Duration): number {
  if (!isDuration(value)) return value;
  if (value.years !== 0 || value.months !== 0) {
    throw new RangeError(
      `${name} must not contain months or years, which have no fixed length; received ${value}`,
    );
  }

  let totalMs = 0;
  for (const [unit, ms] of Object.entries(unitsMs)) totalMs += Reflect.get(value, unit) * ms;
  return totalMs;
}

/** Like `toMs`, for an option whose numbers are seconds. */
export const toSeconds = (name: string, value: number | Duration): number =>
  isDuration(value) ? toMs(name, value) / 1_000 : value;
