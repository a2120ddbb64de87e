// The header of a Raft frame: one flat msgpack array of counters, which msgpackr encodes and
// decodes. msgpackr's main module is not imported, because it loads native code for strings.
//
// Counters are integers from 0 to 2^53 - 1 in their shortest form, and float 64 from 2^32 on.

import { Packr, RESET_BUFFER_MODE, REUSE_BUFFER_MODE } from "msgpackr/pack";
import type { ByteSpan } from "../../base/bytes.ts";

/** The maximum size of one counter. */
export const counterBytesMax = 9;
/** The maximum size of the array's own header. */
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
const truncatedReason = "the header is truncated";

/**
 * This buffer is reused: msgpackr creates a DataView for each new source, which costs more than
 * decoding a short header.
 */
const shortHeader = new Uint8Array(256);

/**
 * @returns the counters in [from, to); each is a non-negative safe integer.
 * @throws {FrameFault} unless these bytes are exactly one array of at most `countMax` counters.
 */
export function unpackCounters(header: ByteSpan, countMax: number): number[] {
  checkShape(header, countMax);

  const { bytes, from, to } = header;
  const source = to - from <= shortHeader.length ? shortHeader : new Uint8Array(to - from);
  for (let at = from; at < to; at++) source[at - from] = bytes[at] ?? 0;

  const counters: number[] = packr.unpack(source, to - from);
  for (const counter of counters) {
    if (!isCounter(counter)) rejectFrame("the header holds a number that is not a counter");
  }
  return counters;
}

/**
 * Admits only one complete array of numbers. msgpackr has no option to refuse nesting, extensions
 * or records, with which 40 kB of input can take hundreds of megabytes.
 */
function checkShape({ bytes, from, to }: ByteSpan, countMax: number): void {
  const head = from < to ? (bytes[from] ?? 0) : 0;
  let at = from + measureArrayHead(head);
  if (at > to) rejectFrame(truncatedReason);

  let count = at === from + 1 ? head & 0x0f : 0;
  for (let i = from + 1; i < at; i++) count = 256 * count + (bytes[i] ?? 0);
  if (count > countMax) rejectFrame("the header claims too many numbers");

  for (; count > 0 && at < to; count--) at += measureNumber(bytes[at] ?? 0);
  if (count > 0 || at > to) rejectFrame(truncatedReason);
  if (at < to) rejectFrame("the header has bytes after its end");
}

function measureArrayHead(tag: number): number {
  if (tag >> 4 === 0x9) return 1;
  if (tag === Tag.array16) return 3;
  return tag === Tag.array32 ? 5 : rejectFrame("the header is not an array");
}

function measureNumber(tag: number): number {
  if (tag <= 0x7f) return 1;
  if (tag >= Tag.uint8 && tag <= Tag.uint32) return 1 + (1 << (tag - Tag.uint8));
  if (tag === Tag.float64) return 9;
  return rejectFrame(`the header holds a value of type 0x${tag.toString(16)}`);
}

const isCounter = (value: number): boolean =>
  Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0);
