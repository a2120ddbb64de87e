// Checks numbers and names in arguments before anything is sent. Each error names its argument.
import { type Duration, isDuration, toMs, toSeconds } from "./duration.ts";

/** The longest delay of a timer, about 24 days. */
export const timerMsMax = 0x7fff_ffff;

/**
 * Converts a timeout to milliseconds for a timer. Negative values become 0, and too long ones the
 * longest delay.
 * @throws {RangeError}
 */
export function clampTimeoutMs(timeout: number | Duration, name = "timeoutMs"): number {
  const value = toMs(name, timeout);
  if (typeof value !== "number" || Number.isNaN(value)) {
    throw new RangeError(`${name} must be a number of milliseconds; received ${describe(value)}`);
  }
  return Math.min(Math.max(0, Math.ceil(value)), timerMsMax);
}

/**
 * Checks that a bound is `least` or more. Infinity means no bound.
 * @throws {RangeError}
 */
export function checkBound(name: string, value: number, least = 1): number {
  if (typeof value === "number" && value >= least) return value;
  throw new RangeError(
    `${name} must be a number of at least ${least}; received ${describe(value)}`,
  );
}

/**
 * Checks that a number is a safe integer. undefined and null become 0.
 * @throws {RangeError}
 */
export function checkOptionalInteger(name: string, value: number | undefined): number {
  if (value === undefined || value === null) return 0;
  if (Number.isSafeInteger(value)) return value;
  throw new RangeError(`${name} must be an integer; received ${describe(value)}`);
}

/**
 * Rounds a TTL up to whole seconds.
 * @throws {RangeError}
 */
export function roundUpTtl(ttl: number | Duration): number {
  const exact = toSeconds("ttl", ttl);
  const seconds = Math.ceil(exact);
  if (typeof exact === "number" && Number.isSafeInteger(seconds) && seconds >= 0) return seconds;
  throw new RangeError(`ttl must be a non-negative number of seconds; received ${describe(ttl)}`);
}

/**
 * Looks a name up in a table, in any letter case.
 * @throws {RangeError} if the name is unknown.
 */
export function lookUpChoice<T>(name: string, table: Readonly<Record<string, T>>, key: string): T {
  const found = Object.hasOwn(table, key) ? table[key] : undefined;
  if (found !== undefined) return found;

  for (const [valid, value] of Object.entries(table)) {
    if (valid.toLowerCase() === String(key).toLowerCase()) return value;
  }
  throw new RangeError(
    `${name} must be one of ${Object.keys(table).join(", ")}; received ${describe(key)}`,
  );
}

/** Checks an integer that has no default, such as the operand of a condition. */
export function requiredInteger(name: string, value: number | undefined): number {
  if (value !== undefined && value !== null) return checkOptionalInteger(name, value);
  throw new TypeError(`${name} must be an integer; received ${value}`);
}

const describedCharactersMax = 80;

/** Describes a received value for an error message. */
export function describe(value: unknown): string {
  if (typeof value === "string") {
    const rest = value.length > describedCharactersMax ? "…" : "";
    return JSON.stringify(value.slice(0, describedCharactersMax)) + rest;
  }
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return "a function";
  if (Array.isArray(value)) return "an array";
  if (isDuration(value)) return String(value);
  return typeof value === "object" && value !== null ? "an object" : String(value);
}
