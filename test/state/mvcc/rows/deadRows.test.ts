// Dead revisions: given out once each, in order, in steps of any length.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../../src/base/prng.ts";
import { DeadRows } from "../../../../src/state/mvcc/rows/deadRows.ts";

test("dead rows are returned once, in ascending revision order", () => {
  const seed = Date.now() % 1_000_000;
  const random = new Prng(seed);
  const dead = new DeadRows();

  for (let round = 0; round < 4; round++) {
    const want = new Set<string>();
    const base = random.integer(2) * 2 ** 40;
    for (let i = 0; i < 3000; i++) {
      const main = base + random.integer(3 * 65_536);
      const sub = random.oneIn(3) ? random.integer(4) : 0;
      const name = `${main}.${sub}`;
      if (want.has(name)) continue;
      want.add(name);
      dead.add(main, sub);
    }
    assert.equal(dead.count, want.size, `seed ${seed}`);

    const got: string[] = [];
    let last = -1;
    const give = (main: number, sub: number): void => {
      const place = 4 * main + sub;
      assert.ok(place > last, `seed ${seed}: ${place} after ${last}`);
      last = place;
      got.push(`${main}.${sub}`);
    };
    while (dead.take(1 + random.integer(200), give) > 0);

    assert.equal(dead.count, 0);
    assert.deepEqual(got.sort(), [...want].sort(), `seed ${seed}`);
  }
});

test("dead rows added just after the set was drained are returned, at any revision", () => {
  const dead = new DeadRows();
  const got: string[] = [];
  const give = (main: number, sub: number): void => void got.push(`${main}.${sub}`);

  dead.add(500, 0);
  dead.add(500, 2);
  assert.equal(dead.take(2, give), 2, "as many as there are, so that nobody asks again");

  dead.add(3, 0);
  dead.add(500, 1);
  assert.equal(dead.take(10, give), 2);

  assert.deepEqual(got.slice(0, 2).sort(), ["500.0", "500.2"]);
  assert.deepEqual(got.slice(2), ["3.0", "500.1"]);
  assert.equal(dead.count, 0);
});
