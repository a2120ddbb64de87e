// Timestamps in the log. Before a leader appends its first proposal in a second of its wall clock,
// it appends a barrier with the time. The proposals up to the next barrier belong to the same
// second. Releases without timestamps ignore the data of a barrier.
//
//   data: | milliseconds since the Unix epoch, f64 BE |
//
// The barrier shares the round and the sync of the proposal. It precedes the writes that it dates,
// so no crash can keep a write and lose its time, and an idle cluster appends nothing. Every term
// begins with a barrier without a time, which ends the previous timestamp. Writes under a leader of
// a release before 0.4.0 therefore have no time.
import { type Entry, EntryKind } from "./types.ts";

export const timestampIntervalMs = 1_000;
const timestampBytes = 8;

/** Whether a timestamp applies to this time. It does not if the clock was set back to before it. */
export function isCoveredBy(timestampMs: number, timeMs: number): boolean {
  const secondEndMs = (Math.floor(timestampMs / timestampIntervalMs) + 1) * timestampIntervalMs;
  return timeMs >= timestampMs && timeMs < secondEndMs;
}

export function encodeTimestamp(timeMs: number): Uint8Array {
  const data = new Uint8Array(timestampBytes);
  new DataView(data.buffer).setFloat64(0, Math.floor(timeMs));
  return data;
}

/** @returns undefined if the entry is not a timestamp. */
export function decodeEntryTimestamp({ kind, data }: Entry): number | undefined {
  if (kind !== EntryKind.barrier || data.length !== timestampBytes) return undefined;
  const timeMs = new DataView(data.buffer, data.byteOffset).getFloat64(0);
  return Number.isSafeInteger(timeMs) && timeMs > 0 ? timeMs : undefined;
}
