// A pinned state of an LmdbEngine: a read transaction that keeps its pages from being reused. The
// rows can therefore be read from the file, provided that it shows the same state.
import fs from "node:fs";
import { assert } from "../../base/assert.ts";
import { type PinnedRows, Table, type TableRow, tableCount } from "../engine.ts";
import type { LmdbColdReads } from "./coldReads.ts";
import type { LmdbCursor, LmdbReader } from "./lmdbAddon.ts";
import { unframeRow, unframeValue } from "./lmdbRows.ts";
import { LmdbTrees, type TreeRows } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

export interface LmdbPinParts {
  readonly reader: LmdbReader;
  readonly cold: LmdbColdReads;
  /** File whose newest state equals the reader's; undefined if they may differ. */
  readonly file: string | undefined;
  readonly onClose: (pin: LmdbPin) => void;
}

export class LmdbPin implements PinnedRows {
  readonly #parts: LmdbPinParts;
  readonly #file: { readonly fd: number; readonly trees: LmdbTrees } | undefined;
  #isOpen = true;
  #isMeasuring = false;
  #table = 0;
  /** Position after the last visited row; undefined at the start of a table. */
  #rows: TreeRows | undefined;
  /** Replaces `#rows` if the file cannot be read directly. */
  #cursor: LmdbCursor | undefined;

  constructor(parts: LmdbPinParts) {
    this.#parts = parts;
    this.#file = parts.file === undefined ? undefined : openTrees(parts.file);
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    assert(this.#isOpen, "an open pin");
    const framed = this.#parts.reader.get(table, key);
    return framed && unframeValue(table, key, framed);
  }

  next(visit: (row: TableRow) => boolean): boolean {
    assert(this.#isOpen, "an open pin");
    return this.#parts.cold.timedScan((onRow) =>
      this.#next((row) => {
        onRow(row.value);
        return visit(row);
      }),
    );
  }

  #next(visit: (row: TableRow) => boolean): boolean {
    while (this.#table < tableCount) {
      const table = this.#table as Table;
      const trees = this.#file?.trees;
      const more = trees
        ? this.#visitFromFile(trees, table, visit)
        : this.#visitFromCursor(table, visit);
      if (more) return true;

      this.#table++;
      this.#closeTable();
    }
    return false;
  }

  rewind({ isMeasuring } = { isMeasuring: false }): void {
    this.#isMeasuring = isMeasuring;
    this.#closeTable();
    this.#table = 0;
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#closeTable();
    if (this.#file !== undefined) fs.closeSync(this.#file.fd);
    this.#parts.reader.close();
    this.#parts.onClose(this);
  }

  #visitFromFile(trees: LmdbTrees, table: Table, visit: (row: TableRow) => boolean): boolean {
    // `isChecked` skips the checksums. The pass after the measurement verifies them.
    this.#rows ??= trees.rows(table, { isChecked: this.#isMeasuring && table === Table.key });
    return this.#rows.next((key, value) => visit({ table, key, value }));
  }

  #visitFromCursor(table: Table, visit: (row: TableRow) => boolean): boolean {
    this.#cursor ??= this.#parts.reader.cursor(table);
    for (let row = this.#cursor.next(); row !== undefined; row = this.#cursor.next()) {
      if (!visit({ table, ...unframeRow(table, row) })) return true;
    }
    return false;
  }

  #closeTable(): void {
    this.#rows = undefined;
    this.#cursor?.close();
    this.#cursor = undefined;
  }
}

/**
 * Reads the root at once, since it is soon overwritten.
 * @returns undefined if the rows must be read through LMDB instead.
 */
function openTrees(file: string): { readonly fd: number; readonly trees: LmdbTrees } | undefined {
  let fd: number | undefined;
  try {
    fd = fs.openSync(file, "r");
    return { fd, trees: new LmdbTrees(new PageReader(fd)) };
  } catch {
    if (fd !== undefined) fs.closeSync(fd);
    return undefined;
  }
}
