// A sorted list of prefixes, none of which begins with another. Every put searches it, so the
// prefixes are adjacent in one array: with an array for each, cache misses took most of the time.
import type { ByteSpan } from "../../base/bytes.ts";

export class SortedPrefixes {
  #bytes = new Uint8Array(0);
  /** Where each prefix begins, and where the last one ends. */
  readonly #offsets = [0];

  /**
   * @returns 0 if the key has the prefix at `position`, a negative number if it sorts before the
   *   keys with that prefix, and a positive one if it sorts after them.
   */
  compare({ bytes, from, to }: ByteSpan, position: number): number {
    if (position + 1 >= this.#offsets.length) return -1;

    const prefixes = this.#bytes;
    const end = this.#offsets[position + 1] ?? 0;
    for (let at = this.#offsets[position] ?? 0, keyAt = from; at < end; at++, keyAt++) {
      if (keyAt === to) return -1;
      const difference = (bytes[keyAt] ?? 0) - (prefixes[at] ?? 0);
      if (difference !== 0) return difference;
    }
    return 0;
  }

  /** The position of the key's prefix, or else of the first later one. */
  findPosition(key: ByteSpan): number {
    let low = 0;
    let high = this.#offsets.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const order = this.compare(key, middle);
      if (order === 0) return middle;
      if (order > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** @returns the position of the new prefix. */
  add(prefix: Uint8Array): number {
    const position = this.findPosition({ bytes: prefix, from: 0, to: prefix.length });
    const from = this.#offsets[position] ?? 0;
    const length = (this.#offsets.at(-1) ?? 0) + prefix.length;
    if (length > this.#bytes.length) {
      const larger = new Uint8Array(2 * length);
      larger.set(this.#bytes);
      this.#bytes = larger;
    }

    this.#offsets.splice(position, 0, from);
    this.#move(position + 1, prefix.length);
    this.#bytes.set(prefix, from);
    return position;
  }

  remove(position: number): void {
    const [from = 0] = this.#offsets.splice(position, 1);
    this.#move(position, from - (this.#offsets[position] ?? 0));
  }

  /** Moves the prefixes from a position on. */
  #move(position: number, distance: number): void {
    const offsets = this.#offsets;
    const from = offsets[position] ?? 0;
    this.#bytes.copyWithin(from + distance, from, offsets.at(-1));
    for (let at = position; at < offsets.length; at++) offsets[at] = (offsets[at] ?? 0) + distance;
  }
}
