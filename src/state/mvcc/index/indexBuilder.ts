// Builds the index from the rows of a store, which arrive in the order of revisions: from the
// engine, from the check of its file, or from a snapshot (src/docs/internals/storage.md).
//
// At startup, the keys are sorted at the end, which takes up to 32 bytes per key. Those of a
// snapshot are sorted in steps, at the end or after 4,000,000 keys; later keys are sorted on
// insertion.
//
// The index is not saved to a file: verification would still read every page, and compaction
// removes the tombstones that would bring a saved index up to date.
import { assert } from "../../../base/assert.ts";
import { LeaseId, noLease } from "../../../base/brand.ts";
import type { OnProgress } from "../../../base/ports.ts";
import { type Engine, Table } from "../../../storage/engine.ts";
import type { LeaseIndex } from "../leases.ts";
import { revisionKeyBytes } from "../revision.ts";
import { Index } from "./index.ts";
import type { HashSeed } from "./keyHash.ts";
import { HeadField, headFields, type RowHeads, RowHeadsWriter } from "./rowHeads.ts";

/** Rows whose keys are looked up together (KeyTable.findOrAddAll). */
export const groupRows = 256;
/** Rows between two reports of progress. */
const reportedRows = 4_096;
const leasePageSlots = 1_024;

export interface IndexPlan {
  /** Revision of the store's saved state. */
  readonly revision: number;
  readonly hashSeed: HashSeed | undefined;
  readonly keysPerIndexChunk?: number | undefined;
  /** Number of rows to come, if it is known. */
  readonly rows?: number;
}

export class IndexBuilder {
  readonly revision: number;
  /**
   * Rows after the revision, as pairs of main and sub. They belong to a long change that was not
   * completely written.
   */
  readonly uncommittedRevisions: number[] = [];

  readonly #index: Index;
  /** Sorting many keys at once is faster. Keys that arrive later are inserted one by one. */
  #isSorted = false;
  #sorting: Generator<void, void> | undefined;
  readonly #slots = new Int32Array(groupRows);
  /** The lease in the last row of each slot, in pages by their number. */
  readonly #leasePages = new Map<number, BigInt64Array>();
  #rows = 0;

  constructor({ revision, hashSeed, keysPerIndexChunk, rows }: IndexPlan) {
    this.revision = revision;
    this.#index = new Index(hashSeed, keysPerIndexChunk);
    if (rows !== undefined) this.#index.reserve(rows);
  }

  /** Reads all rows of an engine. */
  static read(engine: Engine, plan: IndexPlan, onProgress?: OnProgress): IndexBuilder {
    const rows = engine.rowCount(Table.key);
    const builder = new IndexBuilder({ ...plan, rows });
    const writer = new RowHeadsWriter(groupRows, (heads) => builder.add(heads));

    let read = 0;
    engine.scan({ table: Table.key, from: Buffer.alloc(revisionKeyBytes) }, (revision, stored) => {
      if (read % reportedRows === 0) onProgress?.(read, rows);
      read++;
      writer.add(revision, stored);
      return true;
    });
    writer.flush();
    return builder;
  }

  /** Number of rows so far. */
  get rows(): number {
    return this.#rows;
  }

  get unsortedKeys(): number {
    return this.#isSorted ? 0 : this.#index.size;
  }

  /**
   * Does one short step of sorting the keys so far. No rows may be added until the last step.
   * @returns whether there are more steps.
   */
  sortNext(): boolean {
    this.#sorting ??= this.#index.sealInSteps();
    this.#isSorted = this.#sorting.next().done === true;
    return !this.#isSorted;
  }

  /** Sorts the keys so far without pauses. */
  sort(onProgress?: OnProgress): void {
    if (this.#sorting !== undefined) {
      let hasMore = true;
      while (hasMore) hasMore = this.sortNext();
    } else if (!this.#isSorted) {
      this.#index.seal(onProgress);
    }
    this.#isSorted = true;
  }

  add(heads: RowHeads): void {
    assert(this.#isSorted || this.#sorting === undefined, "no rows arrive during a sort");
    this.#rows += heads.count;
    const count = this.#takeUncommitted(heads);
    for (let from = 0; from < count; from += groupRows) {
      const to = Math.min(from + groupRows, count);
      this.#index.restore(heads.keys, heads.keyOffsets.subarray(from, to + 1), this.#slots);
      this.#recordChanges(heads, from, to);
      if (heads.leases !== undefined || this.#leasePages.size > 0) {
        this.#noteLeases(heads, from, to);
      }
    }
  }

  /**
   * Attaches some more keys to their leases, after the last row.
   * @returns whether there are more.
   */
  attachNext(leases: LeaseIndex): boolean {
    leases.bind(this.#index);
    const [next] = this.#leasePages;
    if (next === undefined) return false;

    const [number, page] = next;
    for (const [i, lease] of page.entries()) {
      if (lease !== noLease) leases.attach(LeaseId(lease), number * leasePageSlots + i);
    }
    this.#leasePages.delete(number);
    return this.#leasePages.size > 0;
  }

  /** Does what is left after the last row. */
  finish(leases: LeaseIndex): Index {
    this.sort();
    let hasMore = true;
    while (hasMore) hasMore = this.attachNext(leases);
    return this.#index;
  }

  /** Notes the rows after the saved revision, and returns the number of rows before them. */
  #takeUncommitted({ count, numbers }: RowHeads): number {
    const mainOf = (row: number): number => numbers[headFields * row + HeadField.main] ?? 0;
    let kept = count;
    while (kept > 0 && mainOf(kept - 1) > this.revision) kept--;
    for (let row = kept; row < count; row++) {
      this.uncommittedRevisions.push(mainOf(row), numbers[headFields * row + HeadField.sub] ?? 0);
    }
    return kept;
  }

  #recordChanges({ numbers }: RowHeads, from: number, to: number): void {
    const index = this.#index;
    for (let row = from; row < to; row++) {
      const slot = this.#slots[row - from] ?? 0;
      const main = numbers[headFields * row + HeadField.main] ?? 0;
      const sub = numbers[headFields * row + HeadField.sub] ?? 0;
      const created = numbers[headFields * row + HeadField.created] ?? 0;
      const version = numbers[headFields * row + HeadField.version] ?? 0;

      if (this.#isSorted) index.place(slot, main, version > 0);
      if (version === 0) index.restoreTombstone(slot, main, sub);
      else index.restorePut(slot, { main, sub, created, version });
    }
  }

  #noteLeases({ leases }: RowHeads, from: number, to: number): void {
    for (let row = from; row < to; row++) {
      const slot = this.#slots[row - from] ?? 0;
      const lease = leases?.[row] ?? noLease;
      const number = Math.floor(slot / leasePageSlots);
      let page = this.#leasePages.get(number);
      if (page === undefined) {
        if (lease === noLease) continue;
        page = new BigInt64Array(leasePageSlots);
        this.#leasePages.set(number, page);
      }
      page[slot % leasePageSlots] = lease;
    }
  }
}
