// Codec of the Lease messages, for both sides. The response to a revoke consists of a header (see
// encodeCompactionResponse). All encoders return a view into the writer; decoded byte strings are
// views into the input.

import { unreachable } from "../../base/assert.ts";
import { type LeaseId, noLease } from "../../base/brand.ts";
import { noHeader, readHeader } from "./decodeResponses.ts";
import { writeHeader, writeRows } from "./encodeResponses.ts";
import type {
  LeaseGrantRequest,
  LeaseIdRequest,
  LeaseTimeToLiveReply,
  LeaseTtlReply,
  LeaseTtlResponse,
} from "./lease.ts";
import { type Malformed, Reader, WireType } from "./reader.ts";
import type { ReplyHeader, ResponseHeader } from "./responses.ts";
import {
  bool,
  bytes as bytesField,
  type Field,
  integer,
  leaseId,
  mapped,
  message,
  repeated,
} from "./schema.ts";
import type { Writer } from "./writer.ts";

const decodedHeader: Field<ResponseHeader> = {
  wireType: WireType.bytes,
  zero: noHeader,
  read: readHeader,
  write: () => unreachable("the responses have their own encoders"),
};

/** The number of this field, 1000, is far above those of etcd. */
const disposableTag = 1_000 << 3;

export function decodeLeaseGrantRequest(bytes: Uint8Array): LeaseGrantRequest | Malformed {
  const reader = new Reader(bytes);
  let ttlSec = 0;
  let id = noLease;
  let isDisposable = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) ttlSec = reader.int64();
    else if (tag === 0x10) id = reader.leaseId();
    else if (tag === disposableTag) isDisposable = reader.bool();
    else reader.skip(tag, 2);
  }
  return reader.fault ?? (isDisposable ? { ttlSec, id, isDisposable } : { ttlSec, id });
}

export function encodeLeaseGrantRequest(writer: Writer, request: LeaseGrantRequest): Uint8Array {
  writer.bool(disposableTag, request.isDisposable === true);
  writer.id(0x10, request.id);
  writer.integer(0x08, request.ttlSec);
  return writer.finish();
}

/** Decodes a LeaseRevokeRequest or LeaseKeepAliveRequest. */
export function decodeLeaseIdRequest(bytes: Uint8Array): LeaseIdRequest | Malformed {
  const reader = new Reader(bytes);
  let id = noLease;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) id = reader.leaseId();
    else reader.skip(tag, 1);
  }
  return reader.fault ?? { id };
}

export function encodeLeaseIdRequest(writer: Writer, request: LeaseIdRequest): Uint8Array {
  writer.id(0x08, request.id);
  return writer.finish();
}

/** `keys` selects whether the attached keys are listed. */
export const { decode: decodeLeaseTimeToLiveRequest, encode: encodeLeaseTimeToLiveRequest } =
  message({ id: leaseId, keys: bool });

/** Encodes a LeaseGrantResponse or LeaseKeepAliveResponse. */
export function encodeLeaseTtlResponse(
  writer: Writer,
  header: ReplyHeader,
  reply: LeaseTtlReply,
): Uint8Array {
  writer.integer(0x18, reply.ttlSec);
  writer.id(0x10, reply.id);
  writeHeader(writer, header);
  return writer.finish();
}

/** Decodes a LeaseKeepAliveResponse, or a LeaseGrantResponse, whose `error` is never set. */
export function decodeLeaseTtlResponse(bytes: Uint8Array): LeaseTtlResponse | Malformed {
  const reader = new Reader(bytes);
  let header = noHeader;
  let id = noLease;
  let ttlSec = 0;

  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = readHeader(reader);
    else if (tag === 0x10) id = reader.leaseId();
    else if (tag === 0x18) ttlSec = reader.int64();
    else reader.skip(tag, 3);
  }
  return reader.fault ?? { header, id, ttlSec };
}

export function encodeLeaseTimeToLiveResponse(
  writer: Writer,
  header: ReplyHeader,
  reply: LeaseTimeToLiveReply,
): Uint8Array {
  writeRows(writer, 0x2a, reply.keys);
  writer.integer(0x20, reply.grantedTtlSec);
  writer.integer(0x18, reply.ttlSec);
  writer.id(0x10, reply.id);
  writeHeader(writer, header);
  return writer.finish();
}

/** Encodes some of the keys in a response. */
export function encodeLeaseKeys(writer: Writer, keys: readonly Uint8Array[]): Uint8Array {
  writeRows(writer, 0x2a, keys);
  return writer.finish();
}

export const { decode: decodeLeaseTimeToLiveResponse } = message({
  header: decodedHeader,
  id: leaseId,
  ttlSec: integer,
  grantedTtlSec: integer,
  keys: repeated(bytesField),
});

export function encodeLeaseLeasesResponse(
  writer: Writer,
  header: ReplyHeader,
  leases: readonly LeaseId[],
): Uint8Array {
  writeLeases(writer, leases);
  writeHeader(writer, header);
  return writer.finish();
}

/** Encodes some of the leases in a response. */
export function encodeLeases(writer: Writer, leases: readonly LeaseId[]): Uint8Array {
  writeLeases(writer, leases);
  return writer.finish();
}

function writeLeases(writer: Writer, leases: readonly LeaseId[]): void {
  for (let i = leases.length - 1; i >= 0; i--) {
    const mark = writer.mark();
    writer.id(0x08, leases[i] ?? noLease);
    writer.message(0x12, mark);
  }
}

const leaseStatus = mapped(
  message({ id: leaseId }),
  ({ id }) => id,
  (id) => ({ id }),
);

export const { decode: decodeLeaseLeasesResponse } = message({
  header: decodedHeader,
  leases: repeated(leaseStatus),
});
