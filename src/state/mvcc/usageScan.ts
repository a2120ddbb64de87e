// Counts the stored bytes of keys in steps, with writes and compactions in between. It counts the
// history that was readable at its start, whether or not older rows are already deleted.
import { copyOf } from "../../base/bytes.ts";
import type { Task } from "../../base/task.ts";
import type { UsageLists, UsageRequest } from "../../protocol/usage/report.ts";
import { emptyKeyCounts, type KeyCounts, UsageSummary } from "../../protocol/usage/summary.ts";
import type { StepBounds } from "./rangeSteps.ts";
import type { KeyBounds } from "./sortedKeys.ts";
import type { StoreState } from "./state.ts";

/** A key whose changes did not fit into a step. Those up to `revision` remain. */
interface Unfinished {
  readonly counts: KeyCounts;
  readonly revision: number;
}

export class UsageScan {
  readonly #state: StoreState;
  readonly #revision: number;
  readonly #compacted: number;
  readonly #summary: UsageSummary;
  readonly #bounds: StepBounds;
  #unfinished: Unfinished | undefined;
  /** Counted within a step. */
  #keys = 0;
  #rows = 0;
  #bytes = 0;

  constructor(state: StoreState, request: UsageRequest, bounds: StepBounds) {
    this.#state = state;
    this.#revision = state.revision;
    this.#compacted = state.compacted;
    this.#summary = new UsageSummary(request);
    this.#bounds = bounds;
  }

  /**
   * Its first step must follow the constructor immediately.
   * @param ranges in ascending order, without overlap.
   */
  *run(ranges: readonly KeyBounds[]): Task<UsageLists & { readonly revision: number }> {
    const release = this.#state.holds.hold(this.#compacted);
    try {
      for (const { from, to } of ranges) {
        for (let next: Uint8Array | undefined = from; next !== undefined; ) {
          yield;
          next = this.#step({ from: next, to });
        }
      }
      return { revision: this.#revision, ...this.#summary.finish() };
    } finally {
      release();
    }
  }

  /** @returns the key at which the next step continues; undefined at the end of the range. */
  #step(range: KeyBounds): Uint8Array | undefined {
    const { index } = this.#state;
    let next: Uint8Array | undefined;
    this.#keys = this.#rows = this.#bytes = 0;
    index.visit(range, (slot) => {
      if (this.#isFull || !this.#countKey(slot)) next = copyOf(index.key(slot));
      return next === undefined;
    });
    return next;
  }

  get #isFull(): boolean {
    const { keys, rows, bytes } = this.#bounds;
    return this.#keys >= keys || this.#rows >= rows || this.#bytes >= bytes;
  }

  /** @returns false if the next step must continue with this key. */
  #countKey(slot: number): boolean {
    const { index, rows } = this.#state;
    const key = index.key(slot);
    const keyBytes = key.to - key.from;
    // An unfinished key has changes after the held revision, so it is still the first in the range.
    const { counts, revision } = this.#unfinished ?? {
      counts: emptyKeyCounts(key),
      revision: this.#revision,
    };
    this.#unfinished = undefined;
    this.#keys++;
    let previousMain = 0;
    index.visitChanges(slot, revision, (main, sub, version) => {
      const isCompacted = main <= this.#compacted;
      if (isCompacted && version === 0) return false;
      if (!isCompacted && previousMain > main && this.#isFull) {
        this.#unfinished = { counts, revision: main };
        return false;
      }
      const bytes = keyBytes + (version === 0 ? 0 : rows.valueBytes(main, sub));
      if (counts.revisions++ === 0 && version > 0) {
        counts.liveBytes = bytes;
        counts.version = version;
      } else counts.historyBytes += bytes;
      previousMain = main;
      this.#rows++;
      this.#bytes += bytes;
      return !isCompacted;
    });
    if (this.#unfinished === undefined) this.#summary.add(counts);
    return this.#unfinished === undefined;
  }
}
