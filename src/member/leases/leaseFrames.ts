// Frames for queries about leases, from a member to the leader, and for the leader's responses. All
// records of a turn for one peer share a frame. Integers and floats are little endian.
//
//   0        1        2       4          8
//   | u8 = 1 | u8 = 3 | direction  | count    | count × record
//                     | u16   | u32      |
//
//   request (direction 1):  | request u48 | type u8      | lease i64                     |
//   response (direction 2): | request u48 | is leader u8 | TTL s f64 | granted TTL s f64 |
import { LeaseId } from "../../base/brand.ts";
import { FrameKind } from "../peer/frame.ts";

/** Most records in one frame; further ones go into the next frame. */
export const leaseRecordsMax = 4_096;

export const LeaseRequestType = { renew: 1, timeToLive: 2 } as const;
export type LeaseRequestType = (typeof LeaseRequestType)[keyof typeof LeaseRequestType];

export interface LeaseRecord {
  /** New for every attempt, and below 2^48. */
  readonly request: number;
  readonly requestType: LeaseRequestType;
  readonly id: LeaseId;
}

export interface LeaseReply {
  readonly request: number;
  /** False if the member that was asked does not lead; then the other fields have no meaning. */
  readonly isLeader: boolean;
  /**
   * For a renewal: the granted TTL, or 0 if the lease is unknown. For a time to live: the whole
   * seconds left, or -1 if the lease is unknown.
   */
  readonly ttlSec: number;
  readonly grantedTtlSec: number;
}

export type LeaseFrame =
  | { readonly kind: "request"; readonly queries: readonly LeaseRecord[] }
  | { readonly kind: "response"; readonly replies: readonly LeaseReply[] };

const formatVersion = 1;
const Direction = { request: 1, response: 2 } as const;
const headBytes = 8;
const queryBytes = 15;
const replyBytes = 23;

/**
 * @param queries at most `leaseRecordsMax`.
 * @returns an array that owns its memory.
 */
export function encodeLeaseQueries(queries: readonly LeaseRecord[]): Uint8Array {
  const frame = frameOf(Direction.request, queries.length, queryBytes);
  let at = headBytes;
  for (const { request, requestType, id } of queries) {
    frame.writeUIntLE(request, at, 6);
    frame[at + 6] = requestType;
    frame.writeBigInt64LE(id, at + 7);
    at += queryBytes;
  }
  return frame;
}

/**
 * @param replies at most `leaseRecordsMax`.
 * @returns an array that owns its memory.
 */
export function encodeLeaseReplies(replies: readonly LeaseReply[]): Uint8Array {
  const frame = frameOf(Direction.response, replies.length, replyBytes);
  let at = headBytes;
  for (const { request, isLeader, ttlSec, grantedTtlSec } of replies) {
    frame.writeUIntLE(request, at, 6);
    frame[at + 6] = isLeader ? 1 : 0;
    frame.writeDoubleLE(ttlSec, at + 7);
    frame.writeDoubleLE(grantedTtlSec, at + 15);
    at += replyBytes;
  }
  return frame;
}

/** @returns undefined for an invalid frame. */
export function decodeLeaseFrame(bytes: Uint8Array): LeaseFrame | undefined {
  const frame = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (frame.length < headBytes || frame[0] !== formatVersion) return undefined;
  if (frame[1] !== FrameKind.lease) return undefined;
  const direction = frame.readUInt16LE(2);
  const count = frame.readUInt32LE(4);
  const recordBytes = direction === Direction.request ? queryBytes : replyBytes;
  if (count > leaseRecordsMax || frame.length !== headBytes + count * recordBytes) return undefined;
  const offsets = Array.from({ length: count }, (_, i) => headBytes + i * recordBytes);
  if (direction === Direction.response) {
    return { kind: "response", replies: offsets.map((at) => readReply(frame, at)) };
  }
  const queries = offsets.map((at) => readQuery(frame, at));
  return direction === Direction.request && queries.every(isKnown)
    ? { kind: "request", queries }
    : undefined;
}

function frameOf(direction: number, count: number, recordBytes: number): Buffer {
  const frame = Buffer.allocUnsafeSlow(headBytes + count * recordBytes);
  frame[0] = formatVersion;
  frame[1] = FrameKind.lease;
  frame.writeUInt16LE(direction, 2);
  frame.writeUInt32LE(count, 4);
  return frame;
}

function readQuery(frame: Buffer, at: number): LeaseRecord {
  return {
    request: frame.readUIntLE(at, 6),
    requestType: frame.readUInt8(at + 6) as LeaseRequestType,
    id: LeaseId(frame.readBigInt64LE(at + 7)),
  };
}

const isKnown = ({ requestType }: LeaseRecord): boolean =>
  requestType === LeaseRequestType.renew || requestType === LeaseRequestType.timeToLive;

function readReply(frame: Buffer, at: number): LeaseReply {
  return {
    request: frame.readUIntLE(at, 6),
    isLeader: frame[at + 6] === 1,
    ttlSec: frame.readDoubleLE(at + 7),
    grantedTtlSec: frame.readDoubleLE(at + 15),
  };
}
