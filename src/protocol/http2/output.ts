// Collects the output of one connection in a few large chunks.

import type { Duplex } from "node:stream";
import { writeDirectly } from "../../net/directIo.ts";
import type { ErrorCode } from "./frames.ts";
import { FrameType, frameHeaderBytes, framePayloadBytesMax } from "./frames.ts";

/** Two frames of the largest size. */
export const chunkBytes = 2 * (frameHeaderBytes + framePayloadBytesMax);
const spareChunksMax = 256;

/** Chunks shared by the connections of a server. A returned chunk must no longer be in use. */
export class ChunkPool {
  readonly #spareChunks: Buffer[] = [];

  take(): Buffer {
    return this.#spareChunks.pop() ?? Buffer.allocUnsafeSlow(chunkBytes);
  }

  /** @param part a chunk of this pool, or a view from its start. */
  release(part: Buffer): void {
    if (this.#spareChunks.length >= spareChunksMax) return;
    this.#spareChunks.push(
      part.length === chunkBytes ? part : Buffer.from(part.buffer, 0, chunkBytes),
    );
  }
}

const noChunk = Buffer.alloc(0);

export class Output {
  readonly pool: ChunkPool;
  readonly #fullChunks: Buffer[] = [];
  #at = 0;
  /** Bytes written and not yet taken. */
  bytes = 0;
  /** The chunk in which `reserve` and `begin` reserve space; each call may replace it. */
  chunk: Buffer = noChunk;

  constructor(pool: ChunkPool) {
    this.pool = pool;
  }

  /**
   * Reserves `length` contiguous bytes, at most a frame with its header.
   * @returns their offset in `chunk`; fill them before the next call.
   */
  reserve(length: number): number {
    if (this.#at + length > this.chunk.length) this.#startChunk();
    const at = this.#at;
    this.#at = at + length;
    this.bytes += length;
    return at;
  }

  /**
   * Writes a frame header.
   * @returns the offset of the payload in `chunk`, which the caller fills.
   */
  begin(type: number, flags: number, streamId: number, length: number): number {
    const at = this.reserve(frameHeaderBytes + length);
    return writeFrameHeader(this.chunk, at, type, flags, streamId, length);
  }

  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const at = this.begin(type, flags, streamId, payload.length);
    this.chunk.set(payload, at);
  }

  rstStream(streamId: number, code: ErrorCode): void {
    const at = this.begin(FrameType.rstStream, 0, streamId, 4);
    this.chunk.writeUInt32BE(code, at);
  }

  settings(settings: readonly (readonly [id: number, value: number])[]): void {
    let at = this.begin(FrameType.settings, 0, 0, 6 * settings.length);
    for (const [id, value] of settings) {
      this.chunk.writeUInt16BE(id, at);
      this.chunk.writeUInt32BE(value, at + 2);
      at += 6;
    }
  }

  windowUpdate(streamId: number, increment: number): void {
    const at = this.begin(FrameType.windowUpdate, 0, streamId, 4);
    this.chunk.writeUInt32BE(increment, at);
  }

  /** `debug` is truncated if it exceeds a frame. */
  goaway(lastStreamId: number, code: ErrorCode, debug: string): void {
    const text = Buffer.from(debug).subarray(0, framePayloadBytesMax - 8);
    const at = this.begin(FrameType.goaway, 0, 0, 8 + text.length);
    this.chunk.writeUInt32BE(lastStreamId, at);
    this.chunk.writeUInt32BE(code, at + 4);
    this.chunk.set(text, at + 8);
  }

  /** Removes what the kernel accepts at once, if the output is a single chunk. */
  writeDirectly(socket: Duplex): void {
    if (this.#at === 0 || this.#fullChunks.length > 0) return;

    const written = writeDirectly(socket, this.chunk, this.#at);
    if (written > 0 && written < this.#at) this.chunk.copyWithin(0, written, this.#at);
    this.#at -= written;
    this.bytes -= written;
    if (this.#at > 0) return;

    this.pool.release(this.chunk);
    this.chunk = noChunk;
  }

  /** Returns everything written, in order; the chunks belong to the caller. */
  take(): Buffer[] {
    if (this.#at > 0) this.#fullChunks.push(this.chunk.subarray(0, this.#at));
    this.bytes = 0;
    this.#at = 0;
    this.chunk = noChunk;
    return this.#fullChunks.splice(0);
  }

  /** Like `take`, for a receiver that keeps the bytes. A few bytes do not cost it a whole chunk. */
  takeOwned(): Buffer[] {
    const isShort = this.bytes <= chunkBytes / 4;
    const chunks = this.take();
    if (!isShort) return chunks;

    const copies = chunks.map((chunk) => Buffer.from(chunk));
    this.giveBack(chunks);
    return copies;
  }

  /** Returns chunks from `take` to the pool; their bytes must no longer be needed. */
  giveBack(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.pool.release(chunk);
  }

  #startChunk(): void {
    if (this.#at > 0) this.#fullChunks.push(this.chunk.subarray(0, this.#at));
    this.#at = 0;
    this.chunk = this.pool.take();
  }
}

/** @returns the offset after the header. */
export function writeFrameHeader(
  chunk: Buffer,
  at: number,
  type: number,
  flags: number,
  streamId: number,
  length: number,
): number {
  chunk[at] = length >>> 16;
  chunk[at + 1] = length >>> 8;
  chunk[at + 2] = length;
  chunk[at + 3] = type;
  chunk[at + 4] = flags;
  chunk[at + 5] = streamId >>> 24;
  chunk[at + 6] = streamId >>> 16;
  chunk[at + 7] = streamId >>> 8;
  chunk[at + 8] = streamId;
  return at + frameHeaderBytes;
}
