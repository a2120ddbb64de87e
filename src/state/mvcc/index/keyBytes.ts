// The bytes of all keys, one after the other in slabs, where the garbage collector need not visit
// them. A key is identified by its address; the caller stores its length.
//
//   address: | number of the slab | place in units of 4 bytes u16 |
//
// The unit before a key holds the number of its owner. When the key is freed, that unit holds its
// size instead, as a negative number. Freed space is never reused, because later keys may have
// other lengths. The remaining keys of a slab with much free space move to another slab, and the
// old one is released.

import { assert } from "../../../base/assert.ts";
import type { ByteSpan } from "../../../base/bytes.ts";

const unitsPerSlab = 65_536;
const slabsMax = 65_536;
const slabBytesMin = 4_096;
const slabBytesMax = 4 * unitsPerSlab;
/** A longer key gets its own slab, whose number is reused after the key is removed. */
const sharedBytesMax = slabBytesMax / 4;
/** A slab is emptied when this share of it is free. */
const freeShareMax = 1 / 8;
/** Up to this length, a loop copies a key faster than a call. */
const loopBytesMax = 128;
const noBytes = new Uint8Array(0);
const noUnits = new Int32Array(0);

export class KeyBytes {
  /** The size of all slabs, and of the keys in them. */
  allocatedBytes = 0;
  usedBytes = 0;
  /** Length of the common prefix found by the last `compare`. */
  commonPrefixLength = 0;

  readonly #slabs: Uint8Array[] = [];
  /** For each shared slab: the same memory as units, and the number of those that were freed. */
  readonly #units: Int32Array[] = [];
  readonly #freedUnitCounts: number[] = [];

  /** Number of the slab with free space, where that starts, and the size of the next slab. */
  #currentSlabIndex = -1;
  #freeOffset = 0;
  #nextSlabBytes = slabBytesMin;
  readonly #freedSlabs: number[] = [];
  readonly #sparseSlabs = new Set<number>();

  /**
   * Copies bytes [from, to).
   * @param owner a positive number for `emptyNext`.
   * @returns their address, 32 bits, signed.
   */
  add({ bytes, from, to }: ByteSpan, owner: number): number {
    const length = to - from;
    const address = length > sharedBytesMax ? this.#addSlab(length) : this.#place(length, owner);
    const slab = this.#slabs[address >>> 16] ?? noBytes;
    const at = 4 * (address & 0xffff);
    if (length > loopBytesMax) {
      slab.set(bytes.subarray(from, to), at);
    } else {
      for (let i = 0; i < length; i++) slab[at + i] = bytes[from + i] ?? 0;
    }

    this.usedBytes += storedKeyBytes(length);
    return address;
  }

  /** The memory is released by `emptyNext`. */
  free(address: number, length: number): void {
    const number = address >>> 16;
    this.usedBytes -= storedKeyBytes(length);
    if (length > sharedBytesMax) {
      this.#release(number);
      return;
    }

    const units = this.#units[number] ?? noUnits;
    const freedCount = (this.#freedUnitCounts[number] ?? 0) + countUnits(length);
    units[(address & 0xffff) - 1] = -countUnits(length);
    this.#freedUnitCounts[number] = freedCount;
    if (freedCount > freeShareMax * units.length) this.#sparseSlabs.add(number);
  }

  /**
   * Releases one slab with much free space.
   * @param move called for each remaining key. It must add the key again, and return its length.
   * @returns false if there was no such slab.
   */
  emptyNext(move: (owner: number, address: number) => number): boolean {
    const [number] = this.#sparseSlabs;
    if (number === undefined) return false;

    this.#sparseSlabs.delete(number);
    const units = this.#units[number] ?? noUnits;
    if (number === this.#currentSlabIndex) this.#currentSlabIndex = -1;

    const { usedBytes } = this;
    let at = 0;
    let owner = units[0] ?? 0;
    while (owner !== 0) {
      if (owner < 0) {
        // A freed key has its negated size in place of the owner.
        at -= owner;
      } else {
        const length = move(owner, (number << 16) | (at + 1));
        at += countUnits(length);
      }
      owner = units[at] ?? 0;
    }
    this.usedBytes = usedBytes;

    this.#release(number);
    return true;
  }

  /** Position of the bytes. They never change, even if the key moves or is freed. */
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

  #place(length: number, owner: number): number {
    const count = countUnits(length);
    let units =
      this.#currentSlabIndex < 0 ? noUnits : (this.#units[this.#currentSlabIndex] ?? noUnits);
    // An empty key also needs an address within the slab.
    if (this.#freeOffset + count >= units.length) units = this.#openNext(4 * (count + 1));

    units[this.#freeOffset] = owner;
    const address = (this.#currentSlabIndex << 16) | (this.#freeOffset + 1);
    this.#freeOffset += count;
    return address;
  }

  #openNext(bytesMin: number): Int32Array {
    while (this.#nextSlabBytes < bytesMin) this.#nextSlabBytes *= 2;
    this.#currentSlabIndex = this.#addSlab(this.#nextSlabBytes) >>> 16;
    this.#freeOffset = 0;
    this.#nextSlabBytes = Math.min(2 * this.#nextSlabBytes, slabBytesMax);
    const units = new Int32Array((this.#slabs[this.#currentSlabIndex] ?? noBytes).buffer);
    this.#units[this.#currentSlabIndex] = units;
    return units;
  }

  #release(number: number): void {
    this.allocatedBytes -= this.#slabs[number]?.length ?? 0;
    this.#slabs[number] = noBytes;
    this.#units[number] = noUnits;
    this.#freedSlabs.push(number);
  }

  #addSlab(bytes: number): number {
    const number = this.#freedSlabs.pop() ?? this.#slabs.length;
    assert(number < slabsMax, "the keys fit into memory");
    this.#slabs[number] = new Uint8Array(bytes);
    this.allocatedBytes += bytes;
    this.#units[number] = noUnits;
    this.#freedUnitCounts[number] = 0;
    return number << 16;
  }
}

/** The count includes the unit that holds the owner. */
const countUnits = (length: number): number => 1 + ((length + 3) >>> 2);

export const storedKeyBytes = (length: number): number => 4 * countUnits(length);
