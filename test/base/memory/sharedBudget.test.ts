// Who gives something up when a shared limit is reached.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Account, SharedBudget } from "../../../src/base/memory/sharedBudget.ts";

function accountWith(budget: SharedBudget, group: string, used: number): Account {
  const account = budget.open({ group, reclaim: (amount) => account.release(amount) });
  assert.ok(account.take(used));
  return account;
}

test("an account that is alone may use the whole budget", () => {
  const budget = new SharedBudget(100);
  const alone = accountWith(budget, "a", 100);
  assert.equal(alone.take(1), false);

  alone.close();
  accountWith(budget, "a", 10);
  assert.equal(budget.used, 10);
  assert.equal(budget.activeCount, 1);
});

test("the heaviest account of the heaviest group makes space, and is rejected itself", () => {
  const budget = new SharedBudget(100);
  const many = [10, 30, 20].map((used) => accountWith(budget, "many", used));
  const single = accountWith(budget, "single", 40);

  assert.ok(single.take(5));
  assert.deepEqual(
    many.map(({ used }) => used),
    [10, 25, 20],
  );

  assert.equal(many[1]?.take(1), false);
  assert.ok(many[0]?.take(5));
  assert.deepEqual(
    many.map(({ used }) => used),
    [15, 20, 20],
  );

  assert.equal(single.take(10), false);
  assert.equal(budget.used, 100);
});

test("several small accounts make space for one large request", () => {
  const budget = new SharedBudget(100);
  const many = Array.from({ length: 10 }, () => accountWith(budget, "many", 10));

  accountWith(budget, "other", 25);

  assert.deepEqual(
    many.slice(6).map(({ used }) => used),
    [10, 5, 0, 0],
  );
  assert.equal(budget.used, 100);
});
