// A txn with many reads, executed in steps. Its compares and ranges all see the same revision.

import { minOf } from "../../base/collections/extremes.ts";
import type { Task } from "../../base/task.ts";
import type { Compare, RangeRequest, RequestOp, TxnRequest } from "../../protocol/proto/kv.ts";
import { sendBytesMax } from "../../protocol/proto/writer.ts";
import { allHoldAt } from "../apply/compare.ts";
import type { LongRangeOutcome, LongTxnOutcome, TxnOutcome } from "../apply/outcome.ts";
import { readTxn, revisionRejection } from "../apply/txn.ts";
import { keyRange } from "../mvcc/queries/rangeQuery.ts";
import { errNeedsSteps, ResponseBytes } from "../mvcc/queries/responseBytes.ts";
import type { Store } from "../mvcc/store.ts";
import { hasLongCompares, mayHaveLongCompares } from "./longCompares.ts";
import { keysToScan, type LongReadLimits, readRange } from "./longRange.ts";
import { beginReadAttempt, defaultReadBounds, type ReadBounds } from "./readBounds.ts";
import { type ReadProgress, ReadTask } from "./readTask.ts";

export type LongTxn = ReadTask<LongTxnOutcome>;

const createTask = (request: TxnRequest, limits: LongReadLimits, keys: number): LongTxn =>
  new ReadTask(
    (store, progress) => longTxn(store, request, limits, progress),
    (access) => access.rejection ?? access.txn(request),
    keys,
  );

function* longTxn(
  store: Store,
  { compare, success, failure }: TxnRequest,
  { bytesMax, bounds }: LongReadLimits,
  progress: ReadProgress,
): Task<LongTxnOutcome> {
  const { revision, compactedRevision } = store;
  const requested = selectRanges([...success, ...failure])
    .map((range) => range.revision)
    .filter((at) => at > 0 && at >= compactedRevision);
  const release = store.hold(minOf([revision, ...requested]));

  try {
    const succeeded = yield* allHoldAt(store, compare, { revision, step: bounds.step });
    const ranges = selectRanges(succeeded ? success : failure);
    for (const range of ranges) {
      const error = revisionRejection({ revision, compactedRevision }, range.revision);
      if (error !== undefined) throw error;
    }

    const size = new ResponseBytes(bytesMax);
    const results: LongRangeOutcome[] = [];
    for (const range of ranges) {
      yield;
      results.push(yield* readRange(store, range, { revision, bounds, size, progress }));
    }
    return { kind: "longTxn", revision, succeeded, results };
  } finally {
    release();
  }
}

/**
 * Executes a read-only txn at once, or prepares it for execution in steps.
 * @throws {EtcdError} as `readTxn`.
 */
export function beginTxn(
  store: Store,
  request: TxnRequest,
  { bytesMax, bounds = defaultReadBounds }: { bytesMax: number; bounds?: ReadBounds },
): TxnOutcome | LongTxn {
  const parts = { bytesMax: Math.min(bytesMax, sendBytesMax), bounds };
  const keys = txnKeysToScan(store, request);
  const isLong =
    keys >= bounds.singleStepKeysMax ||
    (mayHaveLongCompares(request) && hasLongCompares(store, request, bounds));
  if (isLong) return createTask(request, parts, keys);

  try {
    return readTxn(store, request, beginReadAttempt(parts.bytesMax, bounds));
  } catch (error) {
    if (error !== errNeedsSteps) throw error;
    return createTask(request, parts, keys);
  }
}

/** Number of keys to visit for the compares and the longer branch. */
function txnKeysToScan(store: Store, { compare, success, failure }: TxnRequest): number {
  const countKeys = (ops: readonly RequestOp[]): number =>
    selectRanges(ops).reduce((sum, request) => sum + keysToScan(store, request), 0);
  const guarded = compare.reduce((sum, guard) => sum + guardedKeys(store, guard), 0);
  return guarded + Math.max(countKeys(success), countKeys(failure));
}

function guardedKeys(store: Store, { key, rangeEnd }: Compare): number {
  return rangeEnd.length === 0 ? 1 : store.read.countVisited(keyRange(key, rangeEnd)).all;
}

const selectRanges = (ops: readonly RequestOp[]): readonly RangeRequest[] =>
  ops.flatMap((op) => (op.kind === "range" ? [op.request] : []));
