// The large rows that were last read from the engine. Each read of one costs a copy and a checksum,
// and a few dozen such copies cause a full garbage collection.
import { fullMemoryLimits } from "../../../base/memory/memoryLimits.ts";

/** Every row of a list is looked up, and a number is much cheaper for that than a string. */
const toKey = (main: number, sub: number): number | string => (sub === 0 ? main : `${main}.${sub}`);

export class LargeRows {
  /** The rows by revision, with the least recently used one first. */
  readonly #rows = new Map<number | string, Uint8Array>();
  ownBytes: number;
  #bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.ownBytes = bytesMax;
  }

  /** Lets the cache also use memory that another share of the budget does not need at present. */
  setSpareBytes(bytes: number): void {
    this.#bytesMax = Math.min(fullMemoryLimits.rowCacheBytes, this.ownBytes + Math.max(0, bytes));
    this.#evict();
  }

  get(main: number, sub: number): Uint8Array | undefined {
    if (this.#bytes === 0) return undefined;

    const revision = toKey(main, sub);
    const row = this.#rows.get(revision);
    if (row !== undefined) {
      this.#rows.delete(revision);
      this.#rows.set(revision, row);
    }
    return row;
  }

  /** Adds a row that `get` did not find. */
  add(main: number, sub: number, row: Uint8Array): void {
    if (row.length > this.#bytesMax) return;
    this.#rows.set(toKey(main, sub), row);
    this.#bytes += row.length;
    this.#evict();
  }

  #evict(): void {
    for (const [revision, { length }] of this.#rows) {
      if (this.#bytes <= this.#bytesMax) return;
      this.#rows.delete(revision);
      this.#bytes -= length;
    }
  }
}
