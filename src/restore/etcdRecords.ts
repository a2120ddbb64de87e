// The records in one file of the Raft log of an etcd.
//
//   file:    frames, then zeros
//   frame:   a little-endian 64-bit header, the record, and padding. The header's low 56 bits are
//            the length of the record, and the next 3 bits are the number of padding bytes.
//   record:  type 1, checksum 2, data 3. The checksum is the CRC-32C of all records' data so far.
import { emptyBytes } from "../base/bytes.ts";
import { crc32c } from "../base/crc.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { SnapshotFileError } from "./snapshotFile.ts";

/** A file begins with `checksum`, which carries the sum of the files before it. */
export const EtcdRecordType = {
  metadata: 1,
  entry: 2,
  state: 3,
  checksum: 4,
  snapshot: 5,
} as const;

export interface EtcdRecord {
  readonly type: number;
  readonly checksum: number;
  /** A view of the file's bytes. */
  readonly data: Uint8Array;
}

const frameHeadBytes = 8;
const sectorBytes = 512;

/**
 * Ends before a record that a crash has torn: it was never synced, so it was never acknowledged.
 * Only the last file can have one.
 *
 * @throws {SnapshotFileError} for any other damage.
 */
export function* etcdRecords(
  bytes: Buffer,
  { name, isLast }: { readonly name: string; readonly isLast: boolean },
): Generator<EtcdRecord, void> {
  let sum = 0;
  for (let at = 0; at + frameHeadBytes <= bytes.length;) {
    const length = bytes.readUIntLE(at, 6) + bytes.readUInt8(at + 6) * 2 ** 48;
    if (length === 0) return;

    const from = at + frameHeadBytes;
    const to = from + length;
    const record = to > bytes.length ? undefined : decodeRecord(bytes.subarray(from, to));
    if (record?.type === EtcdRecordType.checksum) sum = record.checksum;
    else if (record !== undefined) sum = crc32c(record.data, 0, record.data.length, sum);
    if (record?.checksum !== sum) {
      if (isLast && isTorn(bytes, from, to)) return;
      throw new SnapshotFileError(`its log is damaged: byte ${at} of ${name}`);
    }

    yield record;
    at = to + (bytes.readUInt8(at + 7) & 7);
  }
}

/** All values of an integer field, in any message of etcd. */
export const integersIn = (message: Uint8Array, field: number): readonly bigint[] =>
  valuesIn(message, field << 3, (reader) => reader.uint64Exact());

/** The value of a field with bytes or a message; empty if it is missing. */
export const bytesIn = (message: Uint8Array, field: number): Uint8Array =>
  allBytesIn(message, field)[0] ?? emptyBytes;

export const allBytesIn = (message: Uint8Array, field: number): readonly Uint8Array[] =>
  valuesIn(message, (field << 3) | 2, (reader) => reader.bytes());

function valuesIn<T>(message: Uint8Array, wanted: number, read: (reader: Reader) => T): T[] {
  const reader = new Reader(message);
  const values: T[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === wanted) values.push(read(reader));
    else reader.skip(tag, 0);
  }
  return values;
}

function decodeRecord(bytes: Uint8Array): EtcdRecord | undefined {
  const reader = new Reader(bytes);
  let type = 0;
  let checksum = 0;
  let data = emptyBytes;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) type = reader.int64();
    else if (tag === 0x10) checksum = reader.uint32();
    else if (tag === 0x1a) data = reader.bytes();
    else reader.skip(tag, 3);
  }
  return reader.fault === undefined ? { type, checksum, data } : undefined;
}

/** Whether a part of the record in [from, to) was never written. A disk writes whole sectors. */
function isTorn(bytes: Buffer, from: number, to: number): boolean {
  if (!isLengthPlausible(bytes, from, to)) return false;
  if (to > bytes.length) return true;

  for (let at = from; at < to;) {
    const end = Math.min(to, at - (at % sectorBytes) + sectorBytes);
    if (bytes.subarray(at, end).every((byte) => byte === 0)) return true;
    at = end;
  }
  return false;
}

/**
 * A damaged length may reach into the zeros at the end of the file, and so look like a torn write.
 * The record's data then ends before the frame does.
 */
function isLengthPlausible(bytes: Buffer, from: number, to: number): boolean {
  const sectorEnd = from - (from % sectorBytes) + sectorBytes;
  const reader = new Reader(bytes.subarray(from, Math.min(to, sectorEnd)));
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x1a) {
      const data = reader.lengthAhead();
      return reader.fault !== undefined || from + data.from + data.length === to;
    }
    reader.skip(tag, 0);
  }
  return true;
}
