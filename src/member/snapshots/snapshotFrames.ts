// Frames that transfer a snapshot of the state from a leader to a peer; the bulk kind in
// member/peer/frame.ts.
// Integers are little endian. A u64 is a safe integer unless it is an id.
//
//   0         1          2                        6      7       8           16
//   | version | kind = 2 | CRC32C of what follows | type | zero  | transfer  | sequence | body
//   | u8 = 1  | u8       | u32                    | u8   | u8    | u64       | u32      |
//
//   leader to peer                                      peer to leader
//   offer   0    | index | term | leader's term, u64    ack     next   | got u32 | done u8 |
//                | voters, outgoing, learners: count    reject  0      | why u8 |
//                | u8 and ids u64 each |
//   chunk   1..n | bytes of rows, see snapshotRows.ts |
//   end     n+1  | leader's term, rows, bytes u64 | CRC32C of all chunks u32 |
//   abort   0
import { assert } from "../../base/assert.ts";
import { LogIndex, MemberId, Term } from "../../base/brand.ts";
import { crc32c, joinedCrc32c } from "../../base/crc.ts";
import { membersMax } from "../../raft/membership.ts";
import type { SnapshotMeta } from "../../raft/types.ts";
import { FrameKind, frameKind } from "../peer/frame.ts";

/** Most bytes of rows in one chunk. */
export const chunkBytesMax = 256 << 10;
export const snapshotHeadBytes = 20;

const formatVersion = 1;
const crcOffset = 2;
const typeOffset = 6;
const transferOffset = 8;
const sequenceOffset = 16;

const Type = { offer: 1, chunk: 2, end: 3, ack: 4, reject: 5, abort: 6 } as const;

/** Reasons of a peer to end a transfer. The numbers are used on the wire: never reuse one. */
export const Rejection = {
  /** The peer does not know the transfer: it has restarted or cancelled it. */
  unknown: 1,
  /** The chunks arrived undamaged, but their rows are invalid or differ from those sent. */
  damaged: 2,
  /** The peer is installing another snapshot, or its state machine is not ready. */
  busy: 3,
  /** The peer's disk failed while the new store was built. */
  failed: 4,
  /** The peer knows a newer term. */
  stale: 5,
} as const;
export type Rejection = (typeof Rejection)[keyof typeof Rejection];

export interface OfferFrame {
  readonly kind: "offer";
  readonly transfer: number;
  readonly meta: SnapshotMeta;
  readonly leaderTerm: Term;
}

export interface ChunkFrame {
  readonly kind: "chunk";
  readonly transfer: number;
  readonly sequence: number;
  /** A view of the frame. */
  readonly bytes: Uint8Array;
  /** CRC32C of `bytes`. */
  readonly checksum: number;
}

export interface EndFrame {
  readonly kind: "end";
  readonly transfer: number;
  readonly sequence: number;
  readonly leaderTerm: Term;
  readonly rows: number;
  readonly bytes: number;
  readonly digest: number;
}

export interface AckFrame {
  readonly kind: "ack";
  readonly transfer: number;
  /** The first sequence number that is not in the peer's store yet. */
  readonly next: number;
  /** The first sequence number that has not arrived. The leader continues from there. */
  readonly nextExpected: number;
  /** Whether the peer already has this state or a newer one. */
  readonly done: boolean;
}

export interface RejectFrame {
  readonly kind: "refuse";
  readonly transfer: number;
  readonly reason: Rejection;
}

export interface AbortFrame {
  readonly kind: "abort";
  readonly transfer: number;
}

export type SnapshotFrame =
  | OfferFrame
  | ChunkFrame
  | EndFrame
  | AckFrame
  | RejectFrame
  | AbortFrame;

/** Whether a frame of any kind belongs to a transfer that has begun. It is not validated. */
export const continuesTransfer = (bytes: Uint8Array): boolean =>
  frameKind(bytes) === FrameKind.bulk && bytes[typeOffset] !== Type.offer;

