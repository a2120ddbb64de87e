// The bytes of all keys, one after the other in slabs, where the garbage collector need not visit
// them. A key is identified by its address; the caller stores its length.
//
//   address: | number of the slab | place in units of 4 bytes u16 |
//
// The space of a removed key is reused for the next key with the same number of units.

import { assert } from "../../base/assert.ts";
import type { ByteSpan } from "../../base/bytes.ts";

const unitsPerSlab = 65_536;
const slabsMax = 65_536;
const slabBytesMin = 4_096;
const slabBytesMax = 4 * unitsPerSlab;
/** A longer key gets its own slab, whose number is reused after the key is removed. */
const sharedBytesMax = slabBytesMax / 4;
const noBytes = new Uint8Array(0);

export class KeyBytes {
  /** Length of the common prefix found by the last `compare`. */
  commonPrefixLength = 0;
  readonly #slabs: Uint8Array[] = [];
  /** Number of the slab with free space, where that starts, and the size of the next slab. */
  #currentSlabIndex = -1;
  #freeOffset = 0;
  #nextSlabBytes = slabBytesMin;
  /** Freed addresses by number of units, and numbers of freed slabs. */
  readonly #freeAddressesBySize = new Map<number, number[]>();
  readonly #freedSlabs: number[] = [];

  /**
   * Copies bytes [from, to).
   * @returns their address, 32 bits, signed.
   */
  add({ bytes, from, to }: ByteSpan): number {
    const length = to - from;
    const address = length > sharedBytesMax ? this.#addSlab(length) : this.#place(length);
    const slab = this.#slabs[address >>> 16] ?? noBytes;
    const at = 4 * (address & 0xffff);
    for (let i = 0; i < length; i++) slab[at + i] = bytes[from + i] ?? 0;
    return address;
  }

  free(address: number, length: number): void {
    if (length > sharedBytesMax) {
      this.#slabs[address >>> 16] = noBytes;
      this.#freedSlabs.push(address >>> 16);
      return;
    }
    const freed = this.#freeAddressesBySize.get(unitsOf(length));
    if (freed === undefined) this.#freeAddressesBySize.set(unitsOf(length), [address]);
    else freed.push(address);
  }

  /** Position of the bytes, valid until `free`. */
  span(address: number, length: number): ByteSpan {
    const from = 4 * (address & 0xffff);
    return { bytes: this.#slabs[address >>> 16] ?? noBytes, from, to: from + length };
  }

  /** Beyond the end of a key, the result has no meaning. */
  byteAt(address: number, offset: number): number {
    const slab = this.#slabs[address >>> 16] ?? noBytes;
    return slab[Math.min(4 * (address & 0xffff) + offset, slab.length - 1)] ?? 0;
  }

  /**
   * Compares stored bytes with a key: negative, 0 or positive.
   *
   * @param known length of a prefix that both are known to share.
   */
  compare(address: number, length: number, { bytes, from, to }: ByteSpan, known: number): number {
    const slab = this.#slabs[address >>> 16] ?? noBytes;
    const start = 4 * (address & 0xffff);
    const extraBytes = length - (to - from);
    const end = Math.min(length, to - from);
    let i = known;
    while (i < end && slab[start + i] === bytes[from + i]) i++;
    this.commonPrefixLength = i;
    return i < end ? (slab[start + i] ?? 0) - (bytes[from + i] ?? 0) : extraBytes;
  }

  #place(length: number): number {
    const units = unitsOf(length);
    const freed =
      this.#freeAddressesBySize.size === 0
        ? undefined
        : this.#freeAddressesBySize.get(units)?.pop();
    if (freed !== undefined) return freed;
    const open = this.#slabs[this.#currentSlabIndex];
    if (open === undefined || 4 * (this.#freeOffset + units) > open.length)
      this.#openNext(4 * units);
    const address = (this.#currentSlabIndex << 16) | this.#freeOffset;
    this.#freeOffset += units;
    return address;
  }

  #openNext(bytesMin: number): void {
    while (this.#nextSlabBytes < bytesMin) this.#nextSlabBytes *= 2;
    this.#currentSlabIndex = this.#addSlab(this.#nextSlabBytes) >>> 16;
    this.#freeOffset = 0;
    this.#nextSlabBytes = Math.min(2 * this.#nextSlabBytes, slabBytesMax);
  }

  #addSlab(bytes: number): number {
    const number = this.#freedSlabs.pop() ?? this.#slabs.length;
    assert(number < slabsMax, "the keys fit into memory");
    this.#slabs[number] = new Uint8Array(bytes);
    return number << 16;
  }
}

const unitsOf = (length: number): number => (length + 3) >>> 2;
