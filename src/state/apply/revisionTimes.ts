// When each revision was written. The revisions that follow one timestamp in the log
// (raft/timestamp.ts) form a span. A revision outside all spans has no known time. Rows in Table.meta,
// with numbers as f64 BE:
//
//   "time/" | first revision  →  (first revision | last revision | time)…   one or more spans
//   "time"                    →  applied index | time      the timestamp in force at that index
//
// The newest spans have a row each. Older ones are packed, since the rows are read at every start.
// A release without timestamps keeps these rows but does not update them. Both therefore state how
// far they are valid.
import { asBuffer } from "../../base/bytes.ts";
import { timestampIntervalMs } from "../../raft/timestamp.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import type { Store } from "../mvcc/store.ts";

/** A timestamp this far before the newest span gets that span's time. An earlier one is ignored. */
export const clockSkewMsMax = 1_000;
/** Most rows of compacted spans that one batch deletes. */
export const deletedRowsMax = 2_000;
/** The spans in a packed row. This is part of the stored format. */
export const packedSpans = 16;
const spanBytes = 24;

const currentKey = Buffer.from("time");
const spanPrefix = Buffer.from("time/");
/** "0" is the byte after "/". */
const spanRows = { table: Table.meta, from: spanPrefix, to: Buffer.from("time0") };

export interface Span {
  readonly first: number;
  readonly last: number;
  /** The revisions were written from this time on, within the same second. */
  readonly timeMs: number;
}

type TimedStore = Pick<Store, "revision" | "compactedRevision" | "savedApplied" | "stage">;

export class RevisionTimes {
  readonly #store: TimedStore;
  /** The fields of the spans, in ascending order. Arrays of numbers need 24 bytes per span. */
  readonly #firsts: number[] = [];
  readonly #lasts: number[] = [];
  readonly #timesMs: number[] = [];
  /** Spans before this position are compacted, but still stored. */
  #start = 0;
  /** Spans before this position are in packed rows. */
  #packed = 0;
  /** The time of new revisions; undefined if it is unknown. */
  #currentMs: number | undefined;
  /** Later revisions are not in the spans yet. They are added on demand, not with each write. */
  #recorded: number;

  constructor(engine: Engine, store: TimedStore) {
    this.#store = store;
    this.#recorded = store.revision;
    engine.scan(spanRows, (_, value) => {
      const row = new DataView(value.buffer, value.byteOffset, value.length);
      for (let at = 0; at + spanBytes <= value.length; at += spanBytes) {
        this.#firsts.push(row.getFloat64(at));
        this.#lasts.push(row.getFloat64(at + 8));
        this.#timesMs.push(row.getFloat64(at + 16));
      }
      if (value.length > spanBytes) this.#packed = this.#firsts.length;
      return true;
    });
    const current = engine.get(Table.meta, currentKey);
    if (current !== undefined && asBuffer(current).readDoubleBE(0) === store.savedApplied.index)
      this.#currentMs = asBuffer(current).readDoubleBE(8);
    this.onCompacted();
  }

  /** @returns undefined if the time is unknown. */
  timeOf(revision: number): number | undefined {
    this.#record();
    const span = this.#spanAt(this.#firstAbove(this.#lasts, revision - 1));
    return span !== undefined && span.first <= revision ? span.timeMs : undefined;
  }

