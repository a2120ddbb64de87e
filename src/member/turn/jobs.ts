// Long work that is done in small steps between turns: hashes of the content, and the removal of
// compacted history.
import type { Revision } from "../../base/brand.ts";
import { EtcdError, errTooManyRequests } from "../../base/errors.ts";
import type { Histogram } from "../../base/histogram.ts";
import type { Clock } from "../../base/ports.ts";
import type { HashKind, HashRun } from "../../state/mvcc/hash.ts";
import type { HashCompletion } from "../service.ts";

/** Rows or keys per step; this takes well below a millisecond. */
export const stepUnitsMax = 256;
/** Most waiting hashes; further ones are refused. */
export const hashesMax = 64;

/** Long work of the state machine. */
export interface Chores {
  readonly revision: Revision;
  /** @throws {EtcdError} if the revision is compacted or in the future. */
  hash(revision: number, kind: HashKind): HashRun;
  /** @returns whether another step has something to do now. */
  sweep(unitsMax: number): boolean;
  /** Whether all rows of the last compaction are deleted from the engine. */
  readonly compactionSettled: boolean;
}

/** Durations of the work, and the end of the last compaction by the member's clock. */
export interface JobsCounters {
  readonly hashSec: Histogram;
  readonly compactionPauseMs: Histogram;
  readonly compactionIndexPauseMs: Histogram;
  readonly compactionMs: Histogram;
  lastCompactionMs: number;
}

interface HashJob {
  readonly startMs: number;
  /** The requested revision. */
  readonly at: number;
  readonly kind: HashKind;
  readonly run: HashRun;
  readonly completion: HashCompletion;
}

export class Jobs {
  readonly #clock: Clock;
  readonly #tally: JobsCounters;
  /** Start of the current compaction; negative if there is none. */
  #sweepingSinceMs = -1;
  #chores: Chores;
  #hashes: HashJob[] = [];
  #settleWaiters: (() => void)[] = [];

  constructor(chores: Chores, { clock, tally }: { clock: Clock; tally: JobsCounters }) {
    this.#clock = clock;
    this.#tally = tally;
    this.#chores = chores;
  }

  addHash(revision: number, completion: HashCompletion, kind: HashKind): void {
    if (this.#hashes.length >= hashesMax) {
      completion.onRefused(errTooManyRequests);
      return;
    }
    try {
      const startMs = this.#clock.nowMs();
      const run = this.#chores.hash(revision, kind);
      this.#hashes.push({ startMs, at: revision, kind, run, completion });
    } catch (error) {
      completion.onRefused(refusalOf(error));
    }
  }

  /** Restarts the hashes on the newer state that has replaced the old one. */
  rebind(chores: Chores): void {
    this.#chores = chores;
    const hashes = this.#hashes;
    this.#hashes = [];
    for (const { at, kind, completion } of hashes) this.addHash(at, completion, kind);
  }

  addCompactionWaiter(done: () => void): void {
    this.#settleWaiters.push(done);
  }

  /**
   * Does one small step of each job.
   *
   * @param maySweep whether compacted rows may be deleted now.
   * @returns whether there is more to do now.
   */
  step(maySweep: boolean): boolean {
    const isSettled = this.#chores.compactionSettled;
    const sweeping = isSettled ? this.#endSweep() : maySweep && this.#sweep();
    if (this.#settleWaiters.length > 0 && this.#chores.compactionSettled) this.#settle();
    return this.#stepHash() || sweeping;
  }

  refuseAll(error: EtcdError): void {
    const hashes = this.#hashes;
    this.#hashes = [];
    for (const { run, completion } of hashes) {
      run.end();
      completion.onRefused(error);
    }
    // The compactions that these callers wait for are committed, so the callers get a normal
    // answer.
    this.#settle();
  }

  #sweep(): boolean {
    const startMs = this.#clock.nowMs();
    const isFirst = this.#sweepingSinceMs < 0;
    if (isFirst) this.#sweepingSinceMs = startMs;
    const sweeping = this.#chores.sweep(stepUnitsMax);
    if (!sweeping && !isFirst) return false;
    const pauseMs = this.#clock.nowMs() - startMs;
    this.#tally.compactionPauseMs.observe(pauseMs);
    this.#tally.compactionIndexPauseMs.observe(pauseMs);
    return sweeping;
  }

  #endSweep(): false {
    if (this.#sweepingSinceMs < 0) return false;
    const nowMs = this.#clock.nowMs();
    this.#tally.compactionMs.observe(nowMs - this.#sweepingSinceMs);
    this.#tally.lastCompactionMs = nowMs;
    this.#sweepingSinceMs = -1;
    return false;
  }

  #settle(): void {
    const waiters = this.#settleWaiters;
    this.#settleWaiters = [];
    for (const done of waiters) done();
  }

  #stepHash(): boolean {
    const job = this.#hashes[0];
    if (job === undefined) return false;
    const result = job.run.step(stepUnitsMax);
    if (result === undefined) return true;
    job.run.end();
    this.#hashes.shift();
    this.#tally.hashSec.observe((this.#clock.nowMs() - job.startMs) / 1000);
    job.completion.onHash({ ...result, revision: this.#chores.revision });
    return this.#hashes.length > 0;
  }
}

function refusalOf(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  throw error;
}
