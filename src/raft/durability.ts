// Tracks which writes of the log are on disk.
import { LogIndex, type MemberId, type Term } from "../base/brand.ts";

interface Write {
  readonly number: number;
  readonly term: Term;
  readonly vote: MemberId;
  /** Tick at which the write began. */
  readonly tick: number;
  /** Last index that this write makes durable; lowered when the log is truncated below it. */
  index: LogIndex;
  /** Tick at which other members were first seen to have committed entries that wait for it. */
  overtakenTick: number | undefined;
}

/**
 * Writes are numbered from 1 and complete in order: a completion covers all writes before it.
 *
 * Index and term cannot identify a write: a follower may write entries 5..9, truncate them at 7,
 * write another leader's 7..9, and then learn that "9" is on disk. The number distinguishes the two
 * writes. The truncation also lowered the first write's index to 6, so that its completion claims
 * no more than is true.
 */
export class Durability {
  #outstanding: Write[] = [];
  #lastNumber = 0;
  /** Number of the newest completed write; 0 before the first. */
  completedNumber = 0;
  /** Number of the first write that began after the last slow one had completed. */
  #firstAfterSlow = 0;

  /** Last index of the present log up to which all entries are on disk. */
  index: LogIndex;
  #term: Term;
  #vote: MemberId;

  constructor(booted: { index: LogIndex; term: Term; vote: MemberId }) {
    this.index = booted.index;
    this.#term = booted.term;
    this.#vote = booted.vote;
  }

  /** Term and vote on disk. */
  get term(): Term {
    return this.#term;
  }
  get vote(): MemberId {
    return this.#vote;
  }

  /** Ticks since the oldest unfinished write began; 0 without one. */
  waitedTicks(now: number): number {
    const oldest = this.#outstanding[0];
    return oldest === undefined ? 0 : now - oldest.tick;
  }

  /** Marks the unfinished writes that the commit index has overtaken. Call it once per tick. */
  observeCommit(commit: LogIndex, now: number): void {
    let before = this.index;
    for (const write of this.#outstanding) {
      if (commit <= before) return;
      write.overtakenTick ??= now;
      before = write.index;
    }
  }

  /** The part of `waitedTicks` since other members committed without that write. */
  overtakenTicks(now: number): number {
    return now - (this.#outstanding[0]?.overtakenTick ?? now);
  }

  /**
   * Whether a write has taken more than a whole tick, and none that began after its completion has
   * finished within a tick. Writes that began earlier may have shared its sync, and only seem fast.
   */
  isSlow(now: number): boolean {
    return this.completedNumber < this.#firstAfterSlow || this.waitedTicks(now) > 1;
  }

  /** @returns the number of the write, to pass to `complete`. */
  begin(write: { index: LogIndex; term: Term; vote: MemberId; tick: number }): number {
    this.#lastNumber++;
    const { index, term, vote, tick } = write;
    this.#outstanding.push({
      number: this.#lastNumber,
      index,
      term,
      vote,
      tick,
      overtakenTick: undefined,
    });
    return this.#lastNumber;
  }

  /** @returns false for a number that is unknown or already completed. */
  complete(number: number, now: number): boolean {
    if (!(number > this.completedNumber && number <= this.#lastNumber)) return false;
    if (this.waitedTicks(now) > 1) this.#firstAfterSlow = this.#lastNumber + 1;

    let done = 0;
    for (const write of this.#outstanding) {
      if (write.number > number) break;
      this.index = LogIndex(Math.max(this.index, write.index));
      this.#term = write.term;
      this.#vote = write.vote;
      done++;
    }

    if (done === this.#outstanding.length) this.#outstanding = [];
    else this.#outstanding.splice(0, done);
    this.completedNumber = number;
    return true;
  }

  /** Stops counting the entries after `last`, whether they are on disk or in unfinished writes. */
  truncate(last: LogIndex): void {
    this.index = LogIndex(Math.min(this.index, last));
    for (const write of this.#outstanding) write.index = LogIndex(Math.min(write.index, last));
  }
}
