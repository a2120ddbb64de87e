// Reads the parts of one frame in order and never beyond its end.
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { type CounterRange, CounterReader, FrameFault } from "./counters.ts";

/** A message keeps at most this many times its own payload in memory. */
const pinRatioMax = 4;

export class FrameReader extends CounterReader {
  /** Position in the payload. */
  #offset: number;
  #entriesLeft: number;

  /** @param header the payload follows it. */
  constructor(frame: Uint8Array, header: CounterRange, entriesMax: number) {
    super(frame, header);
    this.#offset = header.to;
    this.#entriesLeft = entriesMax;
  }

  /** @throws {FrameFault} if anything is left. */
  override end(): void {
    super.end();
    if (this.#offset < this.bytes.length) throw new FrameFault("the frame has bytes after its end");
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
    const from = this.#offset;
    if (lengthBytes > this.bytes.length - from) throw new FrameFault("the payload is truncated");
    this.#offset += lengthBytes;
    if (lengthBytes * pinRatioMax >= this.bytes.length) {
      return new PayloadParts(this.bytes, from, this.#offset);
    }
    const copy = copyBytes(this.bytes.subarray(from, this.#offset));
    return new PayloadParts(copy, 0, lengthBytes);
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
