// Counts the stored bytes of keys in steps, with writes and compactions in between. It counts the
// history that was readable at its start, whether or not older rows are already deleted.
//
// Rows are stored by revision, so the scan lists up to 500,000 of them (20 MiB) and reads their
// sizes in that order (rowBatch.ts). It keeps one open prefix per level and the top entries of each
// list, and is exact for any number of prefixes.
//
// Counters per prefix would add work to every write, and need a fixed separator and depth.
import { copySpan } from "../../../base/bytes.ts";
import { fullMemoryLimits } from "../../../base/memory/memoryLimits.ts";
import type { Task } from "../../../base/task.ts";
import type { UsageLists, UsageRequest } from "../../../protocol/usage/report.ts";
import { emptyKeyCounts, type KeyCounts, UsageSummary } from "../../../protocol/usage/summary.ts";
import type { KeyBounds } from "../index/sortedKeys.ts";
import { RowBatch } from "../rows/rowBatch.ts";
import type { StepBounds } from "../rows/rowCursor.ts";
import type { StoreState } from "../state.ts";

export interface UsageBounds extends StepBounds {
  /** The sizes of about this many rows are read together. */
  readonly batchRows?: number;
  /** Receives each counted row. `isLive` says whether it is the current value of its key. */
  readonly onRow?: (keyBytes: number, valueBytes: number, isLive: boolean) => void;
}

export class UsageScan {
  readonly #state: StoreState;
  readonly #revision: number;
  readonly #compacted: number;
  readonly #summary: UsageSummary;
  readonly #bounds: UsageBounds;

  /** Rows that are listed but not counted. They are held, so their keys keep their slots. */
  readonly #batch = new RowBatch();
  /** If a key's changes did not fit into a step, those up to this revision remain. */
  #unlistedRevision: number | undefined;
  /** Keys and rows that the current step has listed. */
  #listed = 0;
  /** The key of the last counted row. The next batch may have more of its rows. */
  #key: { readonly slot: number; readonly bytes: number; readonly counts: KeyCounts } | undefined;

  constructor(state: StoreState, request: UsageRequest, bounds: UsageBounds) {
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
    const { batchRows = fullMemoryLimits.scanRows } = this.#bounds;
    const release = this.#state.holds.hold(this.#compacted);
    try {
      for (const { from, to } of ranges) {
        for (let next: Uint8Array | undefined = from; next !== undefined;) {
          yield;
          next = this.#listRows({ from: next, to });
          if (this.#batch.count >= batchRows) yield* this.#countBatch();
        }
      }

      yield* this.#countBatch();
      if (this.#key !== undefined) this.#summary.add(this.#key.counts);
      return { revision: this.#revision, ...this.#summary.finish() };
    } finally {
      release();
    }
  }

  /** @returns the key at which the next step continues; undefined at the end of the range. */
  #listRows(range: KeyBounds): Uint8Array | undefined {
    const { index } = this.#state;
    let next: Uint8Array | undefined;
    this.#listed = 0;
    index.visit(range, (slot) => {
      if (this.#isStepFull || !this.#listKeyRows(slot)) next = copySpan(index.key(slot));
      return next === undefined;
    });
    return next;
  }

  get #isStepFull(): boolean {
    return this.#listed >= this.#bounds.keys;
  }

  /** Lists a key's rows, newest first. Returns false if the next step must continue with it. */
  #listKeyRows(slot: number): boolean {
    // An unfinished key has changes after the held revision, so it is still the first in the range.
    const revision = this.#unlistedRevision ?? this.#revision;
    this.#unlistedRevision = undefined;

    let previousMain = 0;
    this.#state.index.visitChanges(slot, revision, (main, sub, version) => {
      const isCompacted = main <= this.#compacted;
      if (isCompacted && version === 0) return false;
      if (!isCompacted && previousMain > main && this.#isStepFull) {
        this.#unlistedRevision = main;
        return false;
      }

      this.#batch.add(slot, main, sub, version);
      previousMain = main;
      this.#listed++;
      return !isCompacted;
    });

    if (previousMain === 0) this.#listed++;
    return this.#unlistedRevision === undefined;
  }

  *#countBatch(): Task {
    const batch = this.#batch;
    yield* batch.readSizes(this.#state.rows, this.#bounds);
    for (let row = 0; row < batch.count; row++) {
      if (row % this.#bounds.keys === 0) yield;
      this.#countRow(batch.slot(row), batch.version(row), batch.valueBytes(row));
    }
    batch.clear();
  }

  #countRow(slot: number, version: number, valueBytes: number): void {
    if (this.#key?.slot !== slot) {
      if (this.#key !== undefined) this.#summary.add(this.#key.counts);
      const key = this.#state.index.key(slot);
      this.#key = { slot, bytes: key.to - key.from, counts: emptyKeyCounts(key) };
    }

    const { bytes, counts } = this.#key;
    const isLive = counts.revisions === 0 && version > 0;
    counts.revisions++;
    this.#bounds.onRow?.(bytes, valueBytes, isLive);
    if (isLive) {
      counts.liveBytes = bytes + valueBytes;
      counts.version = version;
    } else {
      counts.historyBytes += bytes + valueBytes;
    }
  }
}
