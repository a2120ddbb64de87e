// Controls when the store is rebuilt, and answers the callers that wait for it. The new store uses
// the same directory as a snapshot from a leader, which has priority.
import { Mistake } from "../../base/assert.ts";
import { errDefragmentFailed, errStopped, errTooManyRequests } from "../../base/errors.ts";
import type { Histogram } from "../../base/histogram.ts";
import type { Clock, Log } from "../../base/ports.ts";
import type { EngineBatch } from "../../storage/engine.ts";
import type { IncomingStore, StoreBackend } from "../../storage/storeBackend.ts";
import type { DefragmentCompletion } from "../service.ts";
import { StoreCopy } from "./storeCopy.ts";

/** Most waiting callers; further ones are refused. */
export const defragmentsMax = 64;
/**
 * How often a copy is restarted because of too many changes. After that, writes pause until it is
 * complete.
 */
export const copiesAnewMax = 3;

/** How far the rows removed by compactions are deleted from the store. */
export interface CompactionState {
  readonly compactedRevision: number;
  readonly sweptRevision: number;
}

export interface DefragmentParts {
  readonly home: StoreBackend;
  readonly clock: Clock;
  readonly log: Log;
  readonly wake: () => void;
  /** Called when the member cannot continue. */
  readonly fail: (error: Error) => void;
  /** Whether a snapshot is being received. */
  readonly isReceiving: () => boolean;
  /** See StoreCopy. */
  readonly isHeld: () => boolean;
  readonly changedKeysMax?: number;
  readonly compaction: () => CompactionState;
  /** Records the duration of each successful defragmentation. */
  readonly tookSec: Histogram;
}

export class Defragment {
  readonly #parts: DefragmentParts;
  #waiting: DefragmentCompletion[] = [];
  #copy: StoreCopy | undefined;
  #startMs = 0;
  /** The compacted revision at the first request. The copy starts when its rows are deleted. */
  #compactedFirst: number | undefined;
  #timesAnew = 0;

  constructor(parts: DefragmentParts) {
    this.#parts = parts;
  }

  /**
   * Whether a copy is in progress. No compacted row may be deleted meanwhile, since each would have
   * to be looked up again.
   */
  get isUnderWay(): boolean {
    return this.#copy !== undefined;
  }

  /** Whether an idle store must stay idle. */
  get holdsStore(): boolean {
    return this.#copy?.holdsStore === true;
  }

  /**
   * A request during a defragmentation gets the result of that one, which also leaves no free
   * pages.
   */
  add(completion: DefragmentCompletion): void {
    if (this.#waiting.length >= defragmentsMax) completion.onRefused(errTooManyRequests);
    else this.#waiting.push(completion);
  }

  /** Called when the store has completed a batch. */
  onBatch(batch: EngineBatch): void {
    this.#copy?.onBatch(batch);
    if (this.#copy?.isFlooded !== true) return;
    if (this.#timesAnew++ < copiesAnewMax) this.giveWay();
    else this.#copy.rest();
    this.#parts.wake();
  }

  /** @param isStoreIdle whether the store has finished all batches. */
  turn(isStoreIdle: boolean): void {
    if (this.#copy === undefined && this.#waiting.length > 0 && this.#mayBegin()) this.#begin();
    this.#copy?.turn(isStoreIdle);
  }

  /**
   * Cancels the copy, since a snapshot needs its directory. The copy restarts later.
   *
   * @returns false if the store is just being replaced.
   */
  giveWay(): boolean {
    if (this.#copy?.isReplacing === true) return false;
    this.#copy?.abandon();
    this.#copy = undefined;
    return true;
  }

  stop(): void {
    this.giveWay();
    for (const { onRefused } of this.#take()) onRefused(errStopped);
  }

  // Do not wait for later compactions: they may follow each other faster than their rows are
  // deleted.
  #mayBegin(): boolean {
    const { compactedRevision, sweptRevision } = this.#parts.compaction();
    this.#compactedFirst ??= compactedRevision;
    return sweptRevision >= this.#compactedFirst && !this.#parts.isReceiving();
  }

  #begin(): void {
    const { home, clock, wake, isHeld, changedKeysMax } = this.#parts;
    this.#compactedFirst = undefined;
    const incoming = this.#beginIncoming();
    if (incoming === undefined) return;
    this.#startMs = clock.nowMs();
    this.#copy = new StoreCopy({
      engine: home.engine,
      incoming,
      clock,
      wake,
      isHeld,
      ...(changedKeysMax !== undefined && { changedKeysMax }),
      onFailed: (error) => this.#onFailed(error),
      onReplaced: (error) => this.#onReplaced(error),
    });
  }

  #beginIncoming(): IncomingStore | undefined {
    try {
      return this.#parts.home.begin();
    } catch (error) {
      if (!(error instanceof Error) || error instanceof Mistake) throw error;
      this.#onFailed(error);
      return undefined;
    }
  }

  /** The store in use is unchanged, for example if the disk is full. */
  #onFailed({ message }: Error): void {
    this.#copy = undefined;
    this.#parts.log.warn("could not defragment", { why: message });
    for (const { onRefused } of this.#take()) onRefused(errDefragmentFailed(message));
  }

  #onReplaced(error: Error | undefined): void {
    const { clock, log, fail, home, tookSec } = this.#parts;
    this.#copy = undefined;
    if (error !== undefined) {
      fail(error);
      return;
    }
    const tookMs = clock.nowMs() - this.#startMs;
    tookSec.observe(tookMs / 1000);
    const bytes = home.engine.size().allocatedBytes;
    log.info("finished defragmenting", { bytes, took: `${tookMs}ms` });
    for (const { onDone } of this.#take()) onDone();
  }

  #take(): readonly DefragmentCompletion[] {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#compactedFirst = undefined;
    this.#timesAnew = 0;
    return waiting;
  }
}
