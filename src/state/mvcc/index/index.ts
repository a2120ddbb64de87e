// The index of keys: a table for single keys, sorted chunks for ranges, and separate histories.
// Each key has a slot, a number that it keeps until it is removed. Overwriting a key does not
// change the chunks; only creating, deleting, restoring or removing one does.

import { assert } from "../../../base/assert.ts";
import { Revision } from "../../../base/brand.ts";
import { type ByteSpan, fromLatin1, spanOf } from "../../../base/bytes.ts";
import type { OnProgress } from "../../../base/ports.ts";
import type { SlotList } from "../deletedKeys.ts";
import { LongDeletes } from "../longDeletes.ts";
import { earliestRevision } from "./deadChunks.ts";
import type { HashSeed } from "./keyHash.ts";
import { type Drop, KeyHistories, type KeyVersion, type VisitChange } from "./keyHistory.ts";
import { KeyTable } from "./keyTable.ts";
import { NumberRuns } from "./numberRuns.ts";
import { sortByKey, sortInSteps } from "./sortByKey.ts";
import { type KeyBounds, SortedKeys } from "./sortedKeys.ts";

interface ChangeRevision {
  readonly main: number;
  readonly sub: number;
}

interface Put extends ChangeRevision {
  readonly created: number;
  readonly version: number;
}

const noSeed: HashSeed = { low: 0, high: 0 };
/** Visiting this many keys in their order takes about as long as sorting and finding one. */
const visitsPerSearch = 2_048;

/** The memory for a key's record, its bucket, and its place in a chunk. */
export const slotBytes = 64;
/** The free space in the newest page of each kind. It counts as a member's fixed memory. */
const openPagesBytes = 512 << 10;

export class Index {
  /** Revisions and version of the last `put`; the object is reused. */
  readonly lastPut = { created: 0, main: 0, version: 0 };
  /** The part of `bytes` that deleted keys take, without their history. */
  deletedKeyBytes = 0;

  #isSettled = true;
  readonly #table: KeyTable;
  readonly #sorted: SortedKeys;
  readonly #histories: KeyHistories;
  readonly #runs = new NumberRuns((slot, address) => this.#table.setHistory(slot, address));
  /**
   * Long deletions that are not settled, that is, whose tombstones are not all recorded. The table
   * still contains the previous state of their slots.
   */
  readonly #pendingDeletes: LongDeletes;

