// A list in pages at a past revision has the right counts, and takes a linear number of steps.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../../src/base/prng.ts";
import { keysOf, query, StoreHarness } from "../support.ts";

const keyAt = (position: number): string => `k${String(position).padStart(5, "0")}`;

test("the count of a page is right after any other pages and writes", (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? 1);
  t.diagnostic(`seed ${seed}`);
  const random = new Prng(seed);
  const harness = new StoreHarness();
  const { read } = harness.store;

  for (let i = 0; i < 3_000; i++) {
    const key = keyAt(random.integer(40));
    if (random.oneIn(3)) harness.delete(key);
    else harness.put(key);

    const period = Math.floor(harness.store.revision / 50) - random.integer(2);
    const range = {
      from: keyAt(random.integer(40)),
      to: ["\0", keyAt(30)][random.integer(2)] ?? "",
      revision: Math.max(1, 50 * period),
    };
    const all = read.range(query(range));
    const page = read.range(query({ ...range, limit: 3 }));
    assert.equal(page.count, all.rows.length);
    assert.equal(page.more, all.rows.length > 3);
    assert.equal(keysOf(page.rows), keysOf(all.rows.slice(0, 3)));
  }
});

for (const [name, keysPerPage] of [
  ["consecutive pages", 10],
  ["pages that skip keys", 50],
] as const) {
  test(`two lists in ${name} visit each key only a few times`, () => {
    const keyCount = 4_000;
    const harness = new StoreHarness();
    for (let i = 0; i < keyCount; i++) harness.put(keyAt(i));
    const { revision, read } = harness.store;
    harness.put("other");

    const bounds = { keys: 10, rows: 10, bytes: 1 << 20 };
    let stepCount = 0;
    const readPage = (position: number): void => {
      const page = query({ from: keyAt(position), to: "l", revision, limit: 10 });
      const steps = read.steps(page, revision);
      do stepCount++;
      while (steps.step(bounds, []));
      assert.equal(steps.count, keyCount - position);
    };

    for (let position = 0; position < keyCount; position += keysPerPage) {
      readPage(position);
      readPage((position + keyCount / 2) % keyCount);
    }
    assert.ok(stepCount * bounds.keys < 12 * keyCount, `${stepCount} steps`);
  });
}
