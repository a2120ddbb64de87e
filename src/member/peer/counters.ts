// The header of a frame: one flat msgpack array of counters. It is parsed by hand, in one pass,
// to reject maps, extensions, nesting, records and lengths beyond the end of the header. Only the
// packer of msgpackr is imported, because its main module loads native code for strings.
//
// Counters are integers from 0 to 2^53 - 1 in their shortest form, and float 64 from 2^32 on.

import { Packr, RESET_BUFFER_MODE, REUSE_BUFFER_MODE } from "msgpackr/pack";
import type { ByteSpan } from "../../base/bytes.ts";
import { uint32BeAt } from "../../base/integers.ts";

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
  return lengthBytes === 4 ? uint32BeAt(bytes, at) : doubleAt(bytes, at);
}

const uint16At = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);

/** msgpackr writes numbers as doubles from 2^32 on, and never below. */
function doubleAt(bytes: Uint8Array, at: number): number {
  const value = new DataView(bytes.buffer, bytes.byteOffset + at, 8).getFloat64(0);
  if (Number.isSafeInteger(value) && value >= 0x1_0000_0000) return value;
  return rejectFrame("the header holds a number that is not a counter");
}
