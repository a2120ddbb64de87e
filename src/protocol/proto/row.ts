// A row is an encoded mvccpb.KeyValue. It is encoded once, when the key is put, and then copied
// into every response. Single fields can be read without decoding the others.
//
//   | key 0x0a | create 0x10 | mod 0x18 | version 0x20 | value 0x2a | lease 0x30 |
//
// Zero fields are left out. A tombstone's row contains only key and mod revision, as in the `kv` of
// a DELETE event.
import { assert } from "../../base/assert.ts";
import { LeaseId, noLease } from "../../base/brand.ts";
import { type ByteSpan, emptyBytes, sliceToLatin1, spanOf } from "../../base/bytes.ts";

export const RowTag = {
  key: 0x0a,
  create: 0x10,
  mod: 0x18,
  version: 0x20,
  value: 0x2a,
  lease: 0x30,
} as const;

const two32 = 0x1_0000_0000;
/** The maximum size of all fields except key and value, plus the tags and lengths of those two. */
export const rowFieldBytesMax = 4 * 11 + 2 * 6;
// A loop up to this length is faster than creating a view and calling the runtime.
const loopBytesMax = 48;

/** Positions of a put's key and value. */
export interface KeyValueSpans {
  readonly key: ByteSpan;
  readonly value: ByteSpan;
}

export const toKeyValueSpans = (key: Uint8Array, value: Uint8Array): KeyValueSpans => ({
  key: spanOf(key),
  value: spanOf(value),
});

/** The other fields of a put's row, except the lease. */
export interface RowHead {
  readonly created: number;
  /** Main revision of this put. */
  readonly main: number;
  readonly version: number;
}

/**
 * Writes the row of a put. `target` must have space for `rowFieldBytesMax`, key and value.
 * @returns the offset after the row.
 */
export function writeRow(
  target: Buffer,
  offset: number,
  head: RowHead,
  spans: KeyValueSpans,
  lease: LeaseId,
): number {
  let at = writeSpan(target, offset, RowTag.key, spans.key);
  at = writeInteger(target, at, RowTag.create, head.created);
  at = writeInteger(target, at, RowTag.mod, head.main);
  at = writeInteger(target, at, RowTag.version, head.version);
  at = writeSpan(target, at, RowTag.value, spans.value);
  return lease === noLease ? at : writeLease(target, at, lease);
}

/** Writes the row of a tombstone, like `writeRow`. */
export function writeTombstone(
  target: Buffer,
  offset: number,
  key: ByteSpan,
  main: number,
): number {
  const at = writeSpan(target, offset, RowTag.key, key);
  return writeInteger(target, at, RowTag.mod, main);
}

/** The key as latin1. */
export function rowKeyText(row: Uint8Array): string {
  const at = afterVarint(row, 1);
  return sliceToLatin1(row, at, at + integerFrom(row, 1));
}

/** Returns the key as a view into `row`. */
export function rowKey(row: Uint8Array): Uint8Array {
  return bytesAt(row, seek(row, RowTag.key));
}

/** The encoded key field, which comes first, as a view. */
export function rowKeyField(row: Uint8Array): Uint8Array {
  return row.subarray(0, afterField(row, RowTag.key, 1));
}

export function rowCreateRevision(row: Uint8Array): number {
  return integerAt(row, RowTag.create);
}

export function rowModRevision(row: Uint8Array): number {
  return integerAt(row, RowTag.mod);
}

export function rowVersion(row: Uint8Array): number {
  return integerAt(row, RowTag.version);
}

/** Returns the value as a view into `row`. */
export function rowValue(row: Uint8Array): Uint8Array {
  return bytesAt(row, seek(row, RowTag.value));
}

export function rowLease(row: Uint8Array): LeaseId {
  const at = seek(row, RowTag.lease);
  return at < 0 ? noLease : leaseFrom(row, at);
}

