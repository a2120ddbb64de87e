import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryAccounts } from "../../../src/base/memory/memoryAccounts.ts";
import { unlimitedMemory } from "../../../src/base/memory/memoryBudget.ts";
import {
  computeMemoryLimits,
  fullMemoryLimits,
  type MemoryLimits,
  type MemoryUse,
  noMemoryUse,
} from "../../../src/base/memory/memoryLimits.ts";

const mib = 2 ** 20;
const limitsOf = (budgetMib: number, heapMib = Math.max(256, budgetMib / 2)) =>
  computeMemoryLimits({ bytes: budgetMib * mib, heapBytes: heapMib * mib });

const borrowers = [
  "watcherBytes",
  "callBytes",
  "unfinishedRequestBytes",
  "responseBytes",
  "storeBacklogBytes",
] as const;

function accountsOf(budgetMib: number) {
  const budget = { ...unlimitedMemory, bytes: budgetMib * mib };
  const accounts = new MemoryAccounts(budget);
  const use = { ...noMemoryUse };
  accounts.addMeter((all) => Object.assign(all, use));
  const fill = (name: keyof MemoryUse & keyof MemoryLimits): void => {
    use[name] = accounts.limits[name];
    accounts.update();
  };
  return { accounts, use, fill };
}

test("the index may use a third of a small budget, and three quarters of a large one", () => {
  const capacities = [256, 1_024, 3_584, 16_384].map((each) => limitsOf(each).indexBytes / mib);
  assert.deepEqual(capacities, [48, 304, 2_688, 12_288]);
});

for (const budgetMib of [256, 1_024, 3_072, 4_096, 65_536]) {
  test(`all accounts together stay within a budget of ${budgetMib} MiB, and each keeps its guarantee`, () => {
    const { accounts, use, fill } = accountsOf(budgetMib);

    fill("indexBytes");
    for (const name of borrowers) fill(name);

    const { uncommittedBytes, recentRowBytes, rowCacheBytes, guaranteedBytes } = accounts.limits;
    const usedBytes =
      Object.values(use).reduce((sum, bytes) => sum + bytes) +
      2 * use.storeBacklogBytes +
      use.responseBytes / 2;
    assert.ok(
      usedBytes + uncommittedBytes + recentRowBytes + 2 * rowCacheBytes <= (budgetMib - 112) * mib,
    );
    assert.ok(use.unfinishedRequestBytes >= guaranteedBytes);
    assert.ok(accounts.limits.bufferedResponseBytes >= 12 * mib);
    for (const name of borrowers) assert.ok(accounts.limits[name] >= use[name], name);
  });
}

test("an account borrows what the index does not use, and one full account leaves another its limit", () => {
  const { accounts, fill } = accountsOf(256);
  fill("watcherBytes");
  assert.equal(accounts.limits.responseBytes, 34 * mib);

  const full = accountsOf(256);
  full.fill("indexBytes");
  assert.equal(full.accounts.limits.responseBytes, 18 * mib);
});

test("watchers keep their memory when other clients use more, but not when the budget falls", () => {
  const { accounts, use, fill } = accountsOf(512);
  for (const name of ["indexBytes", ...borrowers] as const) fill(name);

  use.eventBytes = 32 * mib;
  use.connectionBytes = use.eventBytes;
  accounts.update();
  assert.equal(accounts.limits.watcherBytes, use.watcherBytes);
  assert.ok(accounts.limits.callBytes < use.callBytes);

  accounts.setBudget({ ...unlimitedMemory, bytes: 400 * mib });
  assert.ok(accounts.limits.watcherBytes < use.watcherBytes);
});

test("open calls may use twice the bytes of the write queue when nothing is left to borrow", () => {
  const { accounts, use, fill } = accountsOf(256);
  use.connectionBytes = 36 * mib;
  use.eventBytes = 6 * mib;
  fill("indexBytes");

  const { callBytes, queuedWriteBytes, unfinishedRequestBytes, guaranteedBytes } = accounts.limits;
  assert.equal(unfinishedRequestBytes, guaranteedBytes);
  assert.equal(callBytes, 2 * queuedWriteBytes);
});

test("the limits follow the budget in both directions", () => {
  const { accounts } = accountsOf(4_096);
  const { limits } = accounts;
  for (const budgetMib of [256, 1_024]) {
    accounts.setBudget({ ...unlimitedMemory, bytes: budgetMib * mib });
    assert.deepEqual(limits, limitsOf(budgetMib, Infinity));
  }
});

test("no limit falls when the budget grows", () => {
  for (let budgetMib = 32; budgetMib < 8_192; budgetMib += 32) {
    const larger: Readonly<Record<string, number>> = limitsOf(budgetMib + 32);
    for (const [name, limit] of Object.entries(limitsOf(budgetMib))) {
      assert.ok(Number(larger[name]) >= Number(limit), `${name} at ${budgetMib} MiB`);
    }
  }
});

test("a small heap lowers the limits of objects, but not those of buffers or of the index", () => {
  const limits = limitsOf(16_384, 96);
  assert.equal(limits.watcherBytes, 32 * mib);
  assert.equal(limits.responseBytes, fullMemoryLimits.responseBytes);
  assert.equal(limits.indexBytes, 12_288 * mib);
});
