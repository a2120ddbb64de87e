// The store of one member: the history of keys in the engine, and the index and newest rows in
// memory. Changes are visible at once. They reach the engine in batches that also contain the
// applied index.

import { assert } from "../../base/assert.ts";
import { Revision } from "../../base/brand.ts";
import { toLatin1 } from "../../base/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import { checkLevel } from "../../base/features.ts";
import { fullMemoryLimits } from "../../base/memory/memoryLimits.ts";
import type { OnProgress } from "../../base/ports.ts";
import { type Engine, type EngineBatch, Table } from "../../storage/engine.ts";
import { finalizeDigest } from "./checksums/digest.ts";
import { type HashKind, HashRun } from "./checksums/hash.ts";
import { KeyDigestRun } from "./checksums/keyDigest.ts";
import { Compaction } from "./compaction.ts";
import type { StoreCounters } from "./counters.ts";
import { type VisitRevision, visitHistory } from "./history.ts";
import type { Index } from "./index/index.ts";
import { IndexBuilder } from "./index/indexBuilder.ts";
import type { HashSeed } from "./index/keyHash.ts";
import { type LeaseIndex, noLeases } from "./leases.ts";
import type { PrefixQuotas } from "./prefixQuotas.ts";
import { ReadView } from "./queries/readView.ts";
import { revisionKeyBytes, writeRevisionKey } from "./revision.ts";
import type { HoldingResponse } from "./revisionHolds.ts";
import { RecentRows } from "./rows/recentRows.ts";
import { RowWriter } from "./rows/row.ts";
import { Rows } from "./rows/rows.ts";
import {
  type Applied,
  decodeSavedState,
  encodeSavedState,
  freshState,
  type SavedState,
  savedStateKey,
} from "./savedState.ts";
import { type ChangeSink, defaultLongDeletes, type LongDeleteBounds, StoreState } from "./state.ts";
import { WriteTxn } from "./writeTxn.ts";

export interface StoreOptions {
  readonly leases?: LeaseIndex;
  /** Size limit of written rows that stay in memory for reads, including overhead. */
  readonly recentBytesMax?: number | undefined;
  /** Size limit of each cache of rows that were read from the engine. */
  readonly cacheBytesMax?: number | undefined;
  readonly longDeletes?: LongDeleteBounds | undefined;
  /**
   * While more bytes than this wait for the engine, copies of values are lazy (rowCopy.ts). They
   * are then written in batches of this size.
   */
  readonly copyBytesMax?: () => number;
  /** Whether to maintain `stateHash`, which only tests and the simulator use. Default: true. */
  readonly hasDigest?: boolean;
  /** The maximum number of keys in a chunk of the sorted index. */
  readonly keysPerIndexChunk?: number | undefined;
  /** Secret bits for the hash function of keys, since clients choose the keys. */
  readonly hashSeed?: HashSeed;
  /** Called with the number of rows read from the engine. */
  readonly onProgress?: OnProgress | undefined;
  /** A builder that already has all rows of the engine, so that none is read again. */
  readonly builder?: IndexBuilder | undefined;
}

/** A row of another table for the next batch; without a value it is deleted. */
interface Staged {
  readonly table: Table;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

export class Store {
  /** Gives access to rows that are not in memory. */
  readonly rows: Omit<
    Rows,
    "recent" | "attempt" | "read" | "readInBulk" | "peekInBulk" | "valueBytes"
  >;
  /** Reads of the present state and of history. */
  readonly read: ReadView;
  /** The only transaction object: call `begin`, make changes, call `end`. */
  readonly write: WriteTxn;
  readonly quotas: PrefixQuotas;

  readonly #state: StoreState;
  readonly #compaction: Compaction;
  /** The state in the last complete batch. */
  #saved: SavedState;
  #featureLevel: number;

  /**
   * Whether the engine contains a partly written change, also from before a restart. Its rows must
   * then not be used as a state.
   */
  isPartlyWritten: boolean;
  /**
   * The row limit of a batch while a change is partly written, and the number of rows that were
   * waiting at the previous batch.
   */
  #partialBatchRowsMax: number;
  #partialChangeRowsLeft = 0;
  /** Whether the partly written change includes a long deletion. */
  #limitsRows = false;
  /**
   * Rows of a change that was not completed before the restart, as pairs of main and sub. They are
   * deleted before anything is written.
   */
  #uncommittedRevisions: number[];

  /**
   * The highest compacted revision for which a client has requested a physical compaction. It is
   * not stored.
   */
  physicalRevision = 0;
  /** `swept` in the engine, and in the batch in progress. */
  #sweptRevisionInEngine: number;
  #sweptRevisionInBatch: number;

