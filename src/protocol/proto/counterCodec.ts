// Codec of quorlet.Counter, for both sides. counter.proto describes the fields. The encoders return
// a view into the writer, and a decoded key is a view into the input.
import { type LeaseId, noLease } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { noHeader, readHeader } from "./decodeResponses.ts";
import { writeHeader } from "./encodeResponses.ts";
import { type Malformed, Reader } from "./reader.ts";
import type { ReplyHeader, ResponseHeader } from "./responses.ts";
import type { Writer } from "./writer.ts";

export const incrementPath = "/quorlet.Counter/Increment";

/** The request, and the body of the command in the log. */
export interface IncrementRequest {
  readonly key: Uint8Array;
  readonly by: bigint;
  readonly max: bigint | undefined;
  readonly ttlSec: number;
  readonly isSafeInteger: boolean;
  /** The ID for the lease of a new key. The member chooses it, and ignores that of a client. */
  readonly lease: LeaseId;
}

export interface IncrementReply {
  readonly succeeded: boolean;
  readonly value: bigint;
}

export interface IncrementResponse extends IncrementReply {
  readonly header: ResponseHeader;
}

/** The number of this field, 1000, is far above those of the request. */
const leaseTag = 1_000 << 3;

export function decodeIncrementRequest(bytes: Uint8Array): IncrementRequest | Malformed {
  const reader = new Reader(bytes);
  let key = emptyBytes;
  let by = 1n;
  let max: bigint | undefined;
  let ttlSec = 0;
  let isSafeInteger = false;
  let lease = noLease;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) key = reader.bytes();
    else if (tag === 0x10) by = readSigned(reader);
    else if (tag === 0x18) max = readSigned(reader);
    else if (tag === 0x20) ttlSec = reader.int64();
    else if (tag === 0x28) isSafeInteger = reader.bool();
    else if (tag === leaseTag) lease = reader.leaseId();
    else reader.skip(tag, 5);
  }
  return reader.fault ?? { key, by, max, ttlSec, isSafeInteger, lease };
}

export function encodeIncrementRequest(writer: Writer, request: IncrementRequest): Uint8Array {
  writer.id(leaseTag, request.lease);
  writer.bool(0x28, request.isSafeInteger);
  writer.integer(0x20, request.ttlSec);
  if (request.max !== undefined) writer.idPresent(0x18, request.max);
  if (request.by !== 1n) writer.idPresent(0x10, request.by);
  writer.bytes(0x0a, request.key);
  return writer.finish();
}

export function decodeIncrementResponse(bytes: Uint8Array): IncrementResponse | Malformed {
  const reader = new Reader(bytes);
  let header = noHeader;
  let succeeded = false;
  let value = 0n;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = readHeader(reader);
    else if (tag === 0x10) succeeded = reader.bool();
    else if (tag === 0x18) value = readSigned(reader);
    else reader.skip(tag, 3);
  }
  return reader.fault ?? { header, succeeded, value };
}

export function encodeIncrementResponse(
  writer: Writer,
  header: ReplyHeader,
  { succeeded, value }: IncrementReply,
): Uint8Array {
  writer.id(0x18, value);
  writer.bool(0x10, succeeded);
  writeHeader(writer, header);
  return writer.finish();
}

const readSigned = (reader: Reader): bigint => BigInt.asIntN(64, reader.uint64Exact());
