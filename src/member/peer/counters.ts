// The header of a frame: one flat msgpack array of counters. It is parsed by hand, in one pass and
// without building an array, so that no claim of the bytes is trusted: no maps, extensions, nesting
// or records, and no length beyond the bytes at hand. "msgpackr" itself would load native code for
// strings, and there are none here.
import { Packr, RESET_BUFFER_MODE, REUSE_BUFFER_MODE } from "msgpackr/pack";
import { type ByteSpan, emptyBytes } from "../../base/bytes.ts";

/** Most bytes of one counter. */
export const counterBytesMax = 9;
/** Most bytes of the array's own header. */
export const arrayHeadBytesMax = 5;

const packr = new Packr({ useRecords: false });
/** One buffer for all headers; packing creates no view of it. */
const packMode = REUSE_BUFFER_MODE | RESET_BUFFER_MODE;

/**
 * @param counters non-negative safe integers.
 * @returns a part of msgpackr's buffer: copy it before the next call.
 */
export function packCounters(counters: readonly number[]): ByteSpan {
  const bytes = packr.pack(counters, packMode) as Buffer & {
    readonly start: number;
    readonly end: number;
  };
  return { bytes, from: bytes.start, to: bytes.end };
}

/** A frame that no member sends. */
export class FrameFault extends Error {
  override readonly name = "FrameFault";
}

/** Reads the counters in [from, to) one by one; each is a non-negative safe integer. */
export class CounterReader {
  /** Counters not yet read. */
  countersLeft = 0;
  protected bytes: Uint8Array = emptyBytes;
  #to = 0;
  #offset = 0;

  /** @throws {FrameFault} unless an array of at most `countMax` counters begins at `from`. */
  startHeader(bytes: Uint8Array, from: number, to: number, countMax: number): void {
    this.bytes = bytes;
    this.#to = to;
    this.#offset = from + 1;
    const tag = from < to ? (bytes[from] ?? 0) : 0;
    if (tag >= 0x90 && tag <= 0x9f) this.countersLeft = tag & 0x0f;
    else if (tag === 0xdc || tag === 0xdd) this.countersLeft = this.#number(tag === 0xdc ? 2 : 4);
    else throw new FrameFault("the header is not an array");
    if (this.countersLeft > countMax) throw new FrameFault("the header claims too many numbers");
  }

  /** @throws {FrameFault} for a value that is no counter, or after the last one. */
  counter(): number {
    if (this.countersLeft === 0) throw new FrameFault("a message is truncated");
    this.countersLeft--;
    const tag = this.#offset < this.#to ? this.bytes[this.#offset++] : undefined;
    if (tag === undefined) throw new FrameFault(cutOff);
    if (tag <= 0x7f) return tag;
    if (tag >= 0xcc && tag <= 0xce) return this.#number(1 << (tag - 0xcc));
    if (tag !== 0xcb)
      throw new FrameFault(`the header holds a value of type 0x${tag.toString(16)}`);
    // msgpackr writes numbers as doubles from 2^32 on, and never below.
    const value = this.#number(8);
    if (Number.isSafeInteger(value) && value >= 0x1_0000_0000) return value;
    throw new FrameFault("the header holds a number that is not a counter");
  }

  /** @throws {FrameFault} if bytes follow the array. */
  endHeader(): void {
    if (this.#offset !== this.#to) throw new FrameFault("the header has bytes after its end");
  }

  /** An integer of 1, 2 or 4 bytes, most significant first, or a double of 8. */
  #number(lengthBytes: number): number {
    const { bytes } = this;
    const at = this.#offset;
    this.#offset += lengthBytes;
    if (this.#offset > this.#to) throw new FrameFault(cutOff);
    if (lengthBytes === 8)
      return new DataView(bytes.buffer, bytes.byteOffset + at, 8).getFloat64(0);
    let value = 0;
    for (let i = at; i < this.#offset; i++) value = value * 256 + (bytes[i] ?? 0);
    return value;
  }
}

const cutOff = "the header is truncated";
