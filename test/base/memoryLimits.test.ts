import assert from "node:assert/strict";
import { test } from "node:test";
import { fullMemoryLimits, memoryLimitsOf } from "../../src/base/memoryLimits.ts";

const mib = 2 ** 20;
const limitsOf = (budgetMib: number, heapMib = Math.max(256, budgetMib / 2)) =>
  memoryLimitsOf({ bytes: budgetMib * mib, heapBytes: heapMib * mib });

test("a machine with 4 GiB has the full limits, although it reports less memory", () => {
  assert.deepEqual({ ...limitsOf(3_800), indexBytes: 0 }, { ...fullMemoryLimits, indexBytes: 0 });
});

test("no limit falls when the budget grows", () => {
  for (let budgetMib = 32; budgetMib < 8_192; budgetMib += 32) {
    const larger: Readonly<Record<string, number | boolean>> = limitsOf(budgetMib + 32);
    for (const [name, limit] of Object.entries(limitsOf(budgetMib)))
      assert.ok(Number(larger[name]) >= Number(limit), `${name} at ${budgetMib} MiB`);
  }
});

test("a small heap lowers the limits of objects, but not those of buffers or of the index", () => {
  const limits = limitsOf(16_384, 128);
  assert.equal(limits.watcherBytes, limitsOf(256).watcherBytes);
  assert.equal(limits.responseBytes, fullMemoryLimits.responseBytes);
  assert.equal(limits.indexBytes, 12_288 * mib);
});
