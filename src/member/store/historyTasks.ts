// Background tasks on the history of keys: finishing large deletions, removing compacted rows, and
// hashing.
import { EtcdError, errStopped, errTooManyRequests } from "../../base/errors.ts";
import type { Clock } from "../../base/ports.ts";
import { nextEvent, type Task } from "../../base/task.ts";
import type { HashKind, HashRun } from "../../state/mvcc/hash.ts";
import type { Store } from "../../state/mvcc/store.ts";
import type { MemberCounters } from "../counters.ts";
import type { Job, Scheduler } from "../scheduler.ts";
import type { HashCompletion } from "../service.ts";
import type { StoreLocks } from "./storeLocks.ts";

/** Rows or keys per step; this takes well below a millisecond. */
const stepRowsDefault = 256;
/** Most waiting hashes; further ones are rejected. */
const hashesMax = 64;
/** All members finish a large deletion at the same time, perhaps on the same processors. */
const settlePauseMs = 1;

interface HistoryTasksParts {
  readonly scheduler: Scheduler;
  readonly locks: StoreLocks;
  readonly clock: Clock;
  readonly counters: MemberCounters;
  /** The current store, which a snapshot replaces. */
  readonly store: () => Store;
  readonly stepRows: number | undefined;
}

interface HashRequest {
  readonly startMs: number;
  readonly revision: number;
  readonly kind: HashKind;
  readonly run: HashRun;
  readonly completion: HashCompletion;
}

export class HistoryTasks {
  readonly #parts: HistoryTasksParts;
  readonly #settling: Job;
  readonly #sweeping: Job;
  readonly #hashing: Job;
  readonly #hashes: HashRequest[] = [];
  readonly #waiters = new Set<{ readonly revision: number; readonly done: () => void }>();

  constructor(parts: HistoryTasksParts) {
    this.#parts = parts;
    this.#settling = parts.scheduler.job(() => this.#settle());
    this.#sweeping = parts.scheduler.job(() => this.#sweep());
    this.#hashing = parts.scheduler.job(() => this.#hash());
  }

  /** Starts the work that applied commands have left. */
  startPending(): void {
    const store = this.#parts.store();
    if (!store.isSettled) this.#settling.start();
    if (!store.compactionSettled) this.#sweeping.start();
  }

  addHash(revision: number, completion: HashCompletion, kind: HashKind): void {
    const { clock, store } = this.#parts;
    try {
      if (this.#hashes.length >= hashesMax) throw errTooManyRequests;
      const run = store().hash(revision, kind);
      this.#hashes.push({ startMs: clock.nowMs(), revision, kind, run, completion });
      this.#hashing.start();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      completion.onRefused(error);
    }
  }

  /** Calls back when the rows that a compaction at `revision` removes have left the store. */
  whenSwept(revision: number, done: () => void): void {
    if (revision <= this.#parts.store().sweptRevision) done();
    else this.#waiters.add({ revision, done });
  }

  /** Called when the store has written a batch. */
  onWritten(): void {
    const store = this.#parts.store();
    for (const waiter of this.#waiters) {
      if (store.sweptRevision < waiter.revision) continue;
      this.#waiters.delete(waiter);
      waiter.done();
    }
  }

  /** Continues on the store of a snapshot. Hashes start again. */
  onStoreReplaced(): void {
    for (const { revision, kind, completion } of this.#hashes.splice(0))
      this.addHash(revision, completion, kind);
    this.onWritten();
    this.startPending();
  }

  stop(): void {
    for (const { run, completion } of this.#hashes.splice(0)) {
      run.end();
      completion.onRefused(errStopped);
    }
    // These compactions are committed, so their callers get a normal response.
    for (const { done } of this.#waiters) done();
    this.#waiters.clear();
  }

  *#settle(): Task {
    while (this.#parts.store().settle()) yield settlePauseMs;
  }

  *#sweep(): Task {
    const { clock, counters, locks, store, stepRows = stepRowsDefault } = this.#parts;
    const startMs = clock.nowMs();
    for (let steps = 0; !store().compactionSettled; steps++) {
      if (!locks.canSweep()) yield locks.canSweep;
      const stepStartMs = clock.nowMs();
      const hasMore = store().sweep(stepRows);
      if (hasMore || steps === 0) {
        const pauseMs = clock.nowMs() - stepStartMs;
        counters.compactionPauseMs.observe(pauseMs);
        counters.compactionIndexPauseMs.observe(pauseMs);
      }
      yield hasMore ? undefined : nextEvent;
    }
    counters.lastCompactionMs = clock.nowMs();
    counters.compactionMs.observe(counters.lastCompactionMs - startMs);
  }

  *#hash(): Task {
    const { clock, counters, store, stepRows = stepRowsDefault } = this.#parts;
    for (let request = this.#hashes[0]; request !== undefined; request = this.#hashes[0]) {
      const result = request.run.step(stepRows);
      if (result !== undefined) {
        request.run.end();
        this.#hashes.shift();
        counters.hashSec.observe((clock.nowMs() - request.startMs) / 1000);
        request.completion.onHash({ ...result, revision: store().revision });
      }
      yield;
    }
  }
}
