// Background tasks on the key history: finishing large deletions, removing compacted rows, and
// hashing.
import { EtcdError, errStopped, errTooManyRequests } from "../../base/errors.ts";
import { nextEvent, type Task } from "../../base/task.ts";
import type { HashKind, HashRun } from "../../state/mvcc/checksums/hash.ts";
import type { Store } from "../../state/mvcc/store.ts";
import type { MemberContext } from "../context.ts";
import type { Job } from "../scheduler.ts";
import type { Completion, KeySpaceHash } from "../service.ts";
import type { Operation } from "./operations.ts";
import type { StoreLocks } from "./storeLocks.ts";

/** At most this many hashes wait; further ones are rejected. */
const hashesMax = 64;
/** Steps pause, since all members finish a large deletion at once, perhaps on shared processors. */
const settlePauseMs = 1;

/** How long a client that reads its response or events slowly may delay a needed compaction. */
export const compactionDelayMsMax = 5_000;
/** Any other delay is logged after this time. */
const heldLogMs = 60_000;

interface HashRequest {
  readonly startMs: number;
  readonly revision: number;
  readonly kind: HashKind;
  readonly run: HashRun;
  readonly completion: Completion<KeySpaceHash>;
}

export class HistoryTasks {
  readonly #context: MemberContext;
  readonly #locks: StoreLocks;
  readonly #settling: Job;
  readonly #sweeping: Job;
  readonly #hashing: Job;

  readonly #hashes: HashRequest[] = [];
  readonly #waiters = new Set<{ readonly revision: number; readonly done: () => void }>();
  #passStartMs = 0;
  #heldTicks = 0;

  constructor(context: MemberContext, locks: StoreLocks) {
    const { scheduler, state } = context;
    this.#context = context;
    this.#locks = locks;

    this.#settling = scheduler.job(() => this.#settle());
    this.#sweeping = scheduler.job(() => this.#sweep());
    this.#hashing = scheduler.job(() => this.#hash());
    state.onReplaced(() => this.#restart());
  }

  get #store(): Store {
    return this.#context.state.current.store;
  }

  get operations(): readonly Operation[] {
    const progress = this.#store.sweepProgress;
    return progress ? [{ kind: "compaction", ...progress, startMs: this.#passStartMs }] : [];
  }

  /** Starts the work that applied commands have left. */
  startPending(): void {
    const store = this.#store;
    if (!store.isSettled) this.#settling.start();
    if (!store.compactionSettled) this.#sweeping.start();
  }

  /**
   * Ends the responses that have delayed a compaction too long, if anything waits for it.
   * @param isSpaceNeeded whether the space of the compacted rows is needed.
   * @returns whether a response may delay it.
   */
  expireHolds(isSpaceNeeded: () => boolean): boolean {
    const { settings, ports, rateLimitedLog } = this.#context;
    const store = this.#store;
    const { tickMs } = settings.timing;
    this.#heldTicks = store.isCompactionHeld ? this.#heldTicks + 1 : 0;
    if (this.#heldTicks === 0) return false;
    if (this.#heldTicks === Math.ceil(heldLogMs / tickMs)) {
      ports.log.info("compacted history stays in the store until slow clients have read it");
    }

    const responses = store.expireHolds(compactionDelayMsMax / tickMs, () => {
      // The first count of a quota also waits for the compaction (quotaCounter.ts).
      const isNeeded = store.quotas.all.some(({ isNew }) => isNew) || isSpaceNeeded();
      return isNeeded ? store.compactedRevision : store.physicalRevision;
    });
    if (responses === 0) return true;

    const message = "ended long responses whose clients delayed a compaction";
    rateLimitedLog.warn("expired responses", message, { responses });
    ports.requestTurn();
    return true;
  }

  addHash(revision: number, completion: Completion<KeySpaceHash>, kind: HashKind): void {
    const { clock } = this.#context.ports;
    try {
      if (this.#hashes.length >= hashesMax) throw errTooManyRequests;
      const run = this.#store.hash(revision, kind);
      this.#hashes.push({ startMs: clock.nowMs(), revision, kind, run, completion });
      this.#hashing.start();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      completion.onRejected(error);
    }
  }

  /** Calls back when the rows that a compaction at `revision` removes have left the store. */
  whenSwept(revision: number, done: () => void): void {
    if (revision <= this.#store.sweptRevision) done();
    else this.#waiters.add({ revision, done });
  }

  /** Called when the store has written a batch. */
  onWritten(): void {
    const store = this.#store;
    for (const waiter of this.#waiters) {
      if (store.sweptRevision < waiter.revision) continue;
      this.#waiters.delete(waiter);
      waiter.done();
    }
  }

  /** Continues on the store of a snapshot. Hashes start again. */
  #restart(): void {
    for (const { revision, kind, completion } of this.#hashes.splice(0)) {
      this.addHash(revision, completion, kind);
    }
    this.onWritten();
    this.startPending();
  }

  stop(): void {
    for (const { run, completion } of this.#hashes.splice(0)) {
      run.end();
      completion.onRejected(errStopped);
    }
    // These compactions are committed, so their callers get a normal response.
    for (const { done } of this.#waiters) done();
    this.#waiters.clear();
  }

  *#settle(): Task {
    while (this.#store.settle()) yield settlePauseMs;
  }

  *#sweep(): Task {
    const { ports, counters, scheduler } = this.#context;
    const { clock } = ports;
    const startMs = clock.nowMs();

    for (let steps = 0; !this.#store.compactionSettled; steps++) {
      if (!this.#locks.canSweep()) yield this.#locks.canSweep;

      const stepStartMs = clock.nowMs();
      if (this.#store.sweepProgress === undefined) this.#passStartMs = stepStartMs;
      const hasMore = scheduler.repeat((rowsMax) => this.#store.sweep(rowsMax));
      if (hasMore || steps === 0) {
        const pauseMs = clock.nowMs() - stepStartMs;
        counters.compactionPauseMs.observe(pauseMs);
        counters.compactionIndexPauseMs.observe(pauseMs);
      }

      // A task that polls is owed a share of the time, which would lengthen the steps of the reads.
      if (this.#store.sweepWaitsForReads) yield () => !this.#store.sweepWaitsForReads;
      else yield hasMore ? undefined : nextEvent;
    }

    counters.lastCompactionMs = clock.nowMs();
    counters.compactionMs.observe(counters.lastCompactionMs - startMs);
  }

  *#hash(): Task {
    const { ports, counters, scheduler } = this.#context;
    const { clock } = ports;

    for (let request = this.#hashes[0]; request !== undefined; request = this.#hashes[0]) {
      const { run } = request;
      const result = scheduler.untilResult((rowsMax) => run.step(rowsMax));
      if (result !== undefined) {
        run.end();
        this.#hashes.shift();
        counters.hashSec.observe((clock.nowMs() - request.startMs) / 1000);
        request.completion.onResult({ ...result, revision: this.#store.revision });
      }
      yield;
    }
  }
}
