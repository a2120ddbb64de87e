// Parses and formats points in time, as milliseconds since the Unix epoch.
// biome-ignore-all lint/style/noRestrictedGlobals: Date is used as a calendar, never as a clock.
import { parseDuration } from "./duration.ts";

const minuteMs = 60_000;
const dayMs = 86_400_000;

const datePart = /(?:(\d{4})-(\d\d)-(\d\d)[T ])?/;
const timePart = /(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?/;
const zonePart = /(?: ?(Z|UTC|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?))?/;
const timestamp = new RegExp(`^${datePart.source}${timePart.source}${zonePart.source}$`, "i");

/**
 * Parses RFC 3339 (`2026-12-26T09:41:00Z`), a local time (`2026-12-26 09:41`, or `09:41` for today)
 * or an age (`90s`, `1h30m`, `2d`, `1h ago`). The result can be later than `nowMs`.
 * @throws RangeError for other text, and for a local time that occurs twice or never.
 */
export function parsePointInTime(text: string, nowMs: number): number {
  const timeMs = parseAge(text.trim(), nowMs) ?? parseTimestamp(text.trim(), nowMs);
  if (timeMs === undefined) {
    throw new RangeError(
      `a time must be RFC 3339 (2026-12-26T09:41:00Z), a local time (2026-12-26 09:41 or 09:41) or an age (1h30m), not ${JSON.stringify(text)}`,
    );
  }
  if (timeMs < 0) throw new RangeError(`a time must not be before 1970: ${JSON.stringify(text)}`);
  return timeMs;
}

/**
 * Formats as RFC 3339 in the local time zone, or in UTC: `2026-12-26T10:41:00+01:00`.
 * Milliseconds are omitted unless `exact` is set and they are not zero.
 */
export function formatPointInTime(
  timeMs: number,
  options: { readonly utc?: boolean; readonly exact?: boolean } = {},
): string {
  const offsetMs = options.utc ? 0 : localOffsetMs(timeMs);
  const length = options.exact && timeMs % 1000 !== 0 ? 23 : 19;
  const clock = new Date(timeMs + offsetMs).toISOString().slice(0, length);
  if (offsetMs === 0) return `${clock}Z`;

  const offset = new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  return `${clock}${offsetMs < 0 ? "-" : "+"}${offset}`;
}

function parseAge(text: string, nowMs: number): number | undefined {
  const [, days, rest] = /^-?(?:(\d+(?:\.\d+)?)d)?([\d.]\S*[a-z])?(?: ago)?$/.exec(text) ?? [];
  if (days === undefined && rest === undefined) return undefined;
  const restMs = rest === undefined ? 0 : parseDuration(rest);
  return restMs === undefined ? undefined : Math.floor(nowMs - Number(days ?? 0) * dayMs - restMs);
}

function parseTimestamp(text: string, nowMs: number): number | undefined {
  const match = timestamp.exec(text);
  if (match === null) return undefined;

  const [, year, month, day, hour = "", minute, second = "00", fraction = "", zone] = match;
  const offsetMs = zone === undefined ? undefined : zoneOffsetMs(zone);
  const today = new Date(nowMs + (offsetMs ?? localOffsetMs(nowMs))).toISOString().slice(0, 10);
  const date = year === undefined ? today : `${year}-${month}-${day}`;
  // Unix time has no leap seconds.
  const seconds = second === "60" ? "59.999" : `${second}.${fraction.padEnd(3, "0").slice(0, 3)}`;
  const asUtc = `${date}T${hour.padStart(2, "0")}:${minute}:${seconds}Z`;

  const clockMs = Date.parse(asUtc);
  // Date.parse accepts February 30.
  if (Number.isNaN(clockMs) || new Date(clockMs).toISOString() !== asUtc) {
    throw new RangeError(`${JSON.stringify(text)} is not a valid date and time`);
  }
  return offsetMs === undefined ? resolveLocalTime(text, clockMs) : clockMs - offsetMs;
}

/** Finds the only instant at which local clocks show what a UTC clock shows at `clockMs`. */
function resolveLocalTime(text: string, clockMs: number): number {
  const offsets = new Set([-dayMs, 0, dayMs].map((shift) => localOffsetMs(clockMs + shift)));
  const [first, second] = [...offsets]
    .map((offsetMs) => clockMs - offsetMs)
    .filter((timeMs) => timeMs + localOffsetMs(timeMs) === clockMs);

  if (first === undefined) {
    throw new RangeError(
      `the local time ${JSON.stringify(text)} does not exist, because clocks were set forward`,
    );
  }
  if (second !== undefined) {
    throw new RangeError(
      `the local time ${JSON.stringify(text)} is ambiguous, because clocks were set back; use ${formatPointInTime(first)} or ${formatPointInTime(second)}`,
    );
  }
  return first;
}

function zoneOffsetMs(zone: string): number {
  const [, sign, hours = 0, minutes = 0] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? [];
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * minuteMs;
}

function localOffsetMs(timeMs: number): number {
  return -Math.round(new Date(timeMs).getTimezoneOffset()) * minuteMs;
}

/** Formats a time for logs and error messages, in UTC and to the millisecond. */
export const formatUtc = (timeMs: number): string =>
  formatPointInTime(timeMs, { utc: true, exact: true });
