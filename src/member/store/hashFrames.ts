// Frames in which members ask each other for the hash of the key space up to a revision, and the
// answers. Integers and floats are little endian.
//
//   0        1        2           3       4         8              16       20
//   | u8 = 1 | u8 = 5 | direction | known | request | revision f64 | hash   | compacted revision f64 |
//                     | u8        | u8    | u32     |              | u32    |                        |
//
// Direction 1 is a query, in which the last two fields are 0; 2 is a response. `known` is 0 if the
// member does not have the revision, or has compacted it.
import { asBuffer } from "../../base/bytes.ts";
import { FrameKind } from "../peer/frame.ts";

export interface HashRequest {
  readonly kind: "request";
  readonly request: number;
  readonly revision: number;
}

export interface HashReply {
  readonly kind: "response";
  readonly request: number;
  readonly found: ComparedHash | undefined;
}

/** Hashes are comparable only if both revisions are equal. */
export interface ComparedHash {
  readonly revision: number;
  readonly hash: number;
  readonly compactRevision: number;
}

const formatVersion = 1;
const Direction = { request: 1, response: 2 } as const;
const frameBytes = 28;

export function encodeHashFrame(frame: HashRequest | HashReply): Uint8Array {
  const bytes = Buffer.allocUnsafeSlow(frameBytes).fill(0);
  const found = frame.kind === "response" ? frame.found : undefined;
  bytes[0] = formatVersion;
  bytes[1] = FrameKind.hash;
  bytes[2] = Direction[frame.kind];
  bytes[3] = Number(found !== undefined);
  bytes.writeUInt32LE(frame.request, 4);
  bytes.writeDoubleLE(frame.kind === "request" ? frame.revision : (found?.revision ?? 0), 8);
  bytes.writeUInt32LE(found?.hash ?? 0, 16);
  bytes.writeDoubleLE(found?.compactRevision ?? 0, 20);
  return bytes;
}

/** @returns undefined for an invalid frame. */
export function decodeHashFrame(bytes: Uint8Array): HashRequest | HashReply | undefined {
  const frame = asBuffer(bytes);
  if (frame.length !== frameBytes || frame[0] !== formatVersion) return undefined;
  const request = frame.readUInt32LE(4);
  const revision = frame.readDoubleLE(8);
  const compactRevision = frame.readDoubleLE(20);
  if (!Number.isSafeInteger(revision) || !Number.isSafeInteger(compactRevision)) return undefined;
  if (frame[2] === Direction.request) return { kind: "request", request, revision };
  if (frame[2] !== Direction.response) return undefined;
  const found = { revision, hash: frame.readUInt32LE(16), compactRevision };
  return { kind: "response", request, found: frame[3] === 1 ? found : undefined };
}