/** @returns an array that owns its memory, so that it can be transferred. */
export function encodeSnapshotFrame(frame: Exclude<SnapshotFrame, ChunkFrame>): Uint8Array {
  switch (frame.kind) {
    case "offer":
      return sealed(Type.offer, { ...frame, sequence: 0 }, offerBody(frame));
    case "end":
      return sealed(Type.end, frame, endBody(frame));
    case "ack": {
      const body = Buffer.allocUnsafe(5);
      body.writeUInt32LE(frame.nextExpected, 0);
      body.writeUInt8(frame.done ? 1 : 0, 4);
      return sealed(Type.ack, { ...frame, sequence: frame.next }, body);
    }
    case "refuse":
      return sealed(Type.reject, { ...frame, sequence: 0 }, Buffer.of(frame.reason));
    case "abort":
      return sealed(Type.abort, { ...frame, sequence: 0 }, Buffer.alloc(0));
  }
}

/**
 * Writes the head of a frame into a buffer whose rows start at `snapshotHeadBytes`, without copying
 * them.
 *
 * @param chunk.checksum CRC32C of the rows, if the caller already knows it.
 */
export function sealChunk(
  frame: Buffer,
  {
    checksum = crc32c(frame, snapshotHeadBytes),
    ...place
  }: { readonly transfer: number; readonly sequence: number; readonly checksum?: number },
): void {
  writeHead(frame, { type: Type.chunk, ...place }, checksum);
}

/**
 * Checks all values before it uses them.
 * @returns the frame, or the reason why it is invalid.
 */
export function decodeSnapshotFrame(bytes: Uint8Array): SnapshotFrame | string {
  if (bytes.length < snapshotHeadBytes) return "the frame is truncated";
  const frame = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (frame[0] !== formatVersion || frame[1] !== FrameKind.bulk) return "not a bulk frame";
  if (frame.length > snapshotHeadBytes + chunkBytesMax) return "the frame is too large";
  const checksum = crc32c(frame, snapshotHeadBytes);
  if (frame.readUInt32LE(crcOffset) !== frameChecksum(frame, checksum)) {
    return "the checksum is wrong";
  }
  const transfer = readCount(frame, transferOffset);
  if (transfer === undefined || frame[typeOffset + 1] !== 0) return "the header is invalid";
  const sequence = frame.readUInt32LE(sequenceOffset);
  return decodeBody(frame, { transfer, sequence }, checksum) ?? "the body is invalid";
}

interface Place {
  readonly transfer: number;
  readonly sequence: number;
}

function decodeBody(
  frame: Buffer,
  { transfer, sequence }: Place,
  checksum: number,
): SnapshotFrame | undefined {
  const body = frame.subarray(snapshotHeadBytes);
  switch (frame[typeOffset]) {
    case Type.offer:
      return sequence === 0 ? decodeOffer(body, transfer) : undefined;
    case Type.chunk:
      if (sequence === 0 || body.length === 0) return undefined;
      return { kind: "chunk", transfer, sequence, bytes: body, checksum };
    case Type.end:
      return sequence === 0 ? undefined : decodeEnd(body, { transfer, sequence });
    case Type.ack:
      return decodeAck(body, { transfer, sequence });
    case Type.reject:
      return sequence === 0 ? decodeRejection(body, transfer) : undefined;
    case Type.abort:
      return sequence === 0 && body.length === 0 ? { kind: "abort", transfer } : undefined;
    default:
      return undefined;
  }
}

function offerBody({ meta, leaderTerm }: OfferFrame): Buffer {
  const { voters, outgoing, learners } = meta.membership;
  const lists = [voters, outgoing, learners];
  const body = Buffer.alloc(24 + lists.reduce((sum, ids) => sum + 1 + 8 * ids.length, 0));
  for (const [i, count] of [meta.index, meta.term, leaderTerm].entries()) {
    body.writeBigUInt64LE(BigInt(count), 8 * i);
  }
  let at = 24;
  for (const ids of lists) {
    assert(ids.length <= membersMax, "a membership is bounded");
    body.writeUInt8(ids.length, at++);
    for (const id of ids) at = body.writeBigUInt64LE(id, at);
  }
  return body;
}

