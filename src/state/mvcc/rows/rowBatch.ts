// A list of rows whose sizes are read in the order of revisions. That is their order in the store,
// so rows that share a page need one read of it, in whatever order they were listed.
import type { Task } from "../../../base/task.ts";
import type { ListRow, StepBounds } from "./rowCursor.ts";
import type { Rows } from "./rows.ts";

/** The offsets of a row's numbers. Once read, the size of its value replaces its sub revision. */
const Field = { slot: 0, version: 1, main: 2, sub: 3, valueBytes: 3 } as const;
const fields = 4;
/** If one stored row in so many is listed, reading all is faster than fetching each. */
const denseOneIn = 32;

/**
 * A linked list for each range of revisions. A link is a row's position plus 1, and 0 ends a list.
 */
type Buckets = Record<"firsts" | "nexts", Uint32Array>;

export class RowBatch {
  count = 0;
  #numbers = new Float64Array(fields * 64);
  #mainMin = Number.POSITIVE_INFINITY;
  #mainMax = 0;

  /** @param version 0 for a deletion. */
  add(slot: number, main: number, sub: number, version: number): void {
    const at = fields * this.count;
    this.count++;
    if (at === this.#numbers.length) {
      const larger = new Float64Array(2 * at);
      larger.set(this.#numbers);
      this.#numbers = larger;
    }

    this.#numbers[at + Field.slot] = slot;
    this.#numbers[at + Field.version] = version;
    this.#numbers[at + Field.main] = main;
    this.#numbers[at + Field.sub] = sub;
    this.#mainMin = Math.min(this.#mainMin, main);
    this.#mainMax = Math.max(this.#mainMax, main);
  }

  clear(): void {
    this.count = 0;
    this.#mainMax = 0;
    this.#mainMin = Number.POSITIVE_INFINITY;
  }

  slot(row: number): number {
    return this.#get(row, Field.slot);
  }

  version(row: number): number {
    return this.#get(row, Field.version);
  }

  /** The result is valid only after `readSizes`. */
  valueBytes(row: number): number {
    return this.#get(row, Field.valueBytes);
  }

  *readSizes(rows: Rows, bounds: StepBounds): Task {
    const buckets = yield* this.#buckets(bounds.keys);
    const { firsts, nexts } = buckets;
    const ahead = this.count * denseOneIn >= rows.storedCount ? rows.readAhead() : undefined;

    let bucket = 0;
    let link = 0;
    const cursor = rows.cursor((list) => {
      if (ahead === undefined) this.#listRows(buckets, bucket, link, list);
    });

    for (; bucket < firsts.length; bucket++) {
      for (link = firsts[bucket] ?? 0; link > 0; link = nexts[link - 1] ?? 0) {
        while (cursor.isStepOver) {
          yield;
          cursor.beginStep(bounds);
        }
        if (ahead !== undefined && link === firsts[bucket]) {
          while (rows.wantFrom(ahead, this.#get(link - 1, Field.main), 0)) yield;
        }
        cursor.advance();
        cursor.count(this.#readSize(rows, link - 1));
      }
    }
  }

  /** Lists the rows from a link on. */
  #listRows({ firsts, nexts }: Buckets, fromBucket: number, from: number, list: ListRow): void {
    for (let bucket = fromBucket; bucket < firsts.length; bucket++) {
      let link = bucket === fromBucket ? from : (firsts[bucket] ?? 0);
      for (; link > 0; link = nexts[link - 1] ?? 0) {
        const row = {
          modified: this.#get(link - 1, Field.main),
          sub: this.#get(link - 1, Field.sub),
        };
        if (!list(this.version(link - 1) > 0 ? row : undefined)) return;
      }
    }
  }

  /** Distributes the rows over equal ranges of revisions. Unlike a sort, this is easy to pause. */
  *#buckets(stepRows: number): Task<Buckets> {
    const { count } = this;
    const firsts = new Uint32Array(count);
    const nexts = new Uint32Array(count);
    const revisions = this.#mainMax - this.#mainMin + 1;

    for (let row = count - 1; row >= 0; row--) {
      const bucket = Math.floor(((this.#get(row, Field.main) - this.#mainMin) / revisions) * count);
      nexts[row] = firsts[bucket] ?? 0;
      firsts[bucket] = row + 1;
      if (row % stepRows === 0) yield;
    }
    return { firsts, nexts };
  }

  #readSize(rows: Rows, row: number): number {
    const bytes =
      this.version(row) === 0
        ? 0
        : rows.valueBytes(this.#get(row, Field.main), this.#get(row, Field.sub));
    this.#numbers[fields * row + Field.valueBytes] = bytes;
    return bytes;
  }

  #get(row: number, field: number): number {
    return this.#numbers[fields * row + field] ?? 0;
  }
}
