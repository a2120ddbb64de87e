// Finds duplicate keys with eight bytes per key. A Set of the keys would need ten times as much,
// and holds at most 16 million.
import { toLatin1 } from "../../base/bytes.ts";
import type { FilePair } from "../../client/kv/transfer.ts";

export class KeyHashes {
  #hashes = new Float64Array(1_024);
  #count = 0;

  add(key: Uint8Array): void {
    if (this.#count === this.#hashes.length) {
      const larger = new Float64Array(2 * this.#count);
      larger.set(this.#hashes);
      this.#hashes = larger;
    }

    this.#hashes[this.#count] = hashKey(key);
    this.#count++;
  }

  /** @param pairs those whose keys were added. They are read only if two hashes are equal. */
  findDuplicate(pairs: Iterable<FilePair>): Uint8Array | undefined {
    const sorted = this.#hashes.subarray(0, this.#count).sort();
    const repeated = new Set<number>();
    for (let i = 1; i < sorted.length; i++) {
      if (sorted[i] === sorted[i - 1]) repeated.add(sorted[i] ?? 0);
    }
    if (repeated.size === 0) return undefined;

    const seen = new Set<string>();
    for (const { key } of pairs) {
      if (!repeated.has(hashKey(key))) continue;
      if (seen.has(toLatin1(key))) return key;
      seen.add(toLatin1(key));
    }
    return undefined;
  }
}

/** Combines two variants of FNV-1a into 53 bits. */
function hashKey(key: Uint8Array): number {
  let low = 0x811c9dc5;
  let high = 0x811c9dc5;
  for (const byte of key) {
    low = Math.imul(low ^ byte, 0x01000193);
    high = Math.imul(high ^ byte, 0x5bd1e995);
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0);
}
