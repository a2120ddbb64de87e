// Compaction: the new floor takes effect at once, and the rows below it are removed in bounded
// steps. A pass visits all keys in order, then deletes the rows that it found in the order of
// revisions. A further compaction meanwhile waits for the next pass.
import { type ByteSpan, emptyBytes } from "../../base/bytes.ts";
import { errCompacted, errFutureRevision } from "../../base/errors.ts";
import type { Progress } from "../../base/time/remainingTime.ts";
import { noKey } from "./index/keyTable.ts";
import { DeadRows } from "./rows/deadRows.ts";
import type { StoreState } from "./state.ts";

/**
 * Limit for deletions that wait for a batch; at the limit, a step does nothing until they are
 * taken. Puts continue meanwhile: this many deletions justify a batch every 40 ms, and handing over
 * a batch causes a stall.
 */
export const deletionsMax = 2_000;

/** Dropped revisions of one key, as pairs of main and sub, from `next` on. */
interface Dropped {
  readonly pairs: Float64Array;
  next: number;
}

export class Compaction {
  readonly #state: StoreState;
  #dropped: Dropped[] = [];
  readonly #deadRows = new DeadRows();
  /** Compacted revision of the present pass; undefined between passes. */
  #passRevision: number | undefined = undefined;
  /** The pass continues with the first key at or above this. */
  #cursor = emptyBytes;
  /** The current pass's keys left to visit, and its visited keys plus deleted rows. */
  #keysLeft = 0;
  #unitsDone = 0;

  constructor(state: StoreState) {
    this.#state = state;
  }

  /** Returns the reason why `revision` cannot be compacted, or undefined if it can. */
  rejection(revision: number): typeof errCompacted | undefined {
    if (revision <= this.#state.compacted) return errCompacted;
    if (revision > this.#state.revision) return errFutureRevision;
    return undefined;
  }

  /** Raises the floor, below which reads fail. `rejection` must have returned undefined. */
  start(revision: number): void {
    this.#state.compacted = revision;
    this.#state.quotas.onCompacted();
    this.#state.dirty = true;
  }

  /** Whether every row of the last compaction is deleted or in the next batch. */
  get done(): boolean {
    return this.#state.swept >= this.#state.compacted;
  }

  /** Whether the next pass cannot begin, because all rows that it could remove are being read. */
  get waitsForReads(): boolean {
    const { holds, swept } = this.#state;
    return !this.done && this.#passRevision === undefined && holds.lowest <= swept;
  }

  /** The progress of the current pass. The total grows as the pass finds rows to delete. */
  get progress(): Progress | undefined {
    if (this.#passRevision === undefined) return undefined;
    const done = this.#unitsDone;
    return { done, total: done + Math.max(0, this.#keysLeft) + this.#deadRows.count };
  }

  /**
   * Does one step of work: a unit is a visited key or a deleted row.
   *
   * @returns true if there is more to do now.
   */
  step(unitsMax: number): boolean {
    const state = this.#state;
    if (this.done) return false;
    this.#passRevision ??= this.#begin();
    if (this.#passRevision === undefined || !state.mayRemove(this.#passRevision)) return false;

    let units = this.#noteDropped(unitsMax);
    while (units < unitsMax && this.#dropped.length === 0) {
      const visited = this.#visitKeys(unitsMax - units, this.#passRevision);
      if (visited === 0) break;
      units += visited + this.#noteDropped(unitsMax - units);
    }
    if (units >= unitsMax || this.#dropped.length > 0) return true;

    // The index shrinks only after the visit, so that it moves no key that this pass removes.
    if (state.index.shrink()) return true;
    this.#deleteDead(unitsMax - units);
    if (this.#deadRows.count > 0) return state.deletions.length < 2 * deletionsMax;

    state.swept = this.#passRevision;
    state.dirty = true;
    this.#passRevision = undefined;
    return !this.done;
  }

  /**
   * Returns undefined if all rows that could be removed are still being read. A hold that starts
   * later cannot affect a pass in progress, since its revision is not lower.
   */
  #begin(): number | undefined {
    const revision = Math.min(this.#state.compacted, this.#state.holds.lowest);
    if (revision <= this.#state.swept) return undefined;

    this.#cursor = emptyBytes;
    this.#keysLeft = this.#state.index.size;
    this.#unitsDone = 0;
    return revision;
  }

  /**
   * Records dropped revisions.
   * @returns their number.
   */
  #noteDropped(max: number): number {
    let count = 0;
    for (; count < max; count++) {
      const dropped = this.#dropped.at(-1);
      if (dropped === undefined) break;
      const { pairs, next } = dropped;
      this.#deadRows.add(pairs[next] ?? 0, pairs[next + 1] ?? 0);
      dropped.next += 2;
      if (dropped.next >= pairs.length) this.#dropped.pop();
    }
    return count;
  }

  /** Turns dead rows into deletions, up to the limit of waiting ones. */
  #deleteDead(max: number): void {
    const { rows, deletions, counters } = this.#state;
    const capacity = deletionsMax - deletions.length / 2;
    const deleted = this.#deadRows.take(Math.min(max, capacity), (main, sub) => {
      if (!rows.recent.drop(main, sub)) deletions.push(main, sub);
    });
    counters.compactedRows += deleted;
    this.#unitsDone += deleted;
  }

  /**
   * Compacts the next keys.
   * @returns their number; 0 at the end of the pass.
   */
  #visitKeys(max: number, revision: number): number {
    const { index } = this.#state;
    const emptySlots: number[] = [];
    let dropped = 0;
    const drop = (pairs: Float64Array): void => {
      this.#dropped.push({ pairs, next: 0 });
      dropped += pairs.length / 2;
    };

    let visited = 0;
    let last = noKey;
    index.visit({ from: this.#cursor, to: undefined }, (slot) => {
      if (visited + dropped >= max) return false;
      visited++;
      last = slot;
      if (index.hasHistory(slot) && index.compact(slot, revision, drop)) emptySlots.push(slot);
      return true;
    });

    if (last !== noKey) this.#cursor = keyAfter(index.key(last));
    for (const slot of emptySlots) index.remove(slot);
    this.#keysLeft -= visited;
    this.#unitsDone += visited;
    return visited;
  }
}

/** The next possible key, in its own memory. */
function keyAfter({ bytes, from, to }: ByteSpan): Uint8Array {
  const key = new Uint8Array(to - from + 1);
  key.set(bytes.subarray(from, to));
  return key;
}
