// A range with many keys or bytes, read and encoded in steps, so that other requests need not wait
// for all of it. The answer shows the state at one revision, as if it had been read at once.
import type { Revision } from "../../base/brand.ts";
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import { encodeRows } from "../../protocol/proto/rangeParts.ts";
import { sendBytesMax } from "../../protocol/proto/writer.ts";
import { isByKey, keyRange, Target } from "../mvcc/rangeQuery.ts";
import type { RangeSteps, StepBounds } from "../mvcc/rangeSteps.ts";
import { ResponseBytes } from "../mvcc/responseBytes.ts";
import type { Store } from "../mvcc/store.ts";
import type { LongRangeOutcome, RangeOutcome } from "./outcome.ts";
import { range } from "./range.ts";
import { bytesOfAttempt, defaultReadBounds, type ReadBounds } from "./readBounds.ts";

interface LongRangeParts {
  /** Most bytes of encoded rows; a longer answer is refused. */
  readonly bytesMax: number;
  readonly step: StepBounds;
}

export class LongRange {
  readonly request: RangeRequest;
  readonly #parts: LongRangeParts;
  #store: Store | undefined;
  #reading: RangeReading | undefined;
  #letGo = (): void => {};

  constructor(request: RangeRequest, parts: LongRangeParts) {
    this.request = request;
    this.#parts = parts;
  }

  /**
   * @param store the present store. After a snapshot it is another one, and reading starts again.
   * @returns the complete answer after the last step.
   * @throws {EtcdError} for a compacted or future revision, in the first step, or for an answer
   * that is too large.
   */
  step(store: Store): LongRangeOutcome | undefined {
    const reading = store === this.#store ? this.#reading : undefined;
    return (reading ?? this.#begin(store)).step(this.#parts.step);
  }

  /**
   * Releases the revision for compaction. Call it after the last step, also if reading was
   * interrupted.
   */
  end(): void {
    this.#letGo();
  }

  #begin(store: Store): RangeReading {
    this.#letGo();
    const { revision } = this.request;
    const refusal = store.read.refusalAt(revision);
    if (refusal !== undefined) throw refusal;
    this.#store = store;
    const at = revision > 0 ? revision : store.revision;
    this.#letGo = store.hold(at);
    this.#reading = new RangeReading(store.read.steps(this.request, at), {
      revision: store.revision,
      answer: new ResponseBytes(this.#parts.bytesMax),
    });
    return this.#reading;
  }
}

/** One range that is being read for an answer. */
export class RangeReading {
  readonly #steps: RangeSteps;
  /** Revision for the header. */
  readonly #revision: Revision;
  readonly #answer: ResponseBytes;
  readonly #parts: Uint8Array[] = [];
  #rowCount = 0;

  /** @param where.answer the answer that contains the range. */
  constructor(
    steps: RangeSteps,
    where: { readonly revision: Revision; readonly answer: ResponseBytes },
  ) {
    this.#steps = steps;
    this.#revision = where.revision;
    this.#answer = where.answer;
  }

  /**
   * @returns the range once it is complete.
   * @throws {EtcdError} if the answer is too large.
   */
  step(bounds: StepBounds): LongRangeOutcome | undefined {
    const rows: Uint8Array[] = [];
    const hasMore = this.#steps.step(bounds, rows);
    if (rows.length > 0) {
      const part = encodeRows(rows);
      this.#answer.add(part);
      this.#parts.push(part);
      this.#rowCount += rows.length;
    }
    this.#answer.expect(this.#steps.waitingBytes);
    if (hasMore) return undefined;
    return {
      kind: "longRange",
      revision: this.#revision,
      rowCount: this.#rowCount,
      parts: this.#parts,
      more: this.#steps.more,
      count: this.#steps.count,
    };
  }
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
  const parts = { bytesMax: Math.min(bytesMax, sendBytesMax), step: bounds.step };
  if (request.rangeEnd.length === 0)
    return range(store, request, new ResponseBytes(parts.bytesMax));
  if (keysToLookAt(store, request) >= bounds.keysAtOnce) return begun(store, request, parts);
  const answer = bytesOfAttempt(parts.bytesMax, bounds);
  try {
    return range(store, request, answer);
  } catch (error) {
    if (!answer.isOver || parts.bytesMax <= bounds.bytesAtOnce) throw error;
    return begun(store, request, parts);
  }
}

function begun(store: Store, request: RangeRequest, parts: LongRangeParts): LongRange {
  const refusal = store.read.refusalAt(request.revision);
  if (refusal !== undefined) throw refusal;
  store.read.noteRange();
  return new LongRange(request, parts);
}

/** Number of keys to visit, including deleted ones. Infinity if values must be read for sorting. */
export function keysToLookAt(store: Store, request: RangeRequest): number {
  const { key, rangeEnd, revision, limit, countOnly, sortTarget } = request;
  if (rangeEnd.length === 0) return 1;
  const isOfNow = revision <= 0 || revision >= store.revision;
  if (countOnly && isOfNow) return 0;
  if (sortTarget === Target.value && !countOnly) return Number.POSITIVE_INFINITY;
  const { dead, all } = store.read.countDead(keyRange(key, rangeEnd));
  return limit > 0 && isOfNow && isByKey(request) ? Math.min(all, limit + dead) : all;
}
