// Reads the parts of one frame in order and never beyond its end.
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { type CounterReader, FrameFault } from "./counters.ts";

/** A message keeps at most this many times its own payload in memory. */
const pinRatioMax = 4;

export class FrameReader {
  readonly #counters: CounterReader;
  readonly #frame: Uint8Array;
  #offset: number;
  #entriesLeft: number;

  /** @param header the counters, the offset of the payload, and the most entries of the frame. */
  constructor(
    frame: Uint8Array,
    header: { counters: CounterReader; payloadOffset: number; entriesMax: number },
  ) {
    this.#frame = frame;
    this.#counters = header.counters;
    this.#offset = header.payloadOffset;
    this.#entriesLeft = header.entriesMax;
  }

  get hasCounters(): boolean {
    return this.#counters.left > 0;
  }

  /** @throws {FrameFault} if anything is left. */
  end(): void {
    this.#counters.end();
    if (this.#payloadLeftBytes > 0) throw new FrameFault("the frame has bytes after its end");
  }

  /** @throws {FrameFault} if none is left. */
  counter(): number {
    return this.#counters.next();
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
   * The next bytes of the payload, for one message. Views keep the whole frame in memory, so a
   * message that is a small part of its frame gets a copy.
   */
  payload(lengthBytes: number): PayloadParts {
    if (lengthBytes > this.#payloadLeftBytes) throw new FrameFault("the payload is truncated");
    const from = this.#offset;
    this.#offset += lengthBytes;
    if (lengthBytes * pinRatioMax >= this.#frame.length) {
      return new PayloadParts(this.#frame, from, this.#offset);
    }
    const copy = copyBytes(this.#frame.subarray(from, this.#offset));
    return new PayloadParts(copy, 0, lengthBytes);
  }

  get #payloadLeftBytes(): number {
    return this.#frame.length - this.#offset;
  }
}

/** Consecutive pieces of one message's payload; together they must fill it exactly. */
export class PayloadParts {
  readonly #bytes: Uint8Array;
  #offset: number;
  readonly #end: number;

  constructor(bytes: Uint8Array, from: number, to: number) {
    this.#bytes = bytes;
    this.#offset = from;
    this.#end = to;
  }

  next(lengthBytes: number): Uint8Array {
    const from = this.#offset;
    if (lengthBytes > this.#end - from) throw new FrameFault("the payload is truncated");
    this.#offset += lengthBytes;
    if (lengthBytes === 0) return emptyBytes;
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + from, lengthBytes);
  }

  end(): void {
    if (this.#offset !== this.#end) throw new FrameFault("lengths and payload differ");
  }
}
