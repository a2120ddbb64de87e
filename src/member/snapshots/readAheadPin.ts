// Pinned rows that are fetched before they are read, while the store is cold.
import { copyBytes } from "../../base/bytes.ts";
import type { ReadAhead } from "../../state/mvcc/rows/readAhead.ts";
import type { Rows } from "../../state/mvcc/rows/rows.ts";
import { type PinnedRows, Table, type TableRow } from "../../storage/engine.ts";

const lowestKey = Uint8Array.of(0);

/** The fetches read the newest state, which shares most of its pages with the pinned one. */
export class ReadAheadPin implements PinnedRows {
  readonly #pin: PinnedRows;
  readonly #ahead: ReadAhead;
  /** The last key that was read of the key table; undefined after that table. */
  #position: Uint8Array | undefined = lowestKey;

  constructor(pin: PinnedRows, source: Pick<Rows, "readAhead">) {
    this.#pin = pin;
    this.#ahead = source.readAhead();
  }

  get isOpen(): boolean {
    return this.#pin.isOpen;
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    return this.#pin.get(table, key);
  }

  /** It may return before `visit` has returned false, even without a row. */
  next(visit: (row: TableRow) => boolean): boolean {
    if (this.#position !== undefined && this.#ahead.want(this.#position)) return true;

    let bytesLeft = this.#ahead.stepBytesMax;
    return this.#pin.next((row) => {
      bytesLeft -= row.value.length;
      if (visit(row) && bytesLeft > 0) return true;

      if (row.table === Table.key) this.#position = copyBytes(row.key);
      else if (row.table > Table.key) this.#position = undefined;
      return false;
    });
  }

  rewind(options?: { readonly isMeasuring: boolean }): void {
    this.#position = lowestKey;
    this.#pin.rewind(options);
  }

  close(): void {
    this.#pin.close();
  }
}