  /** @param seed is used for the hashes, and has no visible effect. */
  constructor(seed: HashSeed = noSeed, keysPerIndexChunk?: number) {
    this.#table = new KeyTable(seed);
    this.#histories = new KeyHistories(this.#table, this.#runs);
    this.#sorted = new SortedKeys(
      this.#table,
      (slot) => this.#pendingDeletes.existsUnlessMarked(slot),
      keysPerIndexChunk,
    );
    this.#pendingDeletes = new LongDeletes(this.#table, this.#sorted);
  }

  /** Whether the tombstones of all deletions are recorded. */
  get isSettled(): boolean {
    return this.#isSettled;
  }

  /** Number of keys, including deleted ones with history. */
  get size(): number {
    return this.#table.size;
  }

  /** The allocated memory, including its free space. */
  get bytes(): number {
    const { size, keyBytes, freeRecordBytes } = this.#table;
    const used = keyBytes.usedBytes + this.#runs.usedBytes;
    const allocated = keyBytes.allocatedBytes + this.#runs.allocatedBytes + freeRecordBytes;
    return slotBytes * size + Math.max(used, allocated - openPagesBytes);
  }

  /** The part of `bytes` that any new keys can use. */
  get reusableBytes(): number {
    return Math.max(0, this.#table.freeRecordBytes - openPagesBytes);
  }

  /** @returns the slot of a key, even if it is deleted, or `noKey`. */
  find(key: ByteSpan): number {
    return this.#table.find(key);
  }

  /** Like `find`, for a key in latin1. */
  findText(key: string): number {
    return this.#table.find(spanOf(fromLatin1(key)));
  }

  /**
   * Records a put, which must be later than all earlier changes.
   * @returns the slot of the key.
   */
  put(key: ByteSpan, main: number, sub: number): number {
    const table = this.#table;
    const slot = table.findOrAdd(key);
    const isNew = table.main(slot) === 0;
    if (!isNew) {
      this.#settle(slot);
      this.#histories.beforePut(slot);
      if (table.version(slot) === 0) {
        this.#sorted.noteRevived(slot);
        this.deletedKeyBytes -= this.#bytesOf(slot);
      }
    }

    table.recordPut(slot, main, sub, this.lastPut);
    if (isNew) this.#sorted.add(slot, key);
    return slot;
  }

  /** Records the deletion of a living key. */
  tombstone(slot: number, main: number, sub: number): void {
    assert(this.isAlive(slot), "only a living key can be deleted");
    this.#endGeneration(slot, main, sub);
    this.#sorted.noteDeleted(slot, main);
  }

  /**
   * Deletes all existing keys of a range at once, however many there are. `settleNext` does the
   * remaining work.
   *
   * @param first revision of the first tombstone; the others follow in the order of keys.
   * @param count `countAlive` of the range.
   */
  endAll(range: KeyBounds, first: ChangeRevision, count: number): SlotList {
    const ended = this.#pendingDeletes.begin(count, first);
    this.#isSettled = false;
    this.#sorted.endAll(range, ended, first.main);
    return ended;
  }

  /** Like `endAll`, for slots in any order. The call may sort them. */
  deleteMany(slots: Uint32Array, first: ChangeRevision): SlotList {
    const ended = this.#pendingDeletes.begin(slots.length, first);
    this.#isSettled = false;

    if (slots.length * visitsPerSearch < this.size) {
      this.sort(slots);
      for (const slot of slots) this.#sorted.noteDeleted(slot, first.main);
      ended.set(slots, 0);
    } else {
      ended.set(this.#sorted.deleteMany(slots, this.#table.slotEnd, first.main), 0);
    }
    return ended;
  }

  /** The main revision of the oldest unsettled deletion, or Infinity if there is none. */
  get firstUnsettled(): number {
    return this.#pendingDeletes.firstMain;
  }

  /**
   * Records the tombstones of some more keys.
   * @returns their slots. Some of these keys may exist again.
   */
  settleNext(slotsMax: number): Uint32Array {
    const slots = this.#pendingDeletes.next(slotsMax);
    for (const slot of slots) this.#settle(slot);
    this.#pendingDeletes.advance(slots.length);
    this.#isSettled = this.#pendingDeletes.isEmpty;
    return slots;
  }

  /** Sorts slots by their keys, in place. */
  sort(slots: Uint32Array): void {
    sortByKey(this.#table, slots);
  }

  /** Removes a deleted key completely. */
  remove(slot: number): void {
    assert(!this.isAlive(slot), "only dead keys leave the index");
    this.deletedKeyBytes -= this.#bytesOf(slot);
    this.#sorted.remove(slot);
    this.#histories.forget(slot);
    this.#table.remove(slot);
  }

  /** See KeyTable.shrink. */
  shrink(): boolean {
    return this.#table.shrink();
  }

  /**
   * Visits slots in ascending order of keys, including deleted ones, until `visit` returns false.
   * `visit` must not change the index.
   */
  visit(range: KeyBounds, visit: (slot: number) => boolean): void {
    this.#sorted.visit(range, earliestRevision, visit);
  }

  /**
   * Like `visit`, but skips chunks in which no key exists at a revision or later. Deleted keys in
   * other chunks are still visited.
   */
  visitSince(range: KeyBounds, revision: number, visit: (slot: number) => boolean): void {
    this.#sorted.visit(range, revision, visit);
  }

  /** Number of living keys in a range; takes one step per chunk, not per key. */
  countAlive(range: KeyBounds): number {
    return this.#sorted.countAlive(range);
  }

  /**
   * Number of deleted keys and of all keys in a range; faster than `countAlive`.
   * @param revision if given, only the keys that `visitSince` passes are counted.
   */
  countDead(
    range: KeyBounds,
    revision = earliestRevision,
  ): { readonly dead: number; readonly all: number } {
    return this.#sorted.countDead(range, revision);
  }

  /** Main revision of the last change; for a deleted key that of the tombstone. */
  main(slot: number): number {
    return this.#pendingDeletes.has(slot)
      ? this.#pendingDeletes.tombstone(slot).main
      : this.#table.main(slot);
  }

  /** Sub-revision of an existing key. */
  sub(slot: number): number {
    return this.#table.sub(slot);
  }

  /** Create revision of an existing key. */
  created(slot: number): number {
    return this.#table.created(slot);
  }

  /** Number of puts in the current generation; 0 for a deleted key. */
  version(slot: number): number {
    return this.#pendingDeletes.has(slot) ? 0 : this.#table.version(slot);
  }

  isAlive(slot: number): boolean {
    return this.#table.version(slot) > 0 && !this.#pendingDeletes.has(slot);
  }

  /** Position of the key's bytes, which never change. */
  key(slot: number): ByteSpan {
    return this.#table.span(slot);
  }

  /** The key as latin1. */
  text(slot: number): string {
    return this.#table.text(slot);
  }

  /** The version visible at a revision; undefined if the key did not exist then. */
  at(slot: number, revision: number): KeyVersion | undefined {
    this.#settle(slot);
    if (revision >= this.#table.main(slot)) return this.current(slot);
    return this.#histories.at(slot, revision);
  }

  /** The version visible just before a change, which may be one of another key. */
  before(slot: number, { main, sub }: ChangeRevision): KeyVersion | undefined {
    this.#settle(slot);
    return this.#histories.before(slot, main, sub);
  }

  /** Revision of the key's last tombstone up to a revision. */
  lastDeletion(slot: number, upTo: number): number | undefined {
    this.#settle(slot);
    return this.#histories.lastDeletion(slot, upTo);
  }

  /** Visits the key's changes up to a revision, newest first. `visit` must not use the index. */
  visitChanges(slot: number, upTo: number, visit: VisitChange): void {
    this.#settle(slot);
    this.#histories.visit(slot, upTo, visit);
  }

  /** The current version; undefined for a deleted key. */
  current(slot: number): KeyVersion | undefined {
    const version = this.version(slot);
    if (version === 0) return undefined;
    return {
      created: Revision(this.#table.created(slot)),
      modified: Revision(this.#table.main(slot)),
      sub: this.#table.sub(slot),
      version,
    };
  }

  /** Whether `compact` can change anything, at any revision. */
  hasHistory(slot: number): boolean {
    return this.#table.history(slot) !== 0 || this.#table.version(slot) === 0;
  }

  /** The lowest revision whose compaction drops a put of the key; Infinity if there is none. */
  firstObsolete(slot: number): number {
    this.#settle(slot);
    return this.#histories.firstObsolete(slot);
  }

  /**
   * Drops what is no longer visible from `revision` on: in each generation the puts before the last
   * one at or below `revision`, and generations that ended before it. A tombstone exactly at
   * `revision` stays, for a watch that starts there (src/docs/reference/semantics.md, Compaction).
   *
   * @param drop receives the dropped revisions.
   * @returns true if nothing is left of the key, so that it can be removed.
   */
  compact(slot: number, revision: number, drop: Drop): boolean {
    return this.#histories.compact(slot, revision, drop);
  }

  /**
   * Call it before the first `restore`.
   * @param rows upper limit for the number of keys.
   */
  reserve(rows: number): void {
    this.#table.reserve(rows);
  }

  /**
   * Finds the slots for the keys of stored rows; see KeyTable.findOrAddAll. The keys get their
   * order from `seal`, and later ones from `place`.
   */
  restore(keys: Uint8Array, offsets: Int32Array, slots: Int32Array): void {
    this.#table.findOrAddAll(keys, offsets, slots);
  }

  /** Keeps the order of keys up to date. Call it before each row is recorded. */
  place(slot: number, main: number, isPut: boolean): void {
    if (this.#table.main(slot) === 0) {
      // A key must be alive when it is added to the sorted keys.
      this.#table.setVersion(slot, 1);
      this.#sorted.add(slot, this.#table.span(slot));
    }
    if (!this.isAlive(slot)) this.#sorted.noteRevived(slot);
    if (!isPut) this.#sorted.noteDeleted(slot, main);
  }

  /** Records a put from its row; earlier puts of the same generation may have been compacted. */
  restorePut(slot: number, { main, sub, created, version }: Put): void {
    const table = this.#table;
    if (table.main(slot) > 0) {
      this.#histories.beforePut(slot);
      if (table.version(slot) === 0) this.deletedKeyBytes -= this.#bytesOf(slot);
    }
    table.setChange(slot, main, sub);
    table.setGeneration(slot, created, version);
  }

  /** Records a tombstone; the puts before it may have been compacted. */
  restoreTombstone(slot: number, main: number, sub: number): void {
    this.#endGeneration(slot, main, sub);
  }

  /** Sorts the restored keys. */
  seal(onProgress?: OnProgress): void {
    const slots = this.#table.slots();
    sortByKey(this.#table, slots, onProgress);
    this.#fill(slots);
  }

  /** Like `seal`, in short steps. Nothing may change the index meanwhile. */
  *sealInSteps(): Generator<void, void> {
    const slots = this.#table.slots();
    yield;
    yield* sortInSteps(this.#table, slots);
    yield;
    this.#fill(slots);
  }

  #fill(sorted: Uint32Array): void {
    this.#table.filled();
    const isDead = new Uint8Array(this.#table.slotEnd);
    for (let slot = 1; slot < isDead.length; slot++) {
      if (this.#table.version(slot) === 0) isDead[slot] = 1;
    }
    this.#sorted.fill(sorted, isDead);
  }

  /** Records the key's pending tombstone, if it has one. */
  #settle(slot: number): void {
    if (!this.#pendingDeletes.has(slot)) return;
    const { main, sub } = this.#pendingDeletes.tombstone(slot);
    this.#pendingDeletes.settled(slot);
    this.#endGeneration(slot, main, sub);
  }

  #endGeneration(slot: number, main: number, sub: number): void {
    // At boot, a tombstone may be the first change of its key.
    if (this.#table.main(slot) > 0) this.#histories.beforeTombstone(slot);
    this.#table.setChange(slot, main, sub);
    this.#table.endGeneration(slot);
    this.deletedKeyBytes += this.#bytesOf(slot);
  }

  #bytesOf(slot: number): number {
    return slotBytes + this.#table.storedKeyBytes(slot);
  }
}
