// How a long read uses the caches of rows.
import assert from "node:assert/strict";
import { test } from "node:test";
import { mainOfKey } from "../../../../src/state/mvcc/revision.ts";
import { RecentRows } from "../../../../src/state/mvcc/rows/recentRows.ts";
import { Rows } from "../../../../src/state/mvcc/rows/rows.ts";
import { MemoryEngine } from "../../../../src/storage/memory/memoryEngine.ts";

/** Has a row for every revision, and returns all of them in the same memory. */
class ReusingEngine extends MemoryEngine {
  peekCount = 0;
  stored = Buffer.alloc(5);

  peekKeyRow(key: Uint8Array): Uint8Array {
    this.peekCount++;
    this.stored.writeUInt32BE(mainOfKey(key), 1);
    return this.stored;
  }
}

/** @returns a function that reads a range of revisions, and counts the reads of the engine. */
function createLister(rowBytes = 4): (from: number, to: number) => number {
  const engine = new ReusingEngine({ defer: (run) => run() });
  engine.stored = Buffer.alloc(1 + rowBytes);
  const rows = new Rows(engine, new RecentRows(1e6, 0), 1e6);

  return (from, to) => {
    engine.peekCount = 0;
    for (let main = from; main < to; main++) {
      assert.equal(Buffer.from(rows.peekInBulk(main, 0)).readUInt32BE(), main);
    }
    return engine.peekCount;
  };
}

test("a list that fits into the cache enters it when it is read for the second time", () => {
  const list = createLister();

  assert.deepEqual([list(2, 3_002), list(2, 3_002), list(2, 3_002)], [3_000, 3_000, 0]);
});

test("a longer list neither enters the cache nor evicts its rows", () => {
  const list = createLister();
  list(2, 102);
  list(2, 102);

  for (let i = 0; i < 3; i++) assert.equal(list(10_000, 30_000), 20_000);

  assert.equal(list(2, 102), 0);
});

test("a large row that is cached is not read from the engine", () => {
  const engine = new ReusingEngine({ defer: (run) => run() });
  const rows = new Rows(engine, new RecentRows(1e6, 0), 1e6);
  const row = new Uint8Array(100_000);
  rows.largeRows.add(2, 0, row);

  assert.equal(rows.peekInBulk(2, 0), row);
  assert.equal(rows.readInBulk(2, 0), row);
  assert.equal(engine.peekCount, 0);
});

test("a list of long rows does not enter the cache", () => {
  const list = createLister(3_000);

  assert.deepEqual([list(2, 102), list(2, 102), list(2, 102)], [100, 100, 100]);
});
