// Put and deleteRange within an open transaction, and the checks before a put.

import { noLease } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { type EtcdError, errKeyNotFound, errLeaseNotFound } from "../../base/errors.ts";
import type { DeleteRangeRequest, PutRequest } from "../../protocol/proto/kv.ts";
import type { PlainPut } from "../../protocol/proto/plainPut.ts";
import { toKeyValueSpans } from "../../protocol/proto/row.ts";
import { PreviousRows } from "../mvcc/queries/previousRows.ts";
import { keyRange } from "../mvcc/queries/rangeQuery.ts";
import type { ReadBudget } from "../mvcc/queries/readBudget.ts";
import type { Store } from "../mvcc/store.ts";
import type { DeleteRangeOutcome, PutOutcome } from "./outcome.ts";

const noRows: readonly Uint8Array[] = [];

/** Rejects a put with a lease that does not exist. */
export function leaseRejection(store: Store, request: PutRequest): EtcdError | undefined {
  if (request.lease === noLease || store.leases.exists(request.lease)) return undefined;
  return errLeaseNotFound;
}

/** Rejects a put that keeps the value or lease of a key that does not exist. */
export function keyRejection(store: Store, request: PutRequest): EtcdError | undefined {
  if (!request.ignoreValue && !request.ignoreLease) return undefined;
  return store.read.version(request.key) === undefined ? errKeyNotFound : undefined;
}

/** @returns the outcome without a previous row, or undefined if it is not needed. */
export function put(
  store: Store,
  request: PutRequest,
  needsOutcome: boolean,
): PutOutcome | undefined {
  const { key, ignoreValue, ignoreLease } = request;
  // A missing key is only possible if a txn deletes it before this put. The checks cannot see that,
  // and it must not stop the member.
  const version = ignoreValue || ignoreLease ? store.read.version(key) : undefined;
  let { lease } = request;
  if (ignoreLease) lease = version === undefined ? noLease : store.read.readLease(version);

  if (ignoreValue && version !== undefined) store.write.copy(key, version, lease);
  else store.write.put(toKeyValueSpans(key, ignoreValue ? emptyBytes : request.value), lease);
  return needsOutcome ? { kind: "put", revision: store.revision, prevRow: undefined } : undefined;
}

/** Executes a put that returns the previous row, which may have to be read after the write. */
export function putWithPrevious(store: Store, request: PutRequest, budget: ReadBudget): PutOutcome {
  const previous = new PreviousRows(budget);
  store.write.notePrevious(request.key, previous);
  put(store, request, false);

  const outcome = { kind: "put", revision: store.revision, prevRow: previous.rows[0] } as const;
  const held = previous.hold();
  return held === undefined ? outcome : { ...outcome, held };
}

/**
 * Executes a put as a complete transaction.
 * @returns undefined if the outcome is not needed.
 */
export function putPlain(
  store: Store,
  plain: PlainPut,
  needsOutcome: boolean,
): PutOutcome | undefined {
  const { write } = store;
  write.begin();
  write.put(plain, noLease);
  const revision = write.end();
  return needsOutcome ? { kind: "put", revision, prevRow: undefined } : undefined;
}

/** @param budget undefined if the outcome is not needed. */
export function deleteRange(
  store: Store,
  request: DeleteRangeRequest,
  budget: ReadBudget | undefined,
): DeleteRangeOutcome | undefined {
  const prev = request.prevKv && budget ? new PreviousRows(budget) : undefined;
  const deleted =
    request.rangeEnd.length === 0
      ? store.write.deleteKey(request.key, prev)
      : store.write.deleteRange(keyRange(request.key, request.rangeEnd), prev);
  if (budget === undefined) return undefined;

  const { revision } = store;
  const prevRows = prev?.rows ?? noRows;
  const held = prev?.hold();
  if (held === undefined) return { kind: "deleteRange", revision, deleted, prevRows };
  return { kind: "deleteRange", revision, deleted, prevRows: noRows, held };
}