/** @returns the row without its value, or `row` itself if it has none. */
export function withoutValue(row: Uint8Array): Uint8Array {
  const at = seek(row, RowTag.value);
  if (at < 0) return row;

  const to = afterField(row, RowTag.value, at);
  const short = Buffer.allocUnsafe(row.length - (to - at + 1));

  // For a key of usual length, loops cost less than two views.
  if (at > loopBytesMax) {
    short.set(row.subarray(0, at - 1));
  } else {
    for (let i = 0; i < at - 1; i++) short[i] = row[i] ?? 0;
  }
  for (let i = to; i < row.length; i++) short[at - 1 + i - to] = row[i] ?? 0;
  return short;
}

/** Offset after the tag; -1 if the row lacks the field. */
function seek(row: Uint8Array, wanted: number): number {
  let at = 0;
  while (at < row.length) {
    const tag = row[at++] ?? 0;
    // Fields are in ascending order.
    if (tag >= wanted) return tag === wanted ? at : -1;
    at = afterField(row, tag, at);
    assert(at <= row.length, "a field ends within its row");
  }
  return -1;
}

/** @param at offset after the tag; -1 if the row lacks the field. */
function bytesAt(row: Uint8Array, at: number): Uint8Array {
  if (at < 0) return emptyBytes;
  const from = afterVarint(row, at);
  return row.subarray(from, from + integerFrom(row, at));
}

function afterField(row: Uint8Array, tag: number, at: number): number {
  const after = afterVarint(row, at);
  return (tag & 7) === 2 ? after + integerFrom(row, at) : after;
}

export function afterVarint(row: Uint8Array, offset: number): number {
  let at = offset;
  while ((row[at] ?? 0) >= 0x80) at++;
  return at + 1;
}

function integerAt(row: Uint8Array, tag: number): number {
  const at = seek(row, tag);
  return at < 0 ? 0 : integerFrom(row, at);
}

/** Reads a varint that contains a non-negative safe integer. */
function integerFrom(row: Uint8Array, offset: number): number {
  let value = 0;
  let scale = 1;
  for (let at = offset; at < row.length; at++) {
    const byte = row[at] ?? 0;
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) break;
    scale *= 0x80;
  }
  return value;
}

export function leaseFrom(row: Uint8Array, offset: number): LeaseId {
  let id = 0n;
  for (let at = offset, shift = 0n; at < row.length; at++, shift += 7n) {
    const byte = row[at] ?? 0;
    id |= BigInt(byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return LeaseId(BigInt.asIntN(64, id));
}

function writeSpan(target: Buffer, offset: number, tag: number, span: ByteSpan): number {
  const { bytes, from } = span;
  const length = span.to - from;
  if (length === 0) return offset;

  target[offset] = tag;
  const at = writeVarint(target, offset + 1, length, 0);
  if (length <= loopBytesMax) {
    for (let i = 0; i < length; i++) target[at + i] = bytes[from + i] ?? 0;
  } else {
    target.set(new Uint8Array(bytes.buffer, bytes.byteOffset + from, length), at);
  }
  return at + length;
}

function writeInteger(target: Buffer, offset: number, tag: number, value: number): number {
  if (value === 0) return offset;
  target[offset] = tag;
  return writeVarint(target, offset + 1, value >>> 0, Math.floor(value / two32));
}

function writeLease(target: Buffer, offset: number, lease: LeaseId): number {
  target[offset] = RowTag.lease;
  const low = Number(BigInt.asUintN(32, lease));
  return writeVarint(target, offset + 1, low, Number(BigInt.asUintN(32, lease >> 32n)));
}

/** Both halves are unsigned 32-bit numbers. */
function writeVarint(target: Buffer, offset: number, lowHalf: number, highHalf: number): number {
  let low = lowHalf;
  let high = highHalf;
  let at = offset;
  while (high !== 0 || low > 0x7f) {
    target[at++] = (low & 0x7f) | 0x80;
    low = ((low >>> 7) | (high << 25)) >>> 0;
    high >>>= 7;
  }
  target[at] = low;
  return at + 1;
}
