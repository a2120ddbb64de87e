// A range with many keys or bytes, read and encoded in steps, so that other requests need not wait
// for all of it. The response shows the state at one revision, as if it had been read at once.

import type { Revision } from "../../base/brand.ts";
import { errSortTooLarge } from "../../base/errors.ts";
import type { Task } from "../../base/task.ts";
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import { sendBytesMax } from "../../protocol/proto/writer.ts";
import type { LongRangeOutcome, RangeOutcome } from "../apply/outcome.ts";
import { isByKey, keyRange, Order, Target } from "../mvcc/queries/rangeQuery.ts";
import { errNeedsSteps, ResponseBytes } from "../mvcc/queries/responseBytes.ts";
import type { Store } from "../mvcc/store.ts";
import { range } from "./range.ts";
import { beginReadAttempt, defaultReadBounds, type ReadBounds } from "./readBounds.ts";
import { type ReadProgress, ReadTask } from "./readTask.ts";
import { ResponseRows } from "./responseRows.ts";

export interface LongReadLimits {
  /** The maximum size of the encoded rows. A longer response is rejected. */
  readonly bytesMax: number;
  readonly bounds: ReadBounds;
}

/** With `shouldYield`, a range is read at once only if it is this much shorter than usual. */
const yieldingDivisor = 8;

export type LongRange = ReadTask<LongRangeOutcome>;

/** @throws {EtcdError} for a compacted or future revision, or a response that is too large. */
function* longRange(
  store: Store,
  request: RangeRequest,
  { bytesMax, bounds }: LongReadLimits,
  progress: ReadProgress,
): Task<LongRangeOutcome> {
  const error = store.read.rejectionAt(request.revision);
  if (error !== undefined) throw error;

  const { revision } = store;
  const release = store.hold(request.revision > 0 ? request.revision : revision);
  try {
    return yield* readRange(store, request, {
      revision,
      bounds,
      size: new ResponseBytes(bytesMax),
      progress,
    });
  } finally {
    release();
  }
}

interface RangeContext {
  readonly revision: Revision;
  readonly bounds: ReadBounds;
  /** The size of the whole response, which may have several ranges. */
  readonly size: ResponseBytes;
  readonly progress: ReadProgress;
}

/** Reads and encodes one range of a response at `revision`. The caller holds the history. */
export function* readRange(
  store: Store,
  request: RangeRequest,
  { revision, bounds, size, progress }: RangeContext,
): Task<LongRangeOutcome> {
  const { keptBytesMax = Infinity, sortBytesMax = Infinity } = bounds;
  const source = store.read.source(request, request.revision > 0 ? request.revision : revision);
  const steps = source.open();
  const rows = new ResponseRows(source);

  for (;;) {
    rows.measure(steps, bounds.step, size);
    size.expect(steps.waitingBytes);
    if (rows.sortBytes > sortBytesMax) throw errSortTooLarge(sortBytesMax);
    if (size.bytes > keptBytesMax) {
      rows.drop();
      progress.streamedBytes = rows.memoryBytes;
    }
    if (rows.isMeasured) break;
    yield;
  }

  const { rowCount, parts } = rows;
  return { kind: "longRange", revision, rowCount, parts, more: steps.more, count: steps.count };
}

/**
 * Reads a range at once, or prepares it for reading in steps.
 * @throws {EtcdError} as `range`.
 */
export function beginRange(
  store: Store,
  request: RangeRequest,
  { bytesMax, bounds = defaultReadBounds }: { bytesMax: number; bounds?: ReadBounds },
): RangeOutcome | LongRange {
  const parts = { bytesMax: Math.min(bytesMax, sendBytesMax), bounds };
  if (request.rangeEnd.length === 0) {
    return range(store, request, new ResponseBytes(parts.bytesMax));
  }

  const keys = keysToScan(store, request);
  // Only the steps can ask for rows that are selected by sorting.
  const isLong =
    keys >= bounds.singleStepKeysMax ||
    (keys > bounds.singleStepKeysMax / yieldingDivisor && bounds.shouldYield?.() === true) ||
    (isSorted(request) && store.read.mayWait(request));
  if (isLong) return startLongRange(store, request, parts, keys);

  try {
    return range(store, request, beginReadAttempt(parts.bytesMax, bounds));
  } catch (error) {
    if (error !== errNeedsSteps) throw error;
    return startLongRange(store, request, parts, keys);
  }
}

const isSorted = ({ countOnly, sortTarget, sortOrder }: RangeRequest): boolean =>
  !countOnly && (sortTarget !== Target.key || sortOrder === Order.descend);

function startLongRange(
  store: Store,
  request: RangeRequest,
  parts: LongReadLimits,
  keys: number,
): LongRange {
  const rejection = store.read.rejectionAt(request.revision);
  if (rejection !== undefined) throw rejection;

  store.read.noteRange();
  return new ReadTask(
    (current, progress) => longRange(current, request, parts, progress),
    (access) => access.read(request),
    keys,
  );
}

/** Number of keys to visit, including deleted ones. Infinity if values must be read for sorting. */
export function keysToScan(store: Store, request: RangeRequest): number {
  const { key, rangeEnd, revision, limit, countOnly, sortTarget } = request;
  if (rangeEnd.length === 0) return 1;
  const isCurrent = revision <= 0 || revision >= store.revision;
  if (countOnly && isCurrent) return 0;
  if (sortTarget === Target.value && !countOnly) return Number.POSITIVE_INFINITY;

  const readRevision = isCurrent ? undefined : revision;
  const { dead, all } = store.read.countVisited(keyRange(key, rangeEnd), readRevision);
  const stopsAtLimit = limit > 0 && isCurrent && isByKey(request);
  return stopsAtLimit ? Math.min(all, limit + dead) : all;
}
