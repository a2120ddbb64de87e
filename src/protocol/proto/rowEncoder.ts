// Encodes the rows of one step of a long read while they are read, so that no row needs memory of
// its own. Buffers that are allocated for each row would wait for a full garbage collection.
import { allocateBytes } from "../../base/bytes.ts";

/** The tags of the rows in the response to a range or put, and in that to a deletion. */
export const RowsTag = { read: 0x12, deleted: 0x1a } as const;
export type RowsTag = (typeof RowsTag)[keyof typeof RowsTag];

const capacityMin = 65_536;
/** A tag, and the length of a row. */
const prefixBytesMax = 6;

/** The buffer of the last encoder. It is held weakly, so that an idle member gives it back. */
let spare: WeakRef<Uint8Array> | undefined;

export class RowEncoder {
  /** See `RowSink`. */
  readonly copiesRows = true;
  rowCount = 0;
  rowBytesMax = 0;

  readonly #tag: RowsTag;
  #buffer: Uint8Array;
  #length = 0;

  constructor(tag: RowsTag = RowsTag.read) {
    this.#tag = tag;
    this.#buffer = spare?.deref() ?? allocateBytes(capacityMin);
    spare = undefined;
  }

  push(row: Uint8Array): void {
    const neededBytes = this.#length + prefixBytesMax + row.length;
    if (neededBytes > this.#buffer.length) this.#grow(neededBytes);

    const buffer = this.#buffer;
    let at = this.#length;
    buffer[at++] = this.#tag;
    let rest = row.length;
    for (; rest >= 0x80; rest >>>= 7) buffer[at++] = (rest & 0x7f) | 0x80;
    buffer[at++] = rest;
    buffer.set(row, at);

    this.#length = at + row.length;
    this.rowCount++;
    this.rowBytesMax = Math.max(this.rowBytesMax, row.length);
  }

  /** Ends the use of this encoder. @returns a view that the next encoder overwrites. */
  finish(): Uint8Array {
    spare = new WeakRef(this.#buffer);
    return this.#buffer.subarray(0, this.#length);
  }

  #grow(neededBytes: number): void {
    const larger = allocateBytes(Math.max(neededBytes, 2 * this.#buffer.length));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }
}
