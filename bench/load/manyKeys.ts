// The pairs that measurements fill a store with, and the requests that read them.
import { type LeaseId, noLease } from "../../src/base/brand.ts";
import { emptyBytes } from "../../src/base/bytes.ts";
import {
  type PutRequest,
  type RangeRequest,
  SortOrder,
  SortTarget,
} from "../../src/protocol/proto/kv.ts";

const valueBytes = 256;
/** Odd, so that values sort in another order than keys. */
const stride = 2_654_435_761;

/** A put of key `i`. Keys with a lease are no part of `allKeys`. */
export function putOf(i: number, lease: LeaseId = noLease): PutRequest {
  const key = Buffer.from(`${lease === noLease ? "scale" : "tied"}/${String(i).padStart(8, "0")}`);
  const value = Buffer.allocUnsafe(valueBytes).fill(7);
  value.writeUInt32BE(Math.imul(i, stride) >>> 0);
  return { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
}

export const allKeys: RangeRequest = {
  key: Buffer.from("scale/"),
  rangeEnd: Buffer.from("scale0"),
  limit: 0,
  revision: 0,
  sortOrder: SortOrder.none,
  sortTarget: SortTarget.key,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};

/** A linearizable read of key `i`. */
export const readOf = (i: number): RangeRequest => ({
  ...allKeys,
  key: putOf(i).key,
  rangeEnd: emptyBytes,
});
