// Defects in the store, the log and recovery.
import { readsDuringCompaction, tornWrites, unsyncedBatches } from "./focuses.ts";
import type { Mutant } from "./mutant.ts";

const outside = "consistent index saved outside the apply transaction";
const compaction = "compaction racing with watch, tombstones, hash";
/** Every read goes to the store, which writes slowly. */
const coldReads = { recentBytesMax: 0, disk: { storeUsMax: 500_000 } } as const;

const state: readonly Mutant[] = [
  {
    name: "the applied index is saved a batch early",
    trap: outside,
    file: "src/state/apply/applier.ts",
    find: `    return this.store.takeBatch(applied);`,
    replace: `    const batch = this.store.takeBatch(applied);
    const rows = batch?.puts.filter(({ table }) => table !== Table.key) ?? [];
    if (batch === undefined || rows.length === batch.puts.length) return batch;
    return this.applied % 7 === 0 ? { puts: rows, deletes: [] } : batch;`,
  },
  {
    name: "the applied index is saved later than the changes",
    trap: outside,
    file: "src/state/mvcc/savedState.ts",
    find: `LogIndex(view.getFloat64(1))`,
    replace: `LogIndex(Math.max(0, view.getFloat64(1) - 1))`,
  },
  {
    name: "the IDs of applied batches are not saved",
    trap: outside,
    file: "src/state/apply/applier.ts",
    find: `    this.#origins.takeChanged((key, value) => this.store.stage(Table.meta, key, value));\n`,
    replace: ``,
  },
  {
    name: "a batch counts as written before it is",
    trap: "own",
    file: "src/member/store/storeWriter.ts",
    find: `this.#engine.submit(batch, (error) => {
      this.isWriting = false;
      const tookMs = this.#clock.nowMs() - nowMs;
      this.#flushSec?.observe(tookMs / 1000);
      this.#pausedUntilMs = nowMs + tookMs + Math.min(tookMs, pauseMsMax);

      this.#lead.onBatchEnd(nowMs + tookMs);
      if (error !== undefined && isOutOfSpace(error)) {
        this.#batchAwaitingSpace = batch;
        return;
      }

      this.#batchAwaitingSpace = undefined;
      if (error === undefined) {
        this.#writtenBatchCount++;
        this.#onWritten?.(batch);
        this.#source.batchWritten();`,
    replace: `this.#source.batchWritten();
    this.#engine.submit(batch, (error) => {
      this.isWriting = false;
      const tookMs = this.#clock.nowMs() - nowMs;
      this.#flushSec?.observe(tookMs / 1000);
      this.#pausedUntilMs = nowMs + tookMs + Math.min(tookMs, pauseMsMax);
      if (error !== undefined && isOutOfSpace(error)) {
        this.#batchAwaitingSpace = batch;
        return;
      }
      this.#batchAwaitingSpace = undefined;
      if (error === undefined) {
        this.#writtenBatchCount++;
        this.#onWritten?.(batch);`,
    focus: coldReads,
  },
  {
    name: "the state hash is reset at each restart",
    trap: "own",
    file: "src/state/mvcc/store.ts",
    find: `      digest: state.digest,`,
    replace: `      digest: 0,`,
  },
  {
    name: "a compare on a missing key's revision always fails",
    trap: "own",
    file: "src/state/apply/compare.ts",
    find: "      return satisfiesOperator(guard.result, order(0, numberOperand(guard)));",
    replace: `      return false;`,
  },
  {
    name: "a txn takes the wrong branch when it has no value compare",
    trap: "own",
    file: "src/state/apply/compare.ts",
    find: "if (!holds(store, guard)) return false;",
    replace: "if (holds(store, guard)) return true;",
  },
  {
    name: "historical reads see the next revision",
    trap: "own",
    file: "src/state/mvcc/index/keyHistory.ts",
    find: `      if (this.#main(middle) <= revision) low = middle + 1;`,
    replace: `      if (this.#main(middle) <= revision + 1) low = middle + 1;`,
  },
  {
    name: "compaction drops the version at its own revision",
    trap: compaction,
    file: "src/state/mvcc/index/keyHistory.ts",
    find: `=== 0 ? visible + 1 : visible;`,
    replace: `=== 0 || visible < this.#count ? visible + 1 : visible;`,
    focus: { load: { compact: 20 } },
  },
  {
    name: "compaction drops the newest version of an unchanged key",
    trap: compaction,
    file: "src/state/mvcc/index/index.ts",
    find: `    return this.#histories.compact(slot, revision, drop);`,
    replace: `    return this.#histories.compact(slot, revision, drop) || this.main(slot) < revision;`,
    focus: { load: { compact: 20 } },
  },
  {
    name: "compaction drops pending deletions of stored rows",
    trap: compaction,
    file: "src/state/mvcc/compaction.ts",
    find: `if (!rows.recent.drop(main, sub)) deletions.push(main, sub);`,
    replace: `rows.recent.drop(main, sub);`,
    focus: { load: { compact: 20 } },
  },
  {
    name: "a compaction removes what a long read still needs",
    trap: compaction,
    file: "src/state/mvcc/compaction.ts",
    find: `Math.min(this.#state.compacted, this.#state.holds.lowest)`,
    replace: `this.#state.compacted`,
    focus: readsDuringCompaction,
  },
  {
    name: "a long read sees writes that came after its start",
    trap: "own",
    file: "src/state/mvcc/queries/rangeSteps.ts",
    find: `index.at(slot, this.#revision)`,
    replace: `index.current(slot)`,
  },
  {
    name: "a page at a past revision subtracts the keys that exist now",
    trap: "own",
    file: "src/state/mvcc/queries/rangeSteps.ts",
    find: `if (this.#findVersion(slot) !== undefined) this.#count--;`,
    replace: `if (index.isAlive(slot)) this.#count--;`,
  },
  {
    name: "a page derives its count from one at another revision",
    trap: "own",
    file: "src/state/mvcc/queries/pageCounts.ts",
    find: `page.revision !== revision || `,
    replace: ``,
  },
  {
    name: "an earlier key without its value has the lease of its latest put",
    trap: "own",
    file: "src/state/mvcc/queries/keyRows.ts",
    find: `isCurrent ? leases.leaseOf(slot) : undefined`,
    replace: `leases.leaseOf(slot)`,
  },
  {
    name: "a compacted revision can be read",
    trap: compaction,
    file: "src/state/mvcc/queries/readView.ts",
    find: `    if (revision > 0 && revision < this.#state.compacted) return errCompacted;\n`,
    replace: ``,
    focus: { load: { compact: 20 } },
  },
  {
    name: "a deleted key comes back after a restart",
    trap: compaction,
    file: "src/state/mvcc/index/indexBuilder.ts",
    find: `index.restoreTombstone(slot, main, sub);`,
    replace: `continue;`,
  },
];

