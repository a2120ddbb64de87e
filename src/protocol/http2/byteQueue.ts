// A queue of bytes, which are added with or without a copy. Small pieces share a segment.
import { asBuffer } from "../../base/bytes.ts";
import { type ChunkPool, chunkBytes } from "./output.ts";

const segmentBytesMin = 256;
const segmentBytesDefault = 4096;

interface Segment {
  readonly bytes: Buffer;
  from: number;
  to: number;
  /** Whether `bytes` is a chunk of the pool. */
  readonly isPooled?: true;
}

const emptySegment: Segment = { bytes: Buffer.alloc(0), from: 0, to: 0 };

export class ByteQueue {
  #segments: Segment[] = [];
  #firstIndex = 0;
  #length = 0;
  readonly #pool: ChunkPool;

  constructor(pool: ChunkPool) {
    this.#pool = pool;
  }

  /** Bytes in the queue. */
  get length(): number {
    return this.#length;
  }

  /** Copies the bytes. Long ones go into chunks, which need no garbage collection afterwards. */
  push(bytes: Uint8Array): void {
    let at = 0;
    for (; at + chunkBytes <= bytes.length; at += chunkBytes) {
      const chunk = this.#pool.take();
      chunk.set(bytes.subarray(at, at + chunkBytes));
      this.#segments.push({ bytes: chunk, from: 0, to: chunkBytes, isPooled: true });
    }

    this.#length += at;
    if (at < bytes.length) this.#pushShort(at === 0 ? bytes : bytes.subarray(at));
  }

  #pushShort(bytes: Uint8Array): void {
    const last = this.#segments.at(-1);
    const freeBytes = last === undefined ? 0 : last.bytes.length - last.to;
    if (last !== undefined && bytes.length <= freeBytes) {
      last.bytes.set(bytes, last.to);
      last.to += bytes.length;
    } else {
      // Segments grow with the queue: thousands of streams may hold one short message each.
      // For the same reason, a segment does not keep Node's pool of buffers alive.
      const segmentBytes = Math.min(segmentBytesDefault, segmentBytesMin + 2 * this.#length);
      const buffer = Buffer.allocUnsafeSlow(Math.max(segmentBytes, bytes.length));
      buffer.set(bytes, 0);
      this.#segments.push({ bytes: buffer, from: 0, to: bytes.length });
    }

    this.#length += bytes.length;
  }

  /** Adds bytes without a copy: they must not change any more. */
  pushOwned(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#segments.push({ bytes: asBuffer(bytes), from: 0, to: bytes.length });
    this.#length += bytes.length;
  }

  /** Moves `count` bytes, at most `length`, into `target` from `at` on. */
  moveTo(target: Buffer, at: number, count: number): void {
    let moved = 0;
    while (moved < count) {
      const segment = this.#segments[this.#firstIndex];
      if (segment === undefined) break;

      const partBytes = Math.min(count - moved, segment.to - segment.from);
      segment.bytes.copy(target, at + moved, segment.from, segment.from + partBytes);
      segment.from += partBytes;
      moved += partBytes;
      // Release a sent segment at once: it may be large.
      if (segment.from === segment.to) {
        if (segment.isPooled) this.#pool.release(segment.bytes);
        this.#segments[this.#firstIndex] = emptySegment;
        this.#firstIndex++;
      }
    }

    this.#length -= moved;
    this.#trim();
  }

  clear(): void {
    this.#segments = [];
    this.#firstIndex = 0;
    this.#length = 0;
  }

  #trim(): void {
    if (this.#length === 0) {
      this.clear();
    } else if (this.#firstIndex >= 32) {
      this.#segments = this.#segments.slice(this.#firstIndex);
      this.#firstIndex = 0;
    }
  }
}
