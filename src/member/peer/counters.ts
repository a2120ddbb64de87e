// The header of a frame: one flat msgpack array of counters. It is parsed by hand, in one pass,
// so that no claim of the bytes is trusted: no maps, extensions, nesting
// or records, and no length beyond the bytes at hand.
import type { ByteSpan } from "../../base/bytes.ts";

/** Most bytes of one counter. */
export const counterBytesMax = 9;
/** Most bytes of the array's own header. */
export const arrayHeadBytesMax = 5;

/** One buffer for all headers. It grows to the largest one. */
let packed = Buffer.allocUnsafeSlow(256);

/**
 * @param counters non-negative safe integers.
 * @returns a part of a shared buffer: copy it before the next call.
 */
export function packCounters(counters: readonly number[]): ByteSpan {
  const count = counters.length;
  const bytesMax = arrayHeadBytesMax + counterBytesMax * count;
  if (packed.length < bytesMax) packed = Buffer.allocUnsafeSlow(2 * bytesMax);
  let to = 1;
  if (count < 0x10) packed[0] = 0x90 | count;
  else to = count < 0x1_0000 ? putNumber(0, 0xdc, count, 2) : putNumber(0, 0xdd, count, 4);
  for (let i = 0; i < count; i++) {
    const value = counters[i] ?? 0;
    if (value < 0x80) packed[to++] = value;
    else if (value < 0x1_0000_0000) {
      const size = value < 0x100 ? 0 : value < 0x1_0000 ? 1 : 2;
      to = putNumber(to, 0xcc + size, value, 1 << size);
    } else {
      packed[to] = 0xcb;
      to = packed.writeDoubleBE(value, to + 1);
    }
  }
  return { bytes: packed, from: 0, to };
}

/** Writes a tag and an integer, most significant byte first. @returns the offset after them. */
function putNumber(at: number, tag: number, value: number, lengthBytes: number): number {
  packed[at] = tag;
  for (let i = 0; i < lengthBytes; i++) packed[at + lengthBytes - i] = value >>> (8 * i);
  return at + 1 + lengthBytes;
}

/** A frame that no member sends. */
export class FrameFault extends Error {
  override readonly name = "FrameFault";
}

export function rejectFrame(reason: string): never {
  throw new FrameFault(reason);
}

/** msgpack's types. Shorter arrays and smaller integers are part of their tag. */
const Tag = { float64: 0xcb, uint8: 0xcc, uint32: 0xce, array16: 0xdc, array32: 0xdd } as const;
const cutOff = "the header is truncated";

/**
 * @returns the counters in [from, to); each is a non-negative safe integer.
 * @throws {FrameFault} unless these bytes are exactly one array of at most `countMax` counters.
 */
export function unpackCounters({ bytes, from, to }: ByteSpan, countMax: number): number[] {
  const head = from < to ? (bytes[from] ?? 0) : 0;
  const countBytes = head >> 4 === 0x9 ? 0 : countBytesOf(head);
  let at = from + 1 + countBytes;
  if (at > to) rejectFrame(cutOff);
  const count = countBytes === 0 ? head & 0x0f : numberAt(bytes, from + 1, countBytes);
  if (count > countMax) rejectFrame("the header claims too many numbers");
  const counters: number[] = [];
  while (counters.length < count) {
    if (at >= to) rejectFrame(cutOff);
    const tag = bytes[at++] ?? 0;
    const valueBytes = tag <= 0x7f ? 0 : valueBytesOf(tag);
    if (at + valueBytes > to) rejectFrame(cutOff);
    counters.push(valueBytes === 0 ? tag : numberAt(bytes, at, valueBytes));
    at += valueBytes;
  }
  if (at !== to) rejectFrame("the header has bytes after its end");
  return counters;
}

function countBytesOf(tag: number): number {
  if (tag === Tag.array16) return 2;
  return tag === Tag.array32 ? 4 : rejectFrame("the header is not an array");
}

function valueBytesOf(tag: number): number {
  if (tag >= Tag.uint8 && tag <= Tag.uint32) return 1 << (tag - Tag.uint8);
  if (tag === Tag.float64) return 8;
  return rejectFrame(`the header holds a value of type 0x${tag.toString(16)}`);
}

/** An integer of 1, 2 or 4 bytes, most significant first, or a double of 8. */
function numberAt(bytes: Uint8Array, at: number, lengthBytes: number): number {
  if (lengthBytes === 1) return bytes[at] ?? 0;
  if (lengthBytes === 2) return uint16At(bytes, at);
  return lengthBytes === 4 ? uint32At(bytes, at) : doubleAt(bytes, at);
}

const uint16At = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);

const uint32At = (bytes: Uint8Array, at: number): number =>
  uint16At(bytes, at) * 0x1_0000 + uint16At(bytes, at + 2);

/** Members write numbers as doubles from 2^32 on, and never below. */
function doubleAt(bytes: Uint8Array, at: number): number {
  const value = new DataView(bytes.buffer, bytes.byteOffset + at, 8).getFloat64(0);
  if (Number.isSafeInteger(value) && value >= 0x1_0000_0000) return value;
  throw new FrameFault("the header holds a number that is not a counter");
}
