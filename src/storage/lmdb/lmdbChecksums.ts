// Verifies the checksums of all rows in a page with one call of native code, which costs about as
// much as the call for a single row.
//
// In a copy of the page, the bytes between two rows are replaced so that a running CRC starts each
// row in its initial state, provided that the row before was intact:
//
//   bytes   | zeros | restart | row | its checksum, inverted | zeros | restart | row | ...
//   state   0       0      initial                           0       0      initial
//
// A damaged row leaves another state than 0, and intact bytes never lead from there back to 0.
import { crc32c } from "../../base/crc.ts";

const checksumBytes = 4;
/** The checksum is the inverted state. */
const checksumOfState0 = 0xffff_ffff;
/** These four bytes, little-endian, lead from state 0 to the initial state, all ones. */
const restart = 0x641f_6454;

export class PageChecksums {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  /** For each row, its end and its checksum. */
  readonly #rows: Int32Array;
  #length = 0;

  constructor(pageBytes: number) {
    this.#bytes = new Uint8Array(pageBytes + checksumBytes);
    this.#view = new DataView(this.#bytes.buffer);
    this.#rows = new Int32Array(pageBytes);
  }

  begin(page: Uint8Array): void {
    this.#bytes.set(page);
    this.#view.setInt32(page.length, 0);
    this.#length = 0;
  }

  /** Adds the node at `at`. Its data, [from, to), start with the checksum of their rest. */
  add(at: number, from: number, to: number): void {
    const view = this.#view;
    this.#rows[this.#length++] = to;
    this.#rows[this.#length++] = view.getInt32(from, true);

    for (let i = at; i < from; i += checksumBytes) view.setInt32(i, 0);
    view.setInt32(from, restart, true);
  }

  /** Whether the added nodes fill the page from `from` on, and all their rows are intact. */
  passes(from: number): boolean {
    const rows = this.#rows;
    for (let i = 0; i < this.#length; i += 2) {
      this.#view.setInt32(rows[i] ?? 0, ~(rows[i + 1] ?? 0), true);
    }
    return crc32c(this.#bytes, from, this.#bytes.length, checksumOfState0) === checksumOfState0;
  }
}
