// The memory of consecutive rows.
//
// Recent rows live long enough that only a full garbage collection would free their memory. With values of
// 10 kB, those collections take a quarter of a member's CPU time. A slab is therefore freed as soon as its
// last row is evicted, unless a reader may still hold a view of it.
import { freeBuffer } from "../../../base/bytes.ts";

export class Slab {
  /** For writing and for immediate reads. Create views only with `view` and `borrow`. */
  readonly bytes: Buffer;
  /** Asking `bytes` for it calls the runtime. */
  readonly #memory: ArrayBufferLike;
  /** The end of the last row; unknown while rows can be added. */
  #end = -1;
  #hasViews = false;

  constructor(lengthBytes: number) {
    this.bytes = Buffer.allocUnsafeSlow(lengthBytes);
    this.#memory = this.bytes.buffer;
  }

  /** Bytes that stay valid. The slab is then left to the garbage collector. */
  view(from: number, length: number): Uint8Array {
    this.#hasViews = true;
    return this.borrow(from, length);
  }

  /** Bytes that are valid until their row is evicted. */
  borrow(from: number, length: number): Uint8Array {
    return new Uint8Array(this.#memory, from, length);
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
