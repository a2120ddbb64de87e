// Crashes of the two stores in memory, for the simulator: what was not completed is forgotten.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex } from "../../src/base/brand.ts";
import { Table } from "../../src/storage/engine.ts";
import { MemoryEngine } from "../../src/storage/memory/memoryEngine.ts";
import { MemoryLog } from "../../src/storage/wal/memoryLog.ts";
import { contentsOf, entries, entry, hardState, membership, never } from "./wal/logFixture.ts";

/** Completions wait here for the test to run them. */
function delayedLog(): { log: MemoryLog; waiting: (() => void)[] } {
  const waiting: (() => void)[] = [];
  return { log: new MemoryLog({ membership, delay: (run) => waiting.push(run) }), waiting };
}

test("a crash of the memory log discards all incomplete saves, or keeps a prefix of them", () => {
  const { log, waiting } = delayedLog();
  log.save({ entries: entries({ from: 1, to: 4 }) }, true, () => {});
  waiting.shift()?.();
  const states = [contentsOf(log)];
  const voted = hardState({ term: 2, vote: 1n, commit: 0 });
  log.save({ hardState: voted, entries: [entry(2, { term: 2 })] }, true, () => {});
  states.push(contentsOf(log));
  log.save({ entries: entries({ from: 3, to: 6, term: 2 }) }, true, () => {});
  states.push(contentsOf(log));

  assert.equal(log.pendingCount, 2);
  for (const [kept, want] of states.entries()) {
    assert.deepEqual(contentsOf(log.afterCrash(kept)), want, `${kept} of the unsynced were kept`);
  }
});

test("a crashed memory log neither completes nor accepts saves", () => {
  const { log, waiting } = delayedLog();
  log.save({ entries: [entry(1)] }, true, never);

  const after = log.afterCrash();
  waiting.shift()?.();

  assert.equal(after.lastIndex(), 0);
  assert.throws(() => log.save({ entries: [] }, true, never));
});

test("a crash loses a commit-only save, and the commit index is clamped to the log", () => {
  const { log, waiting } = delayedLog();
  log.save({ entries: [entry(1)] }, true, () => {});
  waiting.shift()?.();
  const committed = hardState({ term: 0, vote: 0n, commit: 1 });
  assert.ok(log.save({ hardState: committed, entries: [] }, false, never));
  assert.equal(log.afterCrash().initialState().hardState.commit, 0);

  const ahead = delayedLog();
  const aheadState = hardState({ term: 1, vote: 0n, commit: 5 });
  ahead.log.save({ hardState: aheadState, entries: entries({ from: 1, to: 3 }) }, true, () => {});
  assert.equal(ahead.log.afterCrash(1).initialState().hardState.commit, 2);
});

test("a compaction is durable immediately, and completions are still delivered in order", () => {
  const { log, waiting } = delayedLog();
  const done: number[] = [];
  log.save({ entries: entries({ from: 1, to: 4 }) }, true, () => done.push(1));
  log.save({ entries: [entry(4)] }, true, () => done.push(2));

  log.compact(LogIndex(2), membership);
  for (const run of waiting) run();
  assert.deepEqual(done, [1, 2]);

  const after = log.afterCrash();
  assert.equal(after.firstIndex(), 3);
  assert.equal(after.lastIndex(), 4);
});

test("a crash of the memory engine discards the batch in progress", () => {
  const waiting: (() => void)[] = [];
  const engine = new MemoryEngine({ defer: (run) => waiting.push(run) });
  const key = Uint8Array.of(1);
  const put = (byte: number) => ({
    puts: [{ table: Table.key, key, value: Uint8Array.of(byte) }],
    deletes: [],
  });

  engine.submit(put(1), () => {});
  waiting.shift()?.();
  engine.submit(put(2), never);

  const after = engine.afterCrash();
  waiting.shift()?.();
  assert.deepEqual(after.get(Table.key, key), Uint8Array.of(1));
  assert.deepEqual(after.size(), { allocatedBytes: 66, inUseBytes: 66 });

  let done = false;
  after.submit(put(3), () => {
    done = true;
  });
  waiting.shift()?.();
  assert.ok(done);
  assert.deepEqual(after.get(Table.key, key), Uint8Array.of(3));
});