/** Small deletions that take the path of large ones, on members that crash often. */
const long = {
  longDeleteKeysMin: 1,
  load: { clients: 5, keys: 10, thinkUsMax: 20_000, leaseClients: 0, lockClients: 0 },
  disk: { storeUsMax: 20_000 },
  faults: { gapUs: 100_000 },
} as const;

const longDeletions: readonly Mutant[] = [
  {
    name: "keys of a large deletion stay visible until it reaches them",
    trap: "own",
    file: "src/state/mvcc/index/index.ts",
    find: `    return this.#table.version(slot) > 0 && !this.#pendingDeletes.has(slot);`,
    replace: `    return this.#table.version(slot) > 0;`,
    focus: long,
  },
  {
    name: "a key that is put again loses its tombstone from a large deletion",
    trap: "own",
    file: "src/state/mvcc/index/index.ts",
    find: `    if (!isNew) {\n      this.#settle(slot);`,
    replace: `    if (!isNew) {`,
    focus: long,
  },
  {
    name: "a partial large deletion advances the saved state",
    trap: "own",
    file: "src/state/mvcc/store.ts",
    find: `    if (!this.#takeRows(puts)) {`,
    replace: `    if (!this.#takeRows(puts) && state.revision < 0) {`,
    focus: long,
  },
  {
    name: "a partial large deletion is kept after a crash",
    trap: "own",
    file: "src/state/mvcc/index/indexBuilder.ts",
    find: `    while (kept > 0 && mainOf(kept - 1) > this.revision) kept--;\n`,
    replace: ``,
    focus: long,
  },
  {
    name: "deleted keys in a snapshot count as live",
    trap: "own",
    file: "src/state/mvcc/index/index.ts",
    find: `if (!this.isAlive(slot)) this.#sorted.noteRevived(slot);`,
    replace: `return;`,
  },
  {
    name: "a historical read ignores a large deletion",
    trap: "own",
    file: "src/state/mvcc/index/index.ts",
    find: `  at(slot: number, revision: number): KeyVersion | undefined {\n    this.#settle(slot);`,
    replace: `  at(slot: number, revision: number): KeyVersion | undefined {`,
    focus: long,
  },
];

const log: readonly Mutant[] = [
  {
    name: "the log reports that a save is durable before its sync",
    trap: "own",
    file: "src/storage/wal/logFile.ts",
    find: `    this.#wait(done);\n    this.#startSync();\n    return false;`,
    replace: `    this.#startSync();\n    return true;`,
    focus: unsyncedBatches,
  },
  {
    name: "a torn end of the log is accepted",
    trap: "own",
    file: "src/storage/wal/replay.ts",
    find: `    if (this.#firstBadRecord(head) !== undefined) return false;\n`,
    replace: ``,
    focus: tornWrites,
  },
  {
    name: "records after a torn write reappear",
    trap: "own",
    file: "src/storage/wal/replay.ts",
    find: `    return this.#expectedBatchNumber === undefined || head.number === this.#expectedBatchNumber;`,
    replace: `    return this.#expectedBatchNumber === undefined || head.number >= this.#expectedBatchNumber;`,
    // Clearing the truncated bytes would hide the defect.
    also: {
      file: "src/storage/wal/openLog.ts",
      find: `  if (active.isNew !== true) zeroRest(active.file, recovered.tailOffset);\n`,
      replace: ``,
    },
    focus: unsyncedBatches,
  },
  {
    name: "a vote is saved without a sync",
    trap: "own",
    file: "src/storage/wal/logWrite.ts",
    find: `(next.term !== present.term || next.vote !== present.vote)`,
    replace: `(next.term !== present.term && next.vote === present.vote)`,
    // Raft also requests the sync.
    also: {
      file: "src/storage/wal/raftLog.ts",
      find: `    if (!mustSync && onlyCommitMoves(write`,
      replace: `    if (onlyCommitMoves(write`,
    },
    focus: { disk: { log: "pooled" } },
  },
  {
    name: "the log switches segments before the old one is synced",
    trap: "own",
    file: "src/storage/wal/logFile.ts",
    find: "if (!this.syncNow()) return false;\n\n    const sequence",
    replace: "const sequence",
    focus: tornWrites,
  },
];

export const storeMutants: readonly Mutant[] = [...state, ...longDeletions, ...log];