  /** The last span that began at or before a time, and the span after it. */
  around(timeMs: number): { readonly before: Span | undefined; readonly after: Span | undefined } {
    this.#record();
    const position = this.#firstAbove(this.#timesMs, timeMs);
    return { before: this.#spanAt(position - 1), after: this.#spanAt(position) };
  }

  /** @param timeMs undefined at the start of a term, whose leader may not write timestamps. */
  onBarrier(timeMs: number | undefined): void {
    this.#record();
    const newestMs = this.#spanAt(this.#timesMs.length - 1)?.timeMs ?? 0;
    const isUsable = timeMs !== undefined && timeMs >= newestMs - clockSkewMsMax;
    this.#currentMs = isUsable ? Math.max(timeMs, newestMs) : undefined;
  }

  onCompacted(): void {
    this.#record();
    this.#start = this.#firstAbove(this.#lasts, this.#store.compactedRevision - 1);
  }

  /** Stages the changed rows for a batch that contains the entries up to `applied`. */
  stageChanges(applied: number): void {
    if (this.#start > 0) this.#deleteCompacted();
    if (applied === this.#store.savedApplied.index || this.#currentMs === undefined) return;
    this.#record();
    this.#store.stage(Table.meta, currentKey, encodeNumbers(applied, this.#currentMs));
  }

  #record(): void {
    const { revision } = this.#store;
    const first = this.#recorded + 1;
    const timeMs = this.#currentMs;
    this.#recorded = revision;
    if (revision < first || timeMs === undefined) return;
    const newest = this.#spanAt(this.#lasts.length - 1);
    const isExtended = newest?.timeMs === timeMs && newest.last === first - 1;
    if (isExtended) this.#lasts.pop();
    else {
      this.#firsts.push(first);
      this.#timesMs.push(timeMs);
    }
    this.#lasts.push(revision);
    this.#stageRow(this.#lasts.length - 1, 1);
    // The newest span is never packed, because it can still be extended.
    if (this.#lasts.length > this.#packed + packedSpans) this.#pack();
  }

  #pack(): void {
    const from = this.#packed;
    this.#packed += packedSpans;
    this.#stageRow(from, packedSpans);
    for (let position = from + 1; position < this.#packed; position++) this.#stageRow(position, 0);
  }

  /** Stages the row of `count` spans from a position on. With none, the row is deleted. */
  #stageRow(position: number, count: number): void {
    const numbers: number[] = [];
    for (let at = position; at < position + count; at++)
      numbers.push(this.#firsts[at] ?? 0, this.#lasts[at] ?? 0, this.#timesMs[at] ?? 0);
    const value = count === 0 ? undefined : encodeNumbers(...numbers);
    this.#store.stage(Table.meta, spanKey(this.#firsts[position] ?? 0), value);
  }

  /** Deletes the rows that hold only compacted spans. */
  #deleteCompacted(): void {
    let end = 0;
    for (let rows = 0; rows < deletedRowsMax; rows++) {
      const next = end + (end < this.#packed ? packedSpans : 1);
      if (next > this.#start) break;
      this.#stageRow(end, 0);
      end = next;
    }
    if (end === 0) return;
    for (const numbers of [this.#firsts, this.#lasts, this.#timesMs]) numbers.splice(0, end);
    this.#start -= end;
    this.#packed = Math.max(0, this.#packed - end);
  }

  #spanAt(position: number): Span | undefined {
    const first = this.#firsts[position];
    if (first === undefined || position < this.#start) return undefined;
    return { first, last: this.#lasts[position] ?? 0, timeMs: this.#timesMs[position] ?? 0 };
  }

  /** Binary search among the spans that are not compacted. */
  #firstAbove(numbers: readonly number[], value: number): number {
    let low = this.#start;
    let high = numbers.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((numbers[middle] ?? 0) > value) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

/** The revision that was current at a time, or the reason why that is not known. */
export type TimeLookup =
  | { readonly kind: "found"; readonly revision: number; readonly timeMs: number }
  /** The time precedes `oldest`, the first retained span, if there is one. */
  | { readonly kind: "tooEarly"; readonly oldest: Span | undefined; readonly isCompacted: boolean }
  /** Some of the revisions `first` to `last`, whose times are unknown, may precede the time. */
  | { readonly kind: "unknown"; readonly first: number; readonly last: number }
  /** The next revisions have a time later than `nowMs`, so one of the two clocks is wrong. */
  | { readonly kind: "wrongClock"; readonly next: Span }
  | { readonly kind: "future" };

export function lookUpTime(
  { store, revisionTimes }: { readonly store: TimedStore; readonly revisionTimes: RevisionTimes },
  timeMs: number,
  nowMs: number,
): TimeLookup {
  const { before, after } = revisionTimes.around(timeMs);
  if (timeMs > Math.max(nowMs, before?.timeMs ?? 0) + clockSkewMsMax) return { kind: "future" };
  const isAhead = after !== undefined && after.timeMs > nowMs + clockSkewMsMax;
  if (before === undefined) {
    if (isAhead) return { kind: "wrongClock", next: after };
    const { compactedRevision } = store;
    const isCompacted = after !== undefined && after.first <= compactedRevision;
    return { kind: "tooEarly", oldest: after, isCompacted };
  }
  const found = { kind: "found", revision: before.last, timeMs: before.timeMs } as const;
  // Whatever follows this span was written at most one interval before such a time.
  if (timeMs < before.timeMs + timestampIntervalMs) return found;
  const last = after === undefined ? store.revision : after.first - 1;
  if (last > before.last) return { kind: "unknown", first: before.last + 1, last };
  return isAhead ? { kind: "wrongClock", next: after } : found;
}

const spanKey = (first: number): Uint8Array => Buffer.concat([spanPrefix, encodeNumbers(first)]);

function encodeNumbers(...numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(8 * numbers.length);
  for (const [position, number] of numbers.entries()) bytes.writeDoubleBE(number, 8 * position);
  return bytes;
}
