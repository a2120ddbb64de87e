// A txn with many reads, executed in steps: its compares and ranges all see the state at one
// revision.

import type { Revision } from "../../base/brand.ts";
import type { Compare, RangeRequest, RequestOp, TxnRequest } from "../../protocol/proto/kv.ts";
import { sendBytesMax } from "../../protocol/proto/writer.ts";
import { keyRange } from "../mvcc/rangeQuery.ts";
import type { StepBounds } from "../mvcc/rangeSteps.ts";
import { ResponseBytes } from "../mvcc/responseBytes.ts";
import type { Store } from "../mvcc/store.ts";
import { GuardRun } from "./compare.ts";
import { hasLongCompares, mayHaveLongCompares } from "./longCompares.ts";
import { keysToLookAt, RangeReading } from "./longRange.ts";
import type { LongRangeOutcome, LongTxnOutcome, TxnOutcome } from "./outcome.ts";
import { bytesOfAttempt, defaultReadBounds, type ReadBounds } from "./readBounds.ts";
import { readTxn, revisionRefusal } from "./txn.ts";

interface LongTxnParts {
  readonly bytesMax: number;
  readonly step: StepBounds;
}

export class LongTxn {
  readonly request: TxnRequest;
  readonly #parts: LongTxnParts;
  #run: TxnRun | undefined;
  #letGo = (): void => {};

  constructor(request: TxnRequest, parts: LongTxnParts) {
    this.request = request;
    this.#parts = parts;
  }

  /** Like `LongRange.step`. */
  step(store: Store): LongTxnOutcome | undefined {
    const run = this.#run?.store === store ? this.#run : this.#begin(store);
    return run.step(this.#parts.step);
  }

  /** Like `LongRange.end`. */
  end(): void {
    this.#letGo();
  }

  #begin(store: Store): TxnRun {
    this.#letGo();
    const run = new TxnRun(store, this.request, this.#parts.bytesMax);
    this.#letGo = store.hold(run.oldestRevision);
    this.#run = run;
    return run;
  }
}

class TxnRun {
  readonly store: Store;
  readonly #request: TxnRequest;
  readonly #answer: ResponseBytes;
  readonly #revision: Revision;
  readonly #compacted: number;
  readonly #results: LongRangeOutcome[] = [];
  #guards: GuardRun | undefined;
  #ranges: readonly RangeRequest[] = [];
  #reading: RangeReading | undefined;
  #succeeded = true;

  constructor(store: Store, request: TxnRequest, bytesMax: number) {
    this.store = store;
    this.#request = request;
    this.#answer = new ResponseBytes(bytesMax);
    this.#revision = store.revision;
    this.#compacted = store.compactedRevision;
    this.#guards = new GuardRun(store, request.compare, store.revision);
  }

  /** The oldest revision that the txn may have to read. */
  get oldestRevision(): number {
    const { success, failure } = this.#request;
    const asked = [...rangesOf(success), ...rangesOf(failure)]
      .map(({ revision }) => revision)
      .filter((revision) => revision > 0 && revision >= this.#compacted);
    return Math.min(this.#revision, ...asked);
  }

  step(bounds: StepBounds): LongTxnOutcome | undefined {
    if (this.#guards !== undefined) this.#guard(this.#guards, bounds);
    else this.#read(bounds);
    if (this.#guards !== undefined || this.#results.length < this.#ranges.length) return undefined;
    const revision = this.#revision;
    return { kind: "longTxn", revision, succeeded: this.#succeeded, results: this.#results };
  }

  #guard(guards: GuardRun, bounds: StepBounds): void {
    const holds = guards.step(bounds);
    if (holds === undefined) return;
    this.#guards = undefined;
    this.#succeeded = holds;
    this.#ranges = rangesOf(holds ? this.#request.success : this.#request.failure);
    const floor = { revision: this.#revision, compactedRevision: this.#compacted };
    for (const { revision } of this.#ranges) {
      const refusal = revisionRefusal(floor, revision);
      if (refusal !== undefined) throw refusal;
    }
  }

  #read(bounds: StepBounds): void {
    const request = this.#ranges[this.#results.length];
    if (request === undefined) return;
    this.#reading ??= new RangeReading(
      this.store.read.steps(request, request.revision > 0 ? request.revision : this.#revision),
      { revision: this.#revision, answer: this.#answer },
    );
    const result = this.#reading.step(bounds);
    if (result === undefined) return;
    this.#results.push(result);
    this.#reading = undefined;
  }
}

/**
 * Executes a txn that only reads at once, or prepares it for execution in steps.
 * @throws {EtcdError} as `readTxn`.
 */
export function beginTxn(
  store: Store,
  request: TxnRequest,
  { bytesMax, bounds = defaultReadBounds }: { bytesMax: number; bounds?: ReadBounds },
): TxnOutcome | LongTxn {
  const parts = { bytesMax: Math.min(bytesMax, sendBytesMax), step: bounds.step };
  const isLong =
    txnKeysToLookAt(store, request) >= bounds.keysAtOnce ||
    (mayHaveLongCompares(request) && hasLongCompares(store, request, bounds));
  if (isLong) return new LongTxn(request, parts);
  const answer = bytesOfAttempt(parts.bytesMax, bounds);
  try {
    return readTxn(store, request, answer);
  } catch (error) {
    if (!answer.isOver || parts.bytesMax <= bounds.bytesAtOnce) throw error;
    return new LongTxn(request, parts);
  }
}

/** Number of keys to visit for the compares and the longer branch. */
function txnKeysToLookAt(store: Store, { compare, success, failure }: TxnRequest): number {
  const keysOf = (ops: readonly RequestOp[]): number =>
    rangesOf(ops).reduce((sum, request) => sum + keysToLookAt(store, request), 0);
  const guarded = compare.reduce((sum, guard) => sum + guardedKeys(store, guard), 0);
  return guarded + Math.max(keysOf(success), keysOf(failure));
}

function guardedKeys(store: Store, { key, rangeEnd }: Compare): number {
  return rangeEnd.length === 0 ? 1 : store.read.countDead(keyRange(key, rangeEnd)).all;
}

const rangesOf = (ops: readonly RequestOp[]): readonly RangeRequest[] =>
  ops.flatMap((op) => (op.kind === "range" ? [op.request] : []));
