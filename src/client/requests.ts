// Converts the client's keys, ranges and options to etcd's requests.
import { LeaseId, noLease } from "../base/brand.ts";
import { copyBytes, emptyBytes, utf8Bytes } from "../base/bytes.ts";
import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  SortOrder,
  SortTarget,
} from "../protocol/proto/kv.ts";
import { integerOf, oneOf } from "./numbers.ts";

/** A string means its UTF-8 bytes. */
export type Bytes = string | Uint8Array | ArrayBuffer;

/** Keys in the order of their bytes. A string or array is a single key. */
export type KeyRange =
  | Bytes
  | { readonly prefix: Bytes }
  /** Keys in [from, to). Without `to`, all keys from `from` on. */
  | { readonly from: Bytes; readonly to?: Bytes }
  | { readonly all: true }
  /** The same as in etcd. */
  | { readonly key: Bytes; readonly rangeEnd: Bytes };

export interface RangeOptions {
  /** Most pairs; 0 for all. */
  readonly limit?: number;
  /** Revision to read; 0 for the current one. */
  readonly revision?: number;
  readonly sortBy?: keyof typeof SortTarget;
  readonly order?: keyof typeof SortOrder;
  /** Read from the connected member without a quorum. The result may be stale. */
  readonly serializable?: boolean;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

export interface PutOptions {
  readonly lease?: bigint;
  /** Return the previous pair. */
  readonly previous?: boolean;
  /** Keep the value and change only the lease. The given value must be empty. */
  readonly ignoreValue?: boolean;
  /** Keep the lease and change only the value. */
  readonly ignoreLease?: boolean;
}

export interface DeleteOptions {
  /** Return the deleted pairs. */
  readonly previous?: boolean;
}

/**
 * Accepts views and buffers from other realms, such as a test runner's sandbox.
 * @throws {TypeError}
 */
export function toBytes(input: Bytes): Uint8Array {
  if (typeof input === "string") return utf8Bytes(input);
  if (input instanceof Uint8Array) return input;
  const given: unknown = input;
  if (ArrayBuffer.isView(given)) {
    return new Uint8Array(given.buffer, given.byteOffset, given.byteLength);
  }
  if (isArrayBuffer(given)) return new Uint8Array(given);
  throw new TypeError(`keys and values are text or bytes, not ${wordFor(given)}`);
}

const isArrayBuffer = (given: unknown): given is ArrayBuffer =>
  Object.prototype.toString.call(given) === "[object ArrayBuffer]";

function wordFor(given: unknown): string {
  if (given === null || given === undefined) return String(given);
  return typeof given === "object" ? "an object" : `the ${typeof given} ${String(given)}`;
}

const isBytes = (range: KeyRange): range is Bytes =>
  typeof range !== "object" || ArrayBuffer.isView(range) || isArrayBuffer(range);

/** etcd's mark for a range without an end. */
const noEnd: Uint8Array = Uint8Array.of(0);

/** The first key after all keys with this prefix. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let last = prefix.length - 1; last >= 0; last--) {
    const byte = prefix[last] ?? 0xff;
    if (byte === 0xff) continue;
    const end = copyBytes(prefix.subarray(0, last + 1));
    end[last] = byte + 1;
    return end;
  }
  return noEnd;
}

/** Converts an empty start to a zero byte, which etcd expects for the first possible key. */
export function rangeOf(range: KeyRange): { key: Uint8Array; rangeEnd: Uint8Array } {
  if (isBytes(range) || range === null) {
    return { key: toBytes(range), rangeEnd: emptyBytes };
  }
  if ("rangeEnd" in range) {
    return { key: toBytes(range.key), rangeEnd: toBytes(range.rangeEnd) };
  }
  if ("all" in range) return { key: noEnd, rangeEnd: noEnd };
  if ("prefix" in range) {
    const prefix = toBytes(range.prefix);
    return { key: orFirst(prefix), rangeEnd: prefixEnd(prefix) };
  }
  const rangeEnd = range.to === undefined ? noEnd : toBytes(range.to);
  return { key: orFirst(toBytes(range.from)), rangeEnd };
}

const orFirst = (key: Uint8Array): Uint8Array => (key.length === 0 ? noEnd : key);

export function rangeRequest(range: KeyRange, options: RangeOptions): RangeRequest {
  return {
    ...rangeOf(range),
    limit: integerOf("limit", options.limit),
    revision: integerOf("revision", options.revision),
    sortOrder: oneOf("order", SortOrder, options.order ?? "none"),
    sortTarget: oneOf("sortBy", SortTarget, options.sortBy ?? "key"),
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: integerOf("minModRevision", options.minModRevision),
    maxModRevision: integerOf("maxModRevision", options.maxModRevision),
    minCreateRevision: integerOf("minCreateRevision", options.minCreateRevision),
    maxCreateRevision: integerOf("maxCreateRevision", options.maxCreateRevision),
  };
}

export function putRequest(pair: { key: Bytes; value: Bytes }, options: PutOptions): PutRequest {
  return {
    key: toBytes(pair.key),
    value: toBytes(pair.value),
    lease: leaseIdOf(options.lease),
    prevKv: options.previous ?? false,
    ignoreValue: options.ignoreValue ?? false,
    ignoreLease: options.ignoreLease ?? false,
  };
}

/** @throws {TypeError} for a number, which would lose digits. */
export function leaseIdOf(id: bigint | undefined): LeaseId {
  if (id === undefined) return noLease;
  if (typeof id === "bigint") return LeaseId(id);
  throw new TypeError(`the id of a lease is a bigint, not ${wordFor(id)}`);
}

export function deleteRequest(range: KeyRange, options: DeleteOptions): DeleteRangeRequest {
  return { ...rangeOf(range), prevKv: options.previous ?? false };
}
