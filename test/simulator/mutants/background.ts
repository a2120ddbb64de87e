// Defects where background tasks meet. Ordinary seeds must find them, so none has a focus.
import type { Mutant } from "./mutant.ts";

const trap = "background work";

export const backgroundMutants: readonly Mutant[] = [
  {
    name: "all clients share one place in the write queue",
    trap,
    file: "src/member/requester.ts",
    find: `if (call === undefined) return ownRequests;`,
    replace: `if (call !== null) return ownRequests;`,
  },
  {
    name: "an applied batch does not free the write window",
    trap,
    file: "src/member/turn/pending.ts",
    find: `    this.#window.release(cost);\n`,
    replace: ``,
  },
  {
    name: "a watcher that catches up from the index skips its first revision",
    trap,
    file: "src/state/mvcc/keyChanges.ts",
    find: `if (main < from) return false;`,
    replace: `if (main <= from) return false;`,
  },
  {
    name: "a watcher that catches up from the index loses the revision at which it pauses",
    trap,
    file: "src/state/watch/indexedCatchUp.ts",
    find: `      last = change.main - 1;`,
    replace: `      last = change.main;`,
  },
  {
    name: "a compaction cancels deferred watchers",
    trap,
    file: "src/state/watch/hub.ts",
    find: `    if (this.#deferrals.has(watcher)) return;\n`,
    replace: ``,
  },
  {
    name: "the history of deferred watchers is not held",
    trap,
    file: "src/state/watch/deferrals.ts",
    find: `store.hold(revision)`,
    replace: `store.hold(store.revision + 1_000)`,
  },
  {
    name: "a progress request during deferred events is dropped",
    trap,
    file: "src/state/watch/hub.ts",
    find: `    this.#deferrals.queueProgress(stream);\n`,
    replace: ``,
  },
  {
    name: "the history of a usage scan is not held",
    trap,
    file: "src/state/mvcc/usageScan.ts",
    find: `holds.hold(this.#compacted)`,
    replace: `holds.hold(this.#revision)`,
  },
  {
    name: "a usage scan counts compacted rows that are not deleted yet",
    trap,
    file: "src/state/mvcc/usageScan.ts",
    find: `return !isCompacted;`,
    replace: `return true;`,
  },
  {
    name: "a download pins a store that is being replaced",
    trap,
    file: "src/member/store/storeCopy.ts",
    find: `"sweep", "write", "pin"`,
    replace: `"sweep", "write"`,
  },
  {
    name: "a stalled download and a defragmentation block compaction",
    trap,
    file: "src/member/store/storeCopy.ts",
    find: `else locks.exclude();`,
    replace: `else locks.exclude("sweep");`,
  },
  {
    name: "a physical compaction waits for later compactions",
    trap,
    file: "src/member/store/historyTasks.ts",
    find: `store.sweptRevision < waiter.revision`,
    replace: `!store.compactionSettled`,
  },
  {
    name: "a defragmentation shares a copy from before its compaction",
    trap,
    file: "src/member/store/defragment.ts",
    find: `request.compacted <= sweptRevision`,
    replace: `request.compacted <= Infinity`,
  },
  {
    name: "a defragmentation misses the last batch",
    trap,
    file: "src/member/store/storeCopy.ts",
    find: `    yield locks.isWriterIdle;\n`,
    replace: ``,
  },
  {
    name: "a download omits applied entries",
    trap,
    file: "src/member/snapshots/downloads.ts",
    find: `.index >= wanted`,
    replace: `.index >= 0`,
  },
  {
    name: "a split chunk miscounts its deleted keys",
    trap,
    file: "src/state/mvcc/sortedKeys.ts",
    find: `    chunk.dead -= dead;\n`,
    replace: ``,
  },
];
