// Divides the work of a reader into steps that are short and do not wait for the disk. The reader
// visits positions, such as keys, and reads at most one row at each. While the store is cold, the
// cursor asks for the rows of the next positions, and the member fetches them before the reader's
// next step.

/** What a cursor uses of `Rows`. */
interface CursorRows {
  readonly isCold: boolean;
  readonly waitCount: number;
  want(main: number, sub: number): boolean;
  readInBulk(main: number, sub: number): Uint8Array;
  peekInBulk(main: number, sub: number): Uint8Array;
}

/** Receives the rows of a step. An array is a sink that keeps them. */
export interface RowSink {
  push(row: Uint8Array): unknown;
  /** If true, a row is valid only during `push`, and so needs no memory of its own. */
  readonly copiesRows?: true;
}

/** Limits of one step. It ends when it reaches any of them. */
export interface StepBounds {
  /** Keys visited. */
  readonly keys: number;
  /** Rows read or sorted. */
  readonly rows: number;
  /** Bytes of rows read. */
  readonly bytes: number;
}

/**
 * @param row the row that will be read at a position, if any.
 * @returns false if enough positions were listed.
 */
export type ListRow = (
  row: { readonly modified: number; readonly sub: number } | undefined,
) => boolean;

const listedMax = 512;
const noLimit = Number.POSITIVE_INFINITY;
const noBounds: StepBounds = { keys: noLimit, rows: noLimit, bytes: noLimit };

export class RowCursor {
  readonly #rows: CursorRows;
  readonly #listNext: ((list: ListRow) => void) | undefined;
  /** The number of upcoming positions whose rows have been requested. */
  #listedLeft = 0;
  #bounds = noBounds;
  #keysMax = 0;

  /** These three counters restart with each step. */
  #keys = 0;
  #rowsRead = 0;
  #bytesRead = 0;
  /** `Rows.waitCount` at the start of the step. */
  #waitCount = 0;

  /**
   * @param listNext lists the positions from the current one on, or none if no more rows are read.
   */
  constructor(rows: CursorRows, listNext?: (list: ListRow) => void) {
    this.#rows = rows;
    this.#listNext = listNext;
  }

  /** Whether the step must end before the next position. */
  get isStepOver(): boolean {
    const { rows, bytes } = this.#bounds;
    const isFull =
      this.#keys >= this.#keysMax || this.#rowsRead >= rows || this.#bytesRead >= bytes;
    return isFull || this.hasWaited;
  }

  /** Whether the step has waited for the disk. It always visits one position nevertheless. */
  get hasWaited(): boolean {
    return this.#keys > 0 && this.#rows.waitCount !== this.#waitCount;
  }

  /** @returns false if the step is over already, because its rows must be fetched first. */
  beginStep(bounds = noBounds): boolean {
    const mustFetch = this.wantRows();
    this.#bounds = bounds;
    if (mustFetch) this.#keysMax = 0;
    else if (this.#rows.isCold) this.#keysMax = Math.min(bounds.keys, this.#listedLeft);
    else this.#keysMax = bounds.keys;

    this.#keys = 0;
    this.#rowsRead = 0;
    this.#bytesRead = 0;
    this.#waitCount = this.#rows.waitCount;
    return !mustFetch;
  }

  /**
   * Asks for the next rows, unless that is done or the store is warm.
   * @returns whether any must be fetched.
   */
  wantRows(): boolean {
    if (!this.#rows.isCold || this.#listedLeft > 0) return false;

    let listed = 0;
    let mustFetch = false;
    this.#listNext?.((row) => {
      if (row !== undefined && this.#rows.want(row.modified, row.sub)) mustFetch = true;
      listed++;
      return listed < listedMax;
    });
    this.#listedLeft = listed > 0 ? listed : noLimit;
    return mustFetch;
  }

  /** Call it at each position, before its row is read. */
  advance(): void {
    this.#keys++;
    this.#listedLeft--;
  }

  /** Call it if the reader skips positions that it has listed. */
  skipListed(): void {
    this.#listedLeft = 0;
    if (this.#rows.isCold) this.#keysMax = 0;
  }

  read(main: number, sub: number): Uint8Array {
    const row = this.#rows.readInBulk(main, sub);
    this.count(row.length);
    return row;
  }

  readInto(sink: RowSink, main: number, sub: number): void {
    sink.push(sink.copiesRows ? this.peek(main, sub) : this.read(main, sub));
  }

  /** Like `read`, but the row is valid only until the next read or write of the store. */
  peek(main: number, sub: number): Uint8Array {
    const row = this.#rows.peekInBulk(main, sub);
    this.count(row.length);
    return row;
  }

  /** Counts a row that this cursor has not read. */
  count(bytes: number): void {
    this.#rowsRead++;
    this.#bytesRead += bytes;
  }
}
