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
import { unreachable } from "../../base/assert.ts";
import { asBuffer } from "../../base/bytes.ts";
import { type Engine, Table } from "../../storage/engine.ts";
import type { Store } from "../mvcc/store.ts";
import { type Span, SpanList } from "./spanList.ts";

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

export type TimedStore = Pick<Store, "revision" | "compactedRevision" | "savedApplied" | "stage">;

export class SpanSeries {
  readonly #store: TimedStore;
  readonly #name: string;
  readonly #spans = new SpanList();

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
        this.#spans.push({
          first: row.getFloat64(at),
          last: row.getFloat64(at + 8),
          timeMs: row.getFloat64(at + 16),
        });
      }
      if (value.length > spanBytes) this.#packed = this.#spans.length;
      return true;
    });

    const current = engine.get(Table.meta, Buffer.from(name));
    if (current !== undefined && asBuffer(current).readDoubleBE(0) === store.savedApplied.index) {
      this.#currentMs = asBuffer(current).readDoubleBE(8);
    }
    this.onCompacted();
  }

  /** The memory of the spans that are not compacted. The next batches release the others. */
  get bytes(): number {
    const { bytes, length } = this.#spans;
    return length === 0 ? 0 : Math.ceil((bytes * (length - this.#start)) / length);
  }

  /** @returns undefined if the time is unknown. */
  timeOf(revision: number): number | undefined {
    this.#record();
    const span = this.#spanAt(this.#spans.firstAbove("last", revision - 1, this.#start));
    return span !== undefined && span.first <= revision ? span.timeMs : undefined;
  }

  /** The last span that began at or before a time, and the span after it. */
  around(timeMs: number): { readonly before: Span | undefined; readonly after: Span | undefined } {
    this.#record();
    const position = this.#spans.firstAbove("timeMs", timeMs, this.#start);
    return { before: this.#spanAt(position - 1), after: this.#spanAt(position) };
  }

  /**
   * Assigns the following revisions to this series if their time fits into it.
   * @returns whether it fits.
   */
  onBarrier(timeMs: number | undefined): boolean {
    this.#record();
    const newestMs = this.#spanAt(this.#spans.length - 1)?.timeMs ?? 0;
    const isUsable = timeMs !== undefined && timeMs >= newestMs - clockSkewMsMax;
    this.#currentMs = isUsable ? Math.max(timeMs, newestMs) : undefined;
    return isUsable;
  }

  onCompacted(): void {
    this.#record();
    this.#start = this.#spans.firstAbove("last", this.#store.compactedRevision - 1, this.#start);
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

    const spans = this.#spans;
    const newest = this.#spanAt(spans.length - 1);
    const isExtended = newest?.timeMs === timeMs && newest.last === first - 1;
    if (isExtended) spans.replaceLast({ first: newest.first, last: revision, timeMs });
    else spans.push({ first, last: revision, timeMs });

    this.#stageRow(spans.length - 1, 1);
    // The newest span is never packed, because it can still be extended.
    if (spans.length > this.#packed + packedSpans) this.#pack();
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
      const span = this.#spans.at(at) ?? unreachable("a row consists of existing spans");
      numbers.push(span.first, span.last, span.timeMs);
    }
    const value = count === 0 ? undefined : encodeNumbers(...numbers);

    const key = Buffer.concat([
      Buffer.from(`${this.#name}/`),
      encodeNumbers(this.#spans.at(position)?.first ?? 0),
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

    this.#spans.removeFirst(end);
    this.#start -= end;
    this.#packed = Math.max(0, this.#packed - end);
  }

  #spanAt(position: number): Span | undefined {
    return position < this.#start ? undefined : this.#spans.at(position);
  }
}

function encodeNumbers(...numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(8 * numbers.length);
  for (const [position, number] of numbers.entries()) bytes.writeDoubleBE(number, 8 * position);
  return bytes;
}
