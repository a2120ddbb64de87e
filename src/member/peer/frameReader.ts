// Reads the parts of a frame in order, and never beyond its end. Each function throws a FrameFault
// for bytes that no member sends.
import type { MemberId } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { rejectFrame } from "./counters.ts";

/** A message keeps at most this many times its own payload in memory. */
const pinRatioMax = 4;

export interface FrameReader {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly bytes: Uint8Array;
  readonly counters: readonly number[];
  nextCounter: number;
  /** Start of the unread payload in `bytes`. */
  offset: number;
  entriesLeft: number;
}

/** The unread bytes of one message's payload. */
export interface PayloadPart {
  readonly buffer: ArrayBufferLike;
  offset: number;
  readonly end: number;
}

/**
 * After one large counter, such as the ID of a read, V8 stores all headers as doubles. The
 * conversion keeps doubles out of every index, term and offset, where unoptimised code would
 * allocate a number for each use.
 */
export function readCounter(reader: FrameReader): number {
  const value = reader.counters[reader.nextCounter++] ?? rejectFrame("a message is truncated");
  return value < 2 ** 31 ? value | 0 : value;
}

export function readFlag(reader: FrameReader): boolean {
  const value = readCounter(reader);
  if (value > 1) rejectFrame("a flag is neither 0 nor 1");
  return value === 1;
}

/** The number of entries, proposals or ids that follow. */
export function readCount(reader: FrameReader): number {
  const value = readCounter(reader);
  if (value > reader.entriesLeft) rejectFrame("the frame holds too many entries");
  reader.entriesLeft -= value;
  return value;
}

/**
 * Assigns the next bytes of the payload to one message. Views keep the whole frame in memory, so
 * a message that is a small part of its frame gets a copy.
 */
export function readPart(reader: FrameReader, lengthBytes: number): PayloadPart {
  const { bytes, offset: from } = reader;
  if (lengthBytes > bytes.length - from) rejectFrame("the payload is truncated");
  reader.offset += lengthBytes;
  if (lengthBytes === 0) return { buffer: emptyBytes.buffer, offset: 0, end: 0 };

  const { buffer } = bytes;
  const offset = bytes.byteOffset + from;
  const end = offset + lengthBytes;
  if (lengthBytes * pinRatioMax >= bytes.length) return { buffer, offset, end };
  return { buffer: buffer.slice(offset, end), offset: 0, end: lengthBytes };
}

export function readPiece(part: PayloadPart, lengthBytes: number): Uint8Array {
  const { buffer, offset, end } = part;
  if (lengthBytes > end - offset) rejectFrame("the payload is truncated");
  part.offset += lengthBytes;
  return lengthBytes === 0 ? emptyBytes : new Uint8Array(buffer, offset, lengthBytes);
}

/** The pieces must have filled the part exactly. */
export function endPart({ offset, end }: PayloadPart): void {
  if (offset !== end) rejectFrame("lengths and payload differ");
}
