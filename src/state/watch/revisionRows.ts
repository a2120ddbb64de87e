// Reads the rows of one revision in short steps, without waiting for the disk.
import { rowKeyText } from "../../protocol/proto/row.ts";
import { runBytes } from "../../storage/engine.ts";
import type { ReadAhead } from "../mvcc/rows/readAhead.ts";
import { rowOfStored } from "../mvcc/rows/row.ts";
import type { ListRow, RowCursor } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";

/**
 * Previous key-values that are fetched at once. More could leave the memory before they are read.
 */
const listedBytesMax = 4 * runBytes;
const firstListedRowsMax = 16;

export interface RevisionRowsOptions {
  readonly revision: number;
  /** Positions of the first and the last row within the revision. */
  readonly firstSub: number;
  readonly lastSub: number;
  readonly stepRowsMax: number;
  /** Whether the visitor reads the previous key-value of this key. */
  needsPrevKv(key: string): boolean;
}

/**
 * @param stored valid only during the call.
 * @returns the bytes that it has encoded.
 */
export type VisitRow = (key: string, stored: Uint8Array, sub: number) => number;

export class RevisionRows {
  isRead = false;
  readonly #store: Store;
  readonly #options: RevisionRowsOptions;
  readonly #ahead: ReadAhead;
  /** The cursor's positions are the rows of the revision, at which previous key-values are read. */
  readonly #cursor: RowCursor;
  #sub: number;
  /**
   * This limit adapts to the size of the last rows, since that of a previous key-value is not known
   * in advance.
   */
  #listedRowsMax = firstListedRowsMax;

  /** The caller must keep the revision from being compacted. */
  constructor(store: Store, options: RevisionRowsOptions) {
    this.#store = store;
    this.#options = options;
    this.#ahead = store.rows.readAhead();
    this.#cursor = store.rows.cursor((list) => this.#listPrevious(list));
    this.#sub = options.firstSub;
  }

  /**
   * Ends with the row that reaches `bytesMax`.
   * @returns the number of rows visited; 0 if they must be fetched first.
   */
  step(bytesMax: number, visit: VisitRow): number {
    const cursor = this.#cursor;
    const isFetching = this.#store.rows.wantFrom(this.#ahead, this.#options.revision, this.#sub);
    if (isFetching || !cursor.beginStep()) return 0;

    let rows = 0;
    let bytes = 0;
    this.isRead = true;
    this.#visitUnread((key, stored, sub) => {
      if (rows >= this.#options.stepRowsMax || bytes >= bytesMax || cursor.isStepOver) {
        this.isRead = false;
        this.#sub = sub;
        return false;
      }
      bytes += visit(key, stored, sub);
      rows++;
      cursor.advance();
      return true;
    });

    this.#listedRowsMax = Math.ceil((listedBytesMax * rows) / Math.max(1, bytes));
    return rows;
  }

  #listPrevious(list: ListRow): void {
    const { revision, stepRowsMax, needsPrevKv } = this.#options;
    const rowsMax = Math.min(stepRowsMax, this.#listedRowsMax);
    let rows = 0;
    let bytes = 0;
    this.#visitUnread((key, stored) => {
      bytes += stored.length;
      const previous = needsPrevKv(key) ? this.#store.read.versionAt(key, revision - 1) : undefined;
      if (!list(previous)) return false;
      rows++;
      return rows < rowsMax && bytes < runBytes;
    });
  }

  #visitUnread(visit: (key: string, stored: Uint8Array, sub: number) => boolean): void {
    const { revision, lastSub } = this.#options;
    this.#store.history({ main: revision, sub: this.#sub }, (main, sub, stored) => {
      if (main !== revision || sub > lastSub) return false;
      return visit(rowKeyText(rowOfStored(stored)), stored, sub);
    });
  }
}
