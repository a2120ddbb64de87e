// A list of rows whose sizes are read in the order of revisions. That is their order in the store, so
// rows that share a page need one read of it, in whatever order they were listed.
import type { Task } from "../../base/task.ts";
import type { StepBounds } from "./rangeSteps.ts";
import { type Rows, wantedRowsMax } from "./rows.ts";

/** The places of one row. Its value's size replaces its sub revision. */
const Field = { slot: 0, version: 1, main: 2, sub: 3, valueBytes: 3 } as const;
const fields = 4;
/** If one stored row in so many is listed, reading all is faster than fetching each. */
const denseOneIn = 32;

/** A linked list for each range of revisions. A link is a row's position plus 1, and 0 ends a list. */
type Buckets = Record<"firsts" | "nexts", Uint32Array>;

export class RowBatch {
  count = 0;
  #numbers = new Float64Array(fields * 64);
  #mainMin = Number.POSITIVE_INFINITY;
  #mainMax = 0;

  /** @param version 0 for a deletion. */
  add(slot: number, main: number, sub: number, version: number): void {
    const at = fields * this.count++;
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
    this.count = this.#mainMax = 0;
    this.#mainMin = Number.POSITIVE_INFINITY;
  }

  slot(row: number): number {
    return this.#get(row, Field.slot);
  }

  version(row: number): number {
    return this.#get(row, Field.version);
  }

  /** Valid after `readSizes`. */
  valueBytes(row: number): number {
    return this.#get(row, Field.valueBytes);
  }

  *readSizes(rows: Rows, bounds: StepBounds): Task {
    const buckets = yield* this.#buckets(bounds.keys);
    const { firsts, nexts } = buckets;
    const ahead = this.count * denseOneIn >= rows.storedCount ? rows.readAhead() : undefined;
    let [rowsRead, bytesRead, wantedRows] = [0, 0, 0];
    let { waitCount } = rows;
    for (let bucket = 0; bucket < firsts.length; bucket++) {
      for (let link = firsts[bucket] ?? 0; link > 0; link = nexts[link - 1] ?? 0) {
        if (rowsRead >= bounds.rows || bytesRead >= bounds.bytes || rows.waitCount !== waitCount) {
          yield;
          rowsRead = bytesRead = 0;
          waitCount = rows.waitCount;
        }
        if (rows.isCold && ahead !== undefined && link === firsts[bucket]) {
          while (rows.wantFrom(ahead, this.#get(link - 1, Field.main), 0)) yield;
        } else if (rows.isCold && ahead === undefined && --wantedRows <= 0) {
          wantedRows = wantedRowsMax;
          if (this.#wantRows(rows, buckets, bucket, link)) yield;
        }
        bytesRead += this.#readSize(rows, link - 1);
        rowsRead++;
      }
    }
  }

  /** Asks for the rows from a link on. @returns whether any must be fetched. */
  #wantRows(rows: Rows, { firsts, nexts }: Buckets, fromBucket: number, from: number): boolean {
    let hasWanted = false;
    let [bucket, link] = [fromBucket, from];
    for (let left = wantedRowsMax; left > 0 && bucket < firsts.length; ) {
      if (link === 0) link = firsts[++bucket] ?? 0;
      else {
        const row = link - 1;
        const [main, sub] = [this.#get(row, Field.main), this.#get(row, Field.sub)];
        if (this.version(row) > 0 && rows.want(main, sub)) hasWanted = true;
        link = nexts[row] ?? 0;
        left--;
      }
    }
    return hasWanted;
  }

  /** Distributes the rows over equal ranges of revisions. Unlike a sort, this is easily done in steps. */
  *#buckets(stepRows: number): Task<Buckets> {
    const { count } = this;
    const [firsts, nexts] = [new Uint32Array(count), new Uint32Array(count)];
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
