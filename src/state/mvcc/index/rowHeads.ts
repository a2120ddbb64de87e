// The fields of rows in Table.key that the index needs, in arrays that can move between threads.
import { noLease } from "../../../base/brand.ts";
import { mainOfKey, subOfKey } from "../revision.ts";
import { StoredHead } from "../rows/row.ts";

/** The offsets among the numbers of one row. A tombstone has version 0. */
export const HeadField = { main: 0, sub: 1, created: 2, version: 3 } as const;
export const headFields = 4;

export interface RowHeads {
  readonly count: number;
  readonly numbers: Float64Array;
  /** The key of row i is bytes [keyOffsets[i], keyOffsets[i + 1]) of `keys`. */
  readonly keys: Uint8Array;
  readonly keyOffsets: Int32Array;
  /** The lease of each row, or undefined if no row has one. */
  readonly leases: BigInt64Array | undefined;
}

/** The key that passes this limit is the last of its group. */
export const groupKeyBytesMax = 1 << 20;

/** Collects rows, and hands their heads on in groups. */
export class RowHeadsWriter {
  readonly #rowsMax: number;
  readonly #onGroup: (heads: RowHeads) => void;
  readonly #head = new StoredHead();
  readonly #numbers: Float64Array;
  readonly #keyOffsets: Int32Array;
  #keys = new Uint8Array(0);
  #leases: BigInt64Array | undefined;
  #count = 0;

  /** @param onGroup the arrays are valid only during the call. */
  constructor(rowsMax: number, onGroup: (heads: RowHeads) => void) {
    this.#rowsMax = rowsMax;
    this.#onGroup = onGroup;
    this.#numbers = new Float64Array(headFields * rowsMax);
    this.#keyOffsets = new Int32Array(rowsMax + 1);
  }

  add(revision: Uint8Array, stored: Uint8Array): void {
    this.#head.read(stored);
    this.#addHead(mainOfKey(revision), subOfKey(revision));
  }

  /** Like `add`, without views: the revision starts at `at`, and flag and row are [from, to). */
  addWithin(bytes: Uint8Array, at: number, from: number, to: number): void {
    this.#head.read(bytes, from, to);
    this.#addHead(mainOfKey(bytes, at), subOfKey(bytes, at));
  }

  /** Hands on the rows of a group that is not full. */
  flush(): void {
    if (this.#count === 0) return;

    this.#onGroup({
      count: this.#count,
      numbers: this.#numbers,
      keys: this.#keys,
      keyOffsets: this.#keyOffsets,
      leases: this.#leases,
    });
    this.#count = 0;
    this.#leases = undefined;
  }

  #addHead(main: number, sub: number): void {
    const { created, version, lease } = this.#head;
    const row = this.#count;
    this.#count++;

    const numbers = this.#numbers;
    numbers[headFields * row + HeadField.main] = main;
    numbers[headFields * row + HeadField.sub] = sub;
    numbers[headFields * row + HeadField.created] = created;
    numbers[headFields * row + HeadField.version] = version;
    if (lease !== noLease) {
      this.#leases ??= new BigInt64Array(this.#rowsMax);
      this.#leases[row] = lease;
    }

    const keyBytes = this.#addKey(this.#keyOffsets[row] ?? 0);
    this.#keyOffsets[row + 1] = keyBytes;
    if (this.#count === this.#rowsMax || keyBytes >= groupKeyBytesMax) this.flush();
  }

  /** @returns the end of the key. */
  #addKey(start: number): number {
    const { bytes, from, to } = this.#head.key;
    const end = start + to - from;
    if (end > this.#keys.length) {
      const grown = new Uint8Array(end + (end >>> 2));
      grown.set(this.#keys);
      this.#keys = grown;
    }

    const keys = this.#keys;
    for (let at = from, next = start; at < to; at++, next++) keys[next] = bytes[at] ?? 0;
    return end;
  }
}
