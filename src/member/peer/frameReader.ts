// Reads the parts of one frame after another, in order and never beyond a frame's end.
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { CounterReader, FrameFault } from "./counters.ts";

/** A message keeps at most this many times its own payload in memory. */
const pinRatioMax = 4;

export class FrameReader extends CounterReader {
  /** Position in the payload. */
  #offset = 0;
  #entriesLeft = 0;
  /** The unread part of the present message's payload. */
  #part: Uint8Array = emptyBytes;
  #partOffset = 0;
  #partEnd = 0;

  /** Call it after `startHeader`. */
  startPayload(offset: number, entriesMax: number): void {
    this.#offset = offset;
    this.#entriesLeft = entriesMax;
  }

  /** @throws {FrameFault} if anything is left. */
  end(): void {
    this.endHeader();
    if (this.#offset < this.bytes.length) throw new FrameFault("the frame has bytes after its end");
    this.bytes = this.#part = emptyBytes;
  }

  flag(): boolean {
    const value = this.counter();
    if (value > 1) throw new FrameFault("a flag is neither 0 nor 1");
    return value === 1;
  }

  /** The number of entries, proposals or ids that follow. */
  count(): number {
    const value = this.counter();
    if (value > this.#entriesLeft) throw new FrameFault("the frame holds too many entries");
    this.#entriesLeft -= value;
    return value;
  }

  /**
   * Assigns the next bytes of the payload to one message. Views keep the whole frame in memory, so
   * a message that is a small part of its frame gets a copy.
   */
  startPart(lengthBytes: number): void {
    const from = this.#offset;
    if (lengthBytes > this.bytes.length - from) throw new FrameFault("the payload is truncated");
    this.#offset += lengthBytes;
    const isShared = lengthBytes === 0 || lengthBytes * pinRatioMax >= this.bytes.length;
    this.#part = isShared ? this.bytes : copyBytes(this.bytes.subarray(from, this.#offset));
    this.#partOffset = isShared ? from : 0;
    this.#partEnd = this.#partOffset + lengthBytes;
  }

  /** The next bytes of the message's part. */
  piece(lengthBytes: number): Uint8Array {
    const from = this.#partOffset;
    if (lengthBytes > this.#partEnd - from) throw new FrameFault("the payload is truncated");
    this.#partOffset += lengthBytes;
    if (lengthBytes === 0) return emptyBytes;
    return new Uint8Array(this.#part.buffer, this.#part.byteOffset + from, lengthBytes);
  }

  /** @throws {FrameFault} unless the pieces have filled the part exactly. */
  endPart(): void {
    if (this.#partOffset !== this.#partEnd) throw new FrameFault("lengths and payload differ");
  }
}
