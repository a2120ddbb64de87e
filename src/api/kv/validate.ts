// Checks requests before they enter the log. Each function returns the error, or undefined if the
// request is valid. The order of the checks is that of etcd 3.5, since clients see the first error.

import { noLease } from "../../base/brand.ts";
import {
  type EtcdError,
  errDuplicateKey,
  errEmptyKey,
  errInvalidSortOption,
  errKeyNotFound,
  errLeaseProvided,
  errRequestTooLarge,
  errTooManyOps,
  errValueProvided,
} from "../../base/errors.ts";
import { defaultRequestLimits } from "../../base/requestLimits.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../protocol/proto/kv.ts";
import { SortTarget } from "../../protocol/proto/kv.ts";
import { varintBytes } from "../../protocol/proto/writer.ts";
import { writesCollide } from "./overlap.ts";

/**
 * Bytes that etcd adds to a request, apart from its length: a header with an id of nine bytes (13),
 * and a field tag. Every second member of etcd has ids of ten bytes and adds one more.
 */
const raftRequestBytes = 14;

/** etcd checks the size of the encoded log entry, so this check must be the last. */
export function checkSize(
  message: Uint8Array,
  requestBytesMax = defaultRequestLimits.requestBytesMax,
): EtcdError | undefined {
  const { length } = message;
  const bytes = raftRequestBytes + varintBytes(length, 0) + length;
  return bytes > requestBytesMax ? errRequestTooLarge : undefined;
}

/**
 * An unknown sort order means no order, as in etcd 3.5. An unknown sort target is rejected, as in
 * etcd 3.6; 3.5 crashes.
 */
export function checkRange(request: RangeRequest): EtcdError | undefined {
  if (request.key.length === 0) return errEmptyKey;
  const target = request.sortTarget;
  return target < SortTarget.key || target > SortTarget.value ? errInvalidSortOption : undefined;
}

export function checkPut(request: PutRequest): EtcdError | undefined {
  if (request.key.length === 0) return errEmptyKey;
  if (request.ignoreValue && request.value.length > 0) return errValueProvided;
  if (request.ignoreLease && request.lease !== noLease) return errLeaseProvided;
  return undefined;
}

export function checkDeleteRange(request: DeleteRangeRequest): EtcdError | undefined {
  return request.key.length === 0 ? errEmptyKey : undefined;
}

/** Checks both branches with all nested transactions, and then whether the writes conflict. */
export function checkTxn(
  request: TxnRequest,
  opsMax = defaultRequestLimits.txnOpsMax,
): EtcdError | undefined {
  const rejection = checkTxnOps(request, opsMax);
  if (rejection !== undefined) return rejection;

  const collide = writesCollide(request.success) || writesCollide(request.failure);
  return collide ? errDuplicateKey : undefined;
}

function checkTxnOps(request: TxnRequest, opsMax: number): EtcdError | undefined {
  const { compare, success, failure } = request;
  const ops = Math.max(compare.length, success.length, failure.length);
  if (ops > opsMax) return errTooManyOps;

  for (const { key } of compare) {
    if (key.length === 0) return errEmptyKey;
  }
  return checkOps(success, opsMax - ops) ?? checkOps(failure, opsMax - ops);
}

function checkOps(ops: readonly RequestOp[], opsLeft: number): EtcdError | undefined {
  for (const op of ops) {
    const rejection = checkOp(op, opsLeft);
    if (rejection !== undefined) return rejection;
  }
  return undefined;
}

function checkOp(op: RequestOp, opsLeft: number): EtcdError | undefined {
  switch (op.kind) {
    case "range":
      return checkRange(op.request);
    case "put":
      return checkPut(op.request);
    case "deleteRange":
      return checkDeleteRange(op.request);
    case "txn":
      return checkTxnOps(op.request, opsLeft);
    case "none":
      return errKeyNotFound;
  }
}
