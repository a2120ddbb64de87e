// Spans of revisions whose times ascend. The revisions that follow one timestamp in the log
// (raft/timestamp.ts) form a span. The rows of the series NAME in Table.meta, with numbers as f64
// BE:
//
//   "NAME/" | first revision  →  (first revision | last revision | time)…   one or more spans
//   "NAME"                    →  applied index | time      the timestamp in force at that index
//
// The newest spans have a row each. Older ones are packed, since the rows are read at every start.
// A release without timestamps keeps these rows but does not update them. Both therefore state how
// far they are valid.
import { asBuffer } from "../../base/bytes.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import type { Store } from "../mvcc/store.ts";

/**
 * A timestamp up to this much before the newest span gets that span's time. An earlier one does not
 * fit into the series.
 */
export const clockSkewMsMax = 1_000;
/** The maximum number of rows of compacted spans that one batch deletes. */
export const deletedRowsMax = 2_000;
/** The number of spans in a packed row. This is part of the stored format. */
export const packedSpans = 16;
const spanBytes = 24;

export interface Span {
  readonly first: number;
  readonly last: number;
  /** The revisions were written from this time on, within the same second. */
  readonly timeMs: number;
}

export type TimedStore = Pick<Store, "revision" | "compactedRevision" | "savedApplied" | "stage">;

export class SpanSeries {
  readonly #store: TimedStore;
  readonly #name: string;
  /** The fields of the spans, in ascending order. Arrays of numbers need 24 bytes per span. */
  readonly #firsts: number[] = [];
  readonly #lasts: number[] = [];
  readonly #timesMs: number[] = [];

  /** Spans before this position are compacted, but still stored. */
  #start = 0;
  /** Spans before this position are in packed rows. */
  #packed = 0;
  /** The time of new revisions; undefined if they do not belong to this series. */
  #currentMs: number | undefined;
  /** Later revisions are not in the spans yet. They are added on demand, not with each write. */
  #recorded: number;

  constructor(engine: Engine, store: TimedStore, name: string) {
    this.#store = store;
    this.#name = name;

    // "0" is the byte after "/".
    const spanRows = {
      table: Table.meta,
      from: Buffer.from(`${name}/`),
      to: Buffer.from(`${name}0`),
    };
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

    const current = engine.get(Table.meta, Buffer.from(name));
    if (current !== undefined && asBuffer(current).readDoubleBE(0) === store.savedApplied.index) {
      this.#currentMs = asBuffer(current).readDoubleBE(8);
    }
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

  /**
   * Assigns the following revisions to this series if their time fits into it.
   * @returns whether it fits.
   */
  onBarrier(timeMs: number | undefined): boolean {
    this.#record();
    const newestMs = this.#spanAt(this.#timesMs.length - 1)?.timeMs ?? 0;
    const isUsable = timeMs !== undefined && timeMs >= newestMs - clockSkewMsMax;
    this.#currentMs = isUsable ? Math.max(timeMs, newestMs) : undefined;
    return isUsable;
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
    this.#store.stage(Table.meta, Buffer.from(this.#name), encodeNumbers(applied, this.#currentMs));
  }

  #record(): void {
    const { revision } = this.#store;
    const first = this.#recorded + 1;
    const timeMs = this.#currentMs;
    this.#recorded = revision;
    if (revision < first || timeMs === undefined) return;

    const newest = this.#spanAt(this.#lasts.length - 1);
    const isExtended = newest?.timeMs === timeMs && newest.last === first - 1;
    if (isExtended) {
      this.#lasts.pop();
    } else {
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

  /** Stages the row of the `count` spans that start at `position`. A count of 0 deletes it. */
  #stageRow(position: number, count: number): void {
    const numbers: number[] = [];
    for (let at = position; at < position + count; at++) {
      numbers.push(this.#firsts[at] ?? 0, this.#lasts[at] ?? 0, this.#timesMs[at] ?? 0);
    }
    const value = count === 0 ? undefined : encodeNumbers(...numbers);

    const key = Buffer.concat([
      Buffer.from(`${this.#name}/`),
      encodeNumbers(this.#firsts[position] ?? 0),
    ]);
    this.#store.stage(Table.meta, key, value);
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

function encodeNumbers(...numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(8 * numbers.length);
  for (const [position, number] of numbers.entries()) bytes.writeDoubleBE(number, 8 * position);
  return bytes;
}