  /**
   * The staged rows by table and key. Only the last change of a row is kept, since the changes of a
   * batch have no order.
   */
  #staged = new Map<string, Staged>();
  #stagedBytes = 0;
  /** The count of puts at the last `settle`, if that left work. */
  #putCountAtLastSettle: number | undefined;

  private constructor(state: StoreState, saved: SavedState, uncommitted: number[]) {
    this.#state = state;
    this.#saved = saved;
    this.#featureLevel = saved.featureLevel;
    this.isPartlyWritten = saved.isPartlyWritten;
    this.#uncommittedRevisions = uncommitted;
    this.#partialBatchRowsMax = state.longDeletes.batchRowsMax;
    this.#sweptRevisionInBatch = state.swept;
    this.#sweptRevisionInEngine = state.swept;

    this.rows = state.rows;
    this.read = new ReadView(state);
    this.write = new WriteTxn(state);
    this.quotas = state.quotas;
    this.#compaction = new Compaction(state);
  }

  /** Rebuilds the index from the engine. Keys are attached to their leases in any order. */
  static open(engine: Engine, options: StoreOptions = {}): Store {
    const bytes = engine.get(Table.meta, savedStateKey);
    const saved = bytes === undefined ? freshState : decodeSavedState(bytes);
    const leases = options.leases ?? noLeases;

    const plan = {
      revision: saved.revision,
      hashSeed: options.hashSeed,
      keysPerIndexChunk: options.keysPerIndexChunk,
    };
    const builder = options.builder ?? IndexBuilder.read(engine, plan, options.onProgress);
    const fits = builder.revision === saved.revision && builder.rows === engine.rowCount(Table.key);
    assert(fits, "the index was built from the rows of this engine");
    const index = builder.finish(leases);

    const { recentRowBytes, rowCacheBytes } = fullMemoryLimits;
    const recent = new RecentRows(saved.revision + 1, options.recentBytesMax ?? recentRowBytes);
    const rows = new Rows(engine, recent, options.cacheBytesMax ?? rowCacheBytes);
    const writer = new RowWriter();
    const { longDeletes = defaultLongDeletes, hasDigest = true } = options;
    const state = new StoreState({
      engine,
      index,
      rows,
      writer,
      leases,
      saved,
      longDeletes,
      hasDigest,
      copyBytesMax: options.copyBytesMax ?? (() => recentRowBytes),
    });
    return new Store(state, saved, builder.uncommittedRevisions);
  }