function decodeOffer(body: Buffer, transfer: number): OfferFrame | undefined {
  if (body.length < 24) return undefined;
  const [index, term, leaderTerm] = [0, 8, 16].map((at) => readCount(body, at));
  if (index === undefined || term === undefined || leaderTerm === undefined) return undefined;
  const reader = { body, at: 24 };
  const [voters, outgoing, learners] = [readIds(reader), readIds(reader), readIds(reader)];
  if (voters === undefined || outgoing === undefined || learners === undefined) return undefined;
  if (reader.at !== body.length) return undefined;
  if (index === 0 || term === 0 || term > leaderTerm || voters.length === 0) return undefined;
  const membership = { voters, outgoing, learners };
  const meta = { index: LogIndex(index), term: Term(term), membership };
  return { kind: "offer", transfer, meta, leaderTerm: Term(leaderTerm) };
}

function readIds(reader: { readonly body: Buffer; at: number }): MemberId[] | undefined {
  const { body } = reader;
  const count = body[reader.at++];
  if (count === undefined || count > membersMax) return undefined;
  if (body.length - reader.at < 8 * count) return undefined;
  return Array.from({ length: count }, () => {
    reader.at += 8;
    return MemberId(body.readBigUInt64LE(reader.at - 8));
  });
}

function endBody({ leaderTerm, rows, bytes, digest }: EndFrame): Buffer {
  const body = Buffer.alloc(28);
  for (const [i, count] of [leaderTerm, rows, bytes].entries()) {
    body.writeBigUInt64LE(BigInt(count), 8 * i);
  }
  body.writeUInt32LE(digest, 24);
  return body;
}

function decodeEnd(body: Buffer, place: Place): EndFrame | undefined {
  if (body.length !== 28) return undefined;
  const [leaderTerm, rows, bytes] = [0, 8, 16].map((at) => readCount(body, at));
  if (leaderTerm === undefined || rows === undefined || bytes === undefined) return undefined;
  const digest = body.readUInt32LE(24);
  return { kind: "end", ...place, leaderTerm: Term(leaderTerm), rows, bytes, digest };
}

function decodeAck(body: Buffer, { transfer, sequence }: Place): AckFrame | undefined {
  if (body.length !== 5) return undefined;
  const nextExpected = body.readUInt32LE(0);
  const done = body.readUInt8(4);
  if (nextExpected < sequence || done > 1) return undefined;
  return { kind: "ack", transfer, next: sequence, nextExpected, done: done === 1 };
}

function decodeRejection(body: Buffer, transfer: number): RejectFrame | undefined {
  const reason = Object.values(Rejection).find((each) => each === body[0]);
  return body.length === 1 && reason !== undefined
    ? { kind: "refuse", transfer, reason }
    : undefined;
}

/** @returns undefined if the value is not a safe integer. */
function readCount(bytes: Buffer, at: number): number | undefined {
  const value = Number(bytes.readBigUInt64LE(at));
  return Number.isSafeInteger(value) ? value : undefined;
}

function sealed(type: number, place: Place, body: Buffer): Uint8Array {
  const frame = Buffer.allocUnsafeSlow(snapshotHeadBytes + body.length);
  frame.set(body, snapshotHeadBytes);
  writeHead(frame, { type, ...place }, crc32c(body));
  return frame;
}

/** @param checksum checksum of the body, which is already in the frame. */
function writeHead(
  frame: Buffer,
  { type, transfer, sequence }: Place & { readonly type: number },
  checksum: number,
): void {
  frame[0] = formatVersion;
  frame[1] = FrameKind.bulk;
  frame[typeOffset] = type;
  frame[typeOffset + 1] = 0;
  frame.writeBigUInt64LE(BigInt(transfer), transferOffset);
  frame.writeUInt32LE(sequence, sequenceOffset);
  frame.writeUInt32LE(frameChecksum(frame, checksum), crcOffset);
}

/**
 * Checksum of everything that the frame's checksum covers. It combines the checksum of the body
 * with that of the head, so that the body is read only once.
 */
function frameChecksum(frame: Buffer, checksumOfBody: number): number {
  const head = crc32c(frame, typeOffset, snapshotHeadBytes);
  return joinedCrc32c(head, checksumOfBody, frame.length - snapshotHeadBytes);
}
