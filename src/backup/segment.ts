// A segment: the events of consecutive, complete revisions, with their times and lease TTLs.
//
// Its body (format.ts) is Brotli of:
//
//   | one line of JSON: SegmentTables | length u32 BE | mvccpb.Event | length | mvccpb.Event | …
import { promisify } from "node:util";
import { brotliDecompress, constants, createBrotliCompress } from "node:zlib";
import { decodeFile, encodeFile, type Position } from "./format.ts";

/** The revisions from `revision` to the next mark were written between the two times. */
export type TimeMark = readonly [revision: number, afterMs: number, receivedMs: number];

interface SegmentHeader {
  readonly backupId: string;
  readonly period: number;
  readonly firstRevision: number;
  readonly end: Position;
}

interface SegmentTables {
  readonly times: readonly TimeMark[];
  /** Lease IDs in decimal, with their granted TTL in seconds. */
  readonly leases: readonly (readonly [id: string, ttlSec: number])[];
}

export interface Segment extends SegmentHeader, SegmentTables {
  /** The encoded events, each preceded by its length. */
  readonly events: Buffer;
}

const chunkSize = 256 << 10;
/** The fastest level is used, because the backup often shares its cores with a member. */
const brotliOptions = { params: { [constants.BROTLI_PARAM_QUALITY]: 0 }, chunkSize };

export async function encodeSegment(segment: Segment): Promise<Buffer[]> {
  const { times, leases, events, ...header } = segment;
  const compressor = createBrotliCompress(brotliOptions);
  compressor.write(`${JSON.stringify({ times, leases })}\n`);
  return encodeFile(header, await compressor.end(events).toArray());
}

/** @throws {BackupError} */
export async function decodeSegment(name: string, bytes: Buffer): Promise<Segment> {
  const { header, body } = decodeFile<SegmentHeader>(name, bytes);
  const content = await promisify(brotliDecompress)(body, { chunkSize });
  const lineEnd = content.indexOf("\n");
  const tables: SegmentTables = JSON.parse(content.toString("utf8", 0, lineEnd));
  return { ...header, ...tables, events: content.subarray(lineEnd + 1) };
}