  get revision(): Revision {
    return Revision(this.#state.revision);
  }

  /** The last compacted revision, or -1 if there is none. */
  get compactedRevision(): number {
    return this.#state.compacted;
  }

  /** Applied index and term of the last batch taken; after boot, of the last batch written. */
  get savedApplied(): Applied {
    return this.#saved.applied;
  }

  /** The highest feature level that the cluster has used (base/features.ts). */
  get featureLevel(): number {
    return this.#featureLevel;
  }

  /** @throws {UnsupportedFeatureError} */
  raiseFeatureLevel(level: number): void {
    checkLevel(level);
    this.#featureLevel = Math.max(this.#featureLevel, level);
  }

  get counters(): StoreCounters {
    return this.#state.counters;
  }

  /** Number of keys, including deleted ones with history. */
  get keyCount(): number {
    return this.#state.index.size;
  }

  get indexMemory(): Readonly<Pick<Index, "bytes" | "reusableBytes" | "deletedKeyBytes">> {
    return this.#state.index;
  }

  /** Number of keys that exist at the current revision. */
  get liveKeyCount(): number {
    return this.#state.index.countAlive({ from: new Uint8Array(0), to: undefined });
  }

  /** Bytes that are applied but not in the engine yet. */
  get pendingBytes(): number {
    return this.#state.rows.recent.pendingBytes + this.#stagedBytes;
  }

  /** The part of `pendingBytes` whose memory is freed only by writing it to the engine. */
  get backlogBytes(): number {
    return this.pendingBytes - this.#state.rows.recent.lazyBytes;
  }

  /** Whether lazy copies wait for a batch. */
  get hasWaitingCopies(): boolean {
    return this.#state.rows.recent.waitingCopies > 0;
  }

  /** Rows and deletions that the next batch would contain. */
  get waitingRows(): number {
    const { rows, deletions } = this.#state;
    const deletionCount = (deletions.length + this.#uncommittedRevisions.length) / 2;
    return rows.recent.waitingRows + this.#staged.size + deletionCount;
  }

  get leases(): LeaseIndex {
    return this.#state.leases;
  }

  /**
   * An unsigned 32-bit hash of all changes since the store was created, equal on members that
   * applied the same changes with the same release. Of long values it includes only start and end.
   */
  stateHash(): number {
    assert(this.#state.hasDigest, "the store has a digest");
    return finalizeDigest(this.#state.digest);
  }

  /**
   * Reports all changes to `sink` from now on; without any sink, changes are not even collected.
   *
   * @returns a function that ends this. Neither may be called within a transaction.
   */
  listen(sink: ChangeSink): () => void {
    const { sinks } = this.#state;
    sinks.push(sink);
    return () => {
      const at = sinks.indexOf(sink);
      if (at >= 0) sinks.splice(at, 1);
    };
  }

  /** Visits rows in the order of revisions, from `from` on; see visitHistory. */
  history(from: { readonly main: number; readonly sub: number }, visit: VisitRevision): void {
    const source = { engine: this.#state.engine, recent: this.#state.rows.recent };
    visitHistory(source, from, visit);
  }

  /**
   * Raises the floor of history at once.
   * @returns the reason if that is not possible.
   */
  compact(revision: number): EtcdError | undefined {
    const rejection = this.#compaction.rejection(revision);
    if (rejection === undefined) this.#compaction.start(revision);
    return rejection;
  }

  /** Skips to a higher revision and compacts there. The engine must have all earlier writes. */
  raiseRevision(revision: number): void {
    const state = this.#state;
    state.rows.recent.skipTo(revision + 1);
    state.revision = revision;
    this.#compaction.start(revision);
    for (const sink of [...state.sinks]) sink.onRaised?.(this.revision);
  }

  /**
   * Keeps everything that is visible at a revision, even if it is compacted meanwhile.
   *
   * @param revision must not be compacted, unless its rows are certain to exist still.
   * @returns a function that ends the hold. It must be called, or rows are never deleted again.
   */
  hold(revision: number, response?: HoldingResponse): () => void {
    return this.#state.holds.hold(revision, response);
  }

  /** Whether a compaction waits for a read of an older revision. */
  get isCompactionHeld(): boolean {
    return !this.compactionSettled && this.#state.holds.lowest < this.#state.compacted;
  }

  /** See `RevisionHolds.tick`. */
  expireHolds(ticksMax: number, needed?: () => number): number {
    return this.#state.holds.tick(this.#state.compacted, ticksMax, needed);
  }

  /**
   * Does one bounded step of deleting compacted rows.
   * @returns true if there is more to do now.
   */
  sweep(unitsMax: number): boolean {
    return this.#compaction.step(unitsMax);
  }

  /** Whether `sweep` can do nothing until a read ends. */
  get sweepWaitsForReads(): boolean {
    return this.#compaction.waitsForReads;
  }

  get sweepProgress(): Compaction["progress"] {
    return this.#compaction.progress;
  }

  /**
   * Records more tombstones of long deletions in the index: `keysPerStep`, plus one for each put
   * since the last call, so that writers cannot outrun it.
   *
   * @returns whether there are more.
   */
  settle(): boolean {
    const { counters, index, leases, longDeletes } = this.#state;
    if (index.isSettled) return false;

    const isAttached = leases.attachedCount > 0;
    const newPuts = counters.puts - (this.#putCountAtLastSettle ?? counters.puts);
    let left = longDeletes.keysPerStep + newPuts;
    while (left > 0 && !index.isSettled) {
      const slots = index.settleNext(left);
      for (const slot of slots) {
        if (isAttached && !index.isAlive(slot)) leases.detach(slot);
      }
      left -= slots.length;
    }

    this.#putCountAtLastSettle = index.isSettled ? undefined : counters.puts;
    return !index.isSettled;
  }

  /** Whether `settle` has nothing to do. */
  get isSettled(): boolean {
    return this.#state.index.isSettled;
  }

  /** Sets the listener that is called repeatedly during a command that processes many keys. */
  setWorkListener(onWork: () => void): void {
    this.#state.onWork = onWork;
  }

  /** Called when another store replaces this one. */
  replaced(): void {
    this.#state.isReplaced = true;
  }

  /** Whether the rows of the last compaction were deleted from the engine. */
  get compactionSettled(): boolean {
    return this.#sweptRevisionInEngine >= this.#state.compacted;
  }

  /** Last compaction whose rows were deleted from the engine; -1 if there is none. */
  get sweptRevision(): number {
    return this.#sweptRevisionInEngine;
  }

  /**
   * Starts to hash the store up to `revision` (0: the current one).
   * @throws {EtcdError} for a compacted or future revision.
   */
  hash(revision: number, kind?: HashKind): HashRun {
    return new HashRun(this.#state, revision, kind);
  }

  digestKeys(revision: number): KeyDigestRun {
    return new KeyDigestRun(this.#state.index, revision);
  }

  /**
   * Adds a row of another table to the next batch; without a value, the row is deleted. Takes
   * ownership of both arrays.
   */
  stage(table: Table, key: Uint8Array, value: Uint8Array | undefined): void {
    const name = `${table}/${toLatin1(key)}`;
    const before = this.#staged.get(name);
    if (before !== undefined) this.#stagedBytes -= stagedBytes(before);
    const staged = { table, key, value };
    this.#staged.set(name, staged);
    this.#stagedBytes += stagedBytes(staged);
  }

  /**
   * @returns the changes since the last batch; undefined if there are none. Call `flushed` before
   * the next batch. A long deletion or large copies take several batches, and only the last one
   * changes the saved state. After a crash between them, the change has not happened.
   * The values are valid until `flushed`.
   *
   * @param applied last entry whose changes are included.
   */
  takeBatch(applied: Applied): EngineBatch | undefined {
    const state = this.#state;
    const hasNewEntries = applied.index > this.savedApplied.index;
    const isUnchanged =
      !hasNewEntries && !state.dirty && !this.isPartlyWritten && this.waitingRows === 0;
    if (isUnchanged) return undefined;

    const puts: EngineBatch["puts"][number][] = [];
    const deletes: EngineBatch["deletes"][number][] = [];
    const { batchRowsMax } = state.longDeletes;
    if (this.#uncommittedRevisions.length > 0) {
      this.#takeDeletions(this.#uncommittedRevisions.splice(0, 2 * batchRowsMax), deletes);
      return { puts, deletes };
    }

    if (!this.#takeRows(puts)) {
      this.isPartlyWritten = true;
      const value = encodeSavedState({ ...this.#saved, isPartlyWritten: true });
      puts.push({ table: Table.meta, key: savedStateKey, value });
      return { puts, deletes };
    }

    for (const { table, key, value } of this.#staged.values()) {
      if (value === undefined) deletes.push({ table, key });
      else puts.push({ table, key, value });
    }
    this.#takeDeletions(state.deletions, deletes);
    state.deletions = [];

    this.#saved = {
      applied,
      revision: state.revision,
      compacted: state.compacted,
      swept: state.swept,
      digest: state.digest,
      featureLevel: this.#featureLevel,
      isPartlyWritten: false,
    };
    puts.push({ table: Table.meta, key: savedStateKey, value: encodeSavedState(this.#saved) });

    this.#staged.clear();
    this.#stagedBytes = 0;
    this.isPartlyWritten = false;
    this.#sweptRevisionInBatch = state.swept;
    state.dirty = false;
    return { puts, deletes };
  }

  /** Call it when the engine has written the batch from `takeBatch`. */
  flushed(): void {
    this.#state.rows.recent.flushed();
    this.#sweptRevisionInEngine = this.#sweptRevisionInBatch;
  }

  /** @returns false if some rows are left for the next batch. */
  #takeRows(puts: EngineBatch["puts"][number][]): boolean {
    const { recent } = this.#state.rows;
    return recent.take(this.#batchRowsMax(), (row) => puts.push(row), this.#state.copyBytesMax());
  }

  /**
   * The number is limited only while a long deletion is written, since passing on many rows blocks
   * the thread.
   */
  #batchRowsMax(): number {
    const { longDeletes, rows } = this.#state;
    const { waitingRows, hasRuns } = rows.recent;
    const continues = this.isPartlyWritten && this.#limitsRows;
    this.#limitsRows = continues || hasRuns;
    if (!this.#limitsRows) return Number.POSITIVE_INFINITY;

    const hasNotShrunk = waitingRows >= this.#partialChangeRowsLeft;
    this.#partialChangeRowsLeft = waitingRows;
    if (!continues) {
      this.#partialBatchRowsMax = longDeletes.batchRowsMax;
      // Earlier changes would have been one batch. In parts, they would keep a slow store busy.
      return rows.recent.rowsBeforeRun + this.#partialBatchRowsMax;
    }

    // Double the limit, so that the writing ends even if there are many new changes.
    if (hasNotShrunk) this.#partialBatchRowsMax *= 2;
    return this.#partialBatchRowsMax;
  }

  /** @param pairs main and sub of each row. */
  #takeDeletions(pairs: readonly number[], deletes: EngineBatch["deletes"][number][]): void {
    const keys = Buffer.allocUnsafeSlow((pairs.length / 2) * revisionKeyBytes);
    for (let i = 0, at = 0; i < pairs.length; i += 2, at += revisionKeyBytes) {
      writeRevisionKey(keys, at, pairs[i] ?? 0, pairs[i + 1] ?? 0);
      deletes.push({ table: Table.key, key: keys.subarray(at, at + revisionKeyBytes) });
    }
  }
}

function stagedBytes({ key, value }: Staged): number {
  return key.length + (value?.length ?? 0);
}
