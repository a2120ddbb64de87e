// The cache of large rows and its bound.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LargeRows } from "../../../../src/state/mvcc/rows/largeRows.ts";

const bytesMax = 1_000;

test("the least recently used row is evicted when the cache exceeds its limit", () => {
  const rows = new LargeRows(bytesMax);
  const half = new Uint8Array(bytesMax / 2);
  rows.add(1, 11, half);
  rows.add(11, 1, half);
  assert.equal(rows.get(1, 11), half);

  rows.add(12, 0, new Uint8Array(1));
  assert.equal(rows.get(11, 1), undefined);
  assert.equal(rows.get(1, 11), half);
});

test("a row larger than the cache limit evicts nothing", () => {
  const rows = new LargeRows(bytesMax);
  rows.add(1, 0, new Uint8Array(5));
  rows.add(2, 0, new Uint8Array(bytesMax + 1));

  assert.equal(rows.get(1, 0)?.length, 5);
  assert.equal(rows.get(2, 0), undefined);
});

test("the cache uses spare memory, and evicts rows when that is needed again", () => {
  const rows = new LargeRows(bytesMax);
  const cached = (): number[] => [1, 2, 3].filter((main) => rows.get(main, 0) !== undefined);

  rows.setSpareBytes(bytesMax);
  for (const main of [1, 2, 3]) rows.add(main, 0, new Uint8Array(bytesMax));
  assert.deepEqual(cached(), [2, 3]);

  rows.setSpareBytes(-1);
  assert.deepEqual(cached(), [3]);
});
