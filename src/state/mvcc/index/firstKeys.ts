// Copies of the first key of each chunk, in ascending order. They lie close together, so a search
// among them misses the processor's cache far less often than one in the table of all keys.
import { unreachable } from "../../../base/assert.ts";
import type { ByteSpan } from "../../../base/bytes.ts";
import { KeyBytes } from "./keyBytes.ts";

/** Positions change, so keys that move are found by their address. */
const anyOwner = 1;

export class FirstKeys {
  readonly #bytes = new KeyBytes();
  /** The address and the length of each key. */
  readonly #places: number[] = [];
  /**
   * After `find`, these are the lengths of the prefixes that its argument shares with the key that
   * was found, and with the key after that.
   */
  sharedWithLower = 0;
  sharedWithUpper = 0;

  insert(at: number, key: ByteSpan): void {
    this.#places.splice(2 * at, 0, this.#bytes.add(key, anyOwner), key.to - key.from);
  }

  replace(at: number, key: ByteSpan): void {
    this.#free(at);
    this.#places[2 * at] = this.#bytes.add(key, anyOwner);
    this.#places[2 * at + 1] = key.to - key.from;
  }

  remove(at: number): void {
    this.#free(at);
    this.#places.splice(2 * at, 2);
  }

  /** The position of the last key at or below `key`; -1 if there is none. */
  find(key: ByteSpan): number {
    let low = 0;
    let high = this.#places.length / 2;
    let sharedLow = 0;
    let sharedHigh = 0;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.compare(middle, key, Math.min(sharedLow, sharedHigh)) <= 0) {
        low = middle + 1;
        sharedLow = this.#bytes.commonPrefixLength;
      } else {
        high = middle;
        sharedHigh = this.#bytes.commonPrefixLength;
      }
    }

    this.sharedWithLower = sharedLow;
    this.sharedWithUpper = sharedHigh;
    return low - 1;
  }

  /** See `KeyBytes.compare`. */
  compare(at: number, key: ByteSpan, known: number): number {
    const places = this.#places;
    return this.#bytes.compare(places[2 * at] ?? 0, places[2 * at + 1] ?? 0, key, known);
  }

  #free(at: number): void {
    const bytes = this.#bytes;
    const places = this.#places;
    bytes.free(places[2 * at] ?? 0, places[2 * at + 1] ?? 0);

    const indexByAddress = new Map<number, number>();
    bytes.emptyNext((_, address) => {
      if (indexByAddress.size === 0) {
        for (let i = 0; i < places.length; i += 2) indexByAddress.set(places[i] ?? 0, i);
      }
      const i = indexByAddress.get(address) ?? unreachable("each key has a place");
      const length = places[i + 1] ?? 0;
      places[i] = bytes.add(bytes.span(address, length), anyOwner);
      return length;
    });
  }
}
