// Reads watch events without decoding their values, and computes the digests of revisions.
import { type LeaseId, noLease } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import { crc32c } from "../base/crc.ts";
import { errMalformed } from "../base/errors.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { EventType } from "../protocol/proto/watch.ts";
import type { RevisionDigest } from "./format.ts";

/** The size of the length field before each event in a segment. */
export const eventLengthBytes = 4;

export interface Change {
  readonly revision: number;
  readonly isDelete: boolean;
  readonly key: Uint8Array;
  /** The encoded mvccpb.KeyValue. */
  readonly keyValue: Uint8Array;
  readonly lease: LeaseId;
}

/**
 * @param event an encoded mvccpb.Event. The result has views of it.
 * @throws {EtcdError} if it is invalid.
 */
export function decodeEventChange(event: Uint8Array): Change {
  let isDelete = false;
  let keyValue = emptyBytes;
  const outer = new Reader(event);
  for (let tag = outer.tag(); tag !== 0; tag = outer.tag()) {
    if (tag === 0x08) isDelete = outer.int32() === EventType.delete;
    else if (tag === 0x12) keyValue = outer.bytes();
    else outer.skip(tag, 0);
  }

  let key = emptyBytes;
  let revision = 0;
  let lease = noLease;
  const inner = new Reader(keyValue);
  for (let tag = inner.tag(); tag !== 0; tag = inner.tag()) {
    if (tag === 0x0a) key = inner.bytes();
    else if (tag === 0x18) revision = inner.int64();
    else if (tag === 0x30) lease = inner.leaseId();
    else inner.skip(tag, 0);
  }

  const fault = outer.fault ?? inner.fault;
  if (fault !== undefined) throw errMalformed(fault.reason);
  return { revision, isDelete, key, keyValue, lease };
}

/** @param events encoded events, each preceded by its length. */
export function* decodeEventChanges(events: Buffer): Generator<Change, void> {
  for (let at = 0; at < events.length;) {
    const from = at + eventLengthBytes;
    at = from + events.readUInt32BE(at);
    yield decodeEventChange(events.subarray(from, at));
  }
}

/** Adds a change to the digest of its revision, or starts the digest of the next revision. */
export function extendDigest(digest: RevisionDigest | undefined, change: Change): RevisionDigest {
  const { revision, isDelete, key, keyValue } = change;
  const [, puts, deletes] = digest?.[0] === revision ? digest : [revision, 0, 0];
  return isDelete
    ? [revision, puts, crc32c(key, 0, key.length, deletes)]
    : [revision, crc32c(keyValue, 0, keyValue.length, puts), deletes];
}
