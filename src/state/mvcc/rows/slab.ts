// The memory of consecutive rows.
//
// Recent rows live long enough that only a full garbage collection would free their memory. With values of
// 10 kB, those collections take a quarter of a member's CPU time. A slab is therefore freed as soon as its
// last row is evicted, unless a reader may still hold a view of it.
import { freeBuffer } from "../../../base/bytes.ts";
import type { RowMemory } from "../../../storage/packedRow.ts";

export class Slab implements RowMemory {
  /** The bytes of a row are valid until it is evicted. Readers must use `view`. */
  readonly bytes: Buffer;
  readonly buffer: ArrayBufferLike;
  /** The end of the last row; unknown while rows can be added. */
  #end = -1;
  #hasViews = false;

  constructor(lengthBytes: number) {
    this.bytes = Buffer.allocUnsafeSlow(lengthBytes);
    this.buffer = this.bytes.buffer;
  }

  /** Bytes that stay valid. The slab is then left to the garbage collector. */
  view(from: number, length: number): Uint8Array {
    this.#hasViews = true;
    return new Uint8Array(this.buffer, from, length);
  }

  /** No row will be added after this offset. */
  close(end: number): void {
    this.#end = end;
  }

  /** The rows up to this offset are no longer needed. */
  evictUpTo(offset: number): void {
    if (offset === this.#end && !this.#hasViews) freeBuffer(this.bytes);
  }
}

export const noSlab = new Slab(0);
