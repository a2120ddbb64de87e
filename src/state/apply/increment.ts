// Adds to the number in a key. To the rest of the state, the result is an ordinary put.

import { type LeaseId, noLease } from "../../base/brand.ts";
import { type ByteSpan, copyBytes, spanOf, toLatin1 } from "../../base/bytes.ts";
import { errCounterOverflow, errCounterUnsafe, errNotCounter } from "../../base/errors.ts";
import { int64TextLengthMax, isInt64, parseCanonicalInt64 } from "../../base/text/int64Text.ts";
import type { IncrementRequest } from "../../protocol/proto/counterCodec.ts";
import { plainPutRejection } from "../config/quotaChecks.ts";
import type { Store } from "../mvcc/store.ts";
import { grant, grantRejection, type LeaseState } from "./leases.ts";
import type { IncrementOutcome, RejectedResult } from "./outcome.ts";

interface Counter {
  readonly value: bigint;
  readonly lease: LeaseId;
}

const missingCounter: Counter = { value: 0n, lease: noLease };
/** The store copies a value, so all increments share this buffer. */
const digits = new Uint8Array(int64TextLengthMax);

/** An increment that is rejected, or that exceeds its `max`, has changed nothing. */
export function increment(
  state: LeaseState,
  request: IncrementRequest,
): IncrementOutcome | RejectedResult {
  const { store } = state;
  const { key, by, max, ttlSec } = request;
  const before = readCounter(store, key);
  if (before === undefined) return { kind: "rejected", error: errNotCounter };

  const value = before.value + by;
  if (max !== undefined && value > max) {
    const isPermanent = before !== missingCounter && before.lease === noLease;
    return {
      kind: "increment",
      revision: store.revision,
      succeeded: false,
      value: before.value,
      grant: undefined,
      permanentKey: isPermanent ? copyBytes(key) : undefined,
    };
  }
  if (!isInt64(value)) return { kind: "rejected", error: errCounterOverflow };
  if (request.isSafeInteger && !Number.isSafeInteger(Number(value))) {
    return { kind: "rejected", error: errCounterUnsafe };
  }

  const pair = { key: spanOf(key), value: formatCounter(value) };
  const needsLease = before === missingCounter && ttlSec > 0;
  const newLease = needsLease ? { id: request.lease, ttlSec } : undefined;
  const error =
    (store.quotas.isEmpty ? undefined : plainPutRejection(store, pair)) ??
    (newLease && grantRejection(state, newLease));
  if (error !== undefined) return { kind: "rejected", error };

  const granted = newLease && grant(state, newLease, max !== undefined);
  store.write.begin();
  store.write.put(pair, granted?.id ?? before.lease);
  const revision = store.write.end();
  return { kind: "increment", revision, succeeded: true, value, grant: granted };
}

/** @returns undefined if the key has another kind of value. */
function readCounter(store: Store, key: Uint8Array): Counter | undefined {
  const version = store.read.version(key);
  if (version === undefined) return missingCounter;
  const row = store.read.peekShort(version, int64TextLengthMax);
  if (row === undefined) return undefined;

  const value = parseCanonicalInt64(toLatin1(row.value));
  return value === undefined ? undefined : { value, lease: row.lease };
}

/** The result is valid until the next call. */
function formatCounter(value: bigint): ByteSpan {
  const text = `${value}`;
  for (let i = 0; i < text.length; i++) digits[i] = text.charCodeAt(i);
  return { bytes: digits, from: 0, to: text.length };
}
