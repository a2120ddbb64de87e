// Protobuf writer that fills its buffer from the end. When the tag of a nested message is written,
// the message is complete and its length known, so nothing is measured beforehand or moved.
//
//   buffer   |  free  | tag length { tag value  tag value } |
//                     ^ #offset, moves to the left
//
// Callers write the fields of a message from the last to the first. As in proto3, zero values are
// left out; the `…Present` methods keep them.
import { allocateBytes, utf8Bytes } from "../../base/bytes.ts";
import { errResponseTooLarge } from "../../base/errors.ts";
import { viewOf } from "./reader.ts";

const two32 = 0x1_0000_0000;
/** gRPC's default send limit. */
export const sendBytesMax = 0x7fff_ffff;
const capacityMin = 4096;
/** Larger buffers are released after their message, so a huge response does not keep memory. */
const keptBytesMax = 1_048_576;
// Up to this length, a loop is faster than a call into the engine.
const loopBytesMax = 24;

export class Writer {
  readonly #messageBytesMax: number;
  #buffer: Uint8Array = allocateBytes(capacityMin);
  #offset = capacityMin;

  /** A write that would exceed the limit throws `errResponseTooLarge`. */
  constructor(messageBytesMax: number = sendBytesMax) {
    this.#messageBytesMax = messageBytesMax;
  }

  /**
   * Returns the message written since the last `finish`.
   *
   * @returns a view that the next write overwrites.
   */
  finish(): Uint8Array {
    const message = viewOf(this.#buffer, this.#offset, this.mark());
    this.#reset();
    return message;
  }

  /** Returns the message so far, which may be continued. */
  view(): Uint8Array {
    return viewOf(this.#buffer, this.#offset, this.mark());
  }

  /** Removes everything written since `mark`, so that the same end can get another beginning. */
  rewind(mark: number): void {
    this.#offset = this.#buffer.length - mark;
  }

  /** Position of the end of a nested message that starts now; for `message`. */
  mark(): number {
    return this.#buffer.length - this.#offset;
  }

  /** Completes the nested message whose fields were written since `mark`, even if it is empty. */
  message(tag: number, mark: number): void {
    this.#varint(this.mark() - mark);
    this.#tag(tag);
  }

  /** Writes tag and length of a field whose bytes follow this message. */
  lengthOf(tag: number, length: number): void {
    this.#varint(length);
    this.#tag(tag);
  }

  bytes(tag: number, value: Uint8Array): void {
    if (value.length > 0) this.bytesPresent(tag, value);
  }

  bytesPresent(tag: number, value: Uint8Array): void {
    this.raw(value);
    this.#varint(value.length);
    this.#tag(tag);
  }

  string(tag: number, value: string): void {
    if (value !== "") this.bytesPresent(tag, utf8Bytes(value));
  }

  stringPresent(tag: number, value: string): void {
    this.bytesPresent(tag, utf8Bytes(value));
  }

  bool(tag: number, value: boolean): void {
    if (!value) return;
    this.#reserve(1);
    this.#buffer[this.#offset] = 1;
    this.#tag(tag);
  }

  /** @param value any safe integer; negative ones take ten bytes. */
  integer(tag: number, value: number): void {
    if (value === 0) return;
    this.#varint(value);
    this.#tag(tag);
  }

  integerPresent(tag: number, value: number): void {
    this.#varint(value);
    this.#tag(tag);
  }

  /** @param value a signed or unsigned 64-bit number. */
  id(tag: number, value: bigint): void {
    if (value !== 0n) this.idPresent(tag, value);
  }

  idPresent(tag: number, value: bigint): void {
    if (value >= 0n && value <= Number.MAX_SAFE_INTEGER) {
      this.#varint(Number(value));
    } else {
      this.#varint64(Number(BigInt.asUintN(32, value)), Number(BigInt.asUintN(32, value >> 32n)));
    }
    this.#tag(tag);
  }

  /** Copies fields that are already encoded. */
  raw(encoded: Uint8Array): void {
    const length = encoded.length;
    this.#reserve(length);

    const buffer = this.#buffer;
    if (length > loopBytesMax) {
      buffer.set(encoded, this.#offset);
      return;
    }
    for (let i = 0, at = this.#offset; i < length; i++, at++) buffer[at] = encoded[i] ?? 0;
  }

  #tag(tag: number): void {
    if (tag >= 0x80) {
      this.#varint(tag);
      return;
    }
    this.#reserve(1);
    this.#buffer[this.#offset] = tag;
  }

  #varint(value: number): void {
    if (value >= 0 && value < 0x80) {
      this.#reserve(1);
      this.#buffer[this.#offset] = value;
      return;
    }
    // For every safe integer, `>>> 0` returns the low half in two's complement.
    this.#varint64(value >>> 0, Math.floor(value / two32) >>> 0);
  }

  #varint64(lowHalf: number, highHalf: number): void {
    let low = lowHalf;
    let high = highHalf;
    this.#reserve(varintBytes(low, high));

    const buffer = this.#buffer;
    let at = this.#offset;
    while (high !== 0 || low > 0x7f) {
      buffer[at++] = (low & 0x7f) | 0x80;
      low = ((low >>> 7) | (high << 25)) >>> 0;
      high >>>= 7;
    }
    buffer[at] = low;
  }

  /** Moves the offset left by `count` bytes. */
  #reserve(count: number): void {
    if (this.#offset < count) this.#grow(count);
    this.#offset -= count;
  }

  #grow(count: number): void {
    const used = this.mark();
    const needed = used + count;
    if (needed > this.#messageBytesMax) {
      this.#reset();
      throw errResponseTooLarge(needed, this.#messageBytesMax);
    }

    const capacity = Math.min(this.#buffer.length * 2, this.#messageBytesMax);
    // Tags and a header follow a large value; without space for them it would be copied again.
    const withHeadroom = Math.min(needed + capacityMin, this.#messageBytesMax);
    const larger = allocateBytes(Math.max(capacity, withHeadroom));

    larger.set(viewOf(this.#buffer, this.#offset, used), larger.length - used);
    this.#offset = larger.length - used;
    this.#buffer = larger;
  }

  #reset(): void {
    if (this.#buffer.length > keptBytesMax) this.#buffer = allocateBytes(capacityMin);
    this.#offset = this.#buffer.length;
  }
}

/** Length of a varint, 1 to 10 bytes. */
export function varintBytes(low: number, high: number): number {
  const bits = high === 0 ? 32 - Math.clz32(low | 1) : 64 - Math.clz32(high);
  return ((bits + 6) / 7) | 0;
}
