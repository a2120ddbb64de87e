import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { KeyTurns, type Turn } from "../../src/client/keyTurns.ts";

const key = Buffer.from("key");

async function hasStarted({ started }: Turn): Promise<boolean> {
  let isStarted = started === undefined;
  void started?.then(() => {
    isStarted = true;
  });
  await setImmediate();
  return isStarted;
}

test("several turns run together, and the others start in their order", async () => {
  const turns = new KeyTurns();
  const take = (): Turn => turns.take(key, 2);
  const all = [take(), take(), take(), take(), take()];
  const listStarted = (): Promise<boolean[]> => Promise.all(all.map(hasStarted));
  assert.equal(turns.take(key).started, undefined);
  assert.deepEqual(await listStarted(), [true, true, false, false, false]);

  all[2]?.end();
  all[1]?.end();
  assert.deepEqual(await listStarted(), [true, true, false, true, false]);

  all[3]?.end();
  assert.deepEqual(await listStarted(), [true, true, false, true, true]);
  assert.notEqual(take().started, undefined);
});

test("a turn starts when all earlier ones have ended, in any order", async () => {
  const turns = new KeyTurns();
  const first = turns.take(key);
  const second = turns.take(key);
  const third = turns.take(key);
  turns.take(key).end();
  const last = turns.take(key);
  assert.equal(turns.take(Buffer.from("other")).started, undefined);

  second.end();
  assert.equal(await hasStarted(third), false);

  first.end();
  second.end();
  assert.equal(await hasStarted(third), true);
  assert.equal(await hasStarted(last), false);

  third.end();
  assert.equal(await hasStarted(last), true);

  last.end();
  assert.equal(turns.take(key).started, undefined);
});

test("a turn that ends behind a running one is not kept in memory", async () => {
  const turns = new KeyTurns();
  const running = turns.take(key);
  const giveUp = (): WeakRef<object> => {
    const turn = turns.take(key);
    turn.end();
    return new WeakRef(turn.started ?? assert.fail("the turn must wait"));
  };
  const waits = Array.from({ length: 100 }, giveUp);

  // A WeakRef keeps its target until the end of the current task.
  await setImmediate();
  setFlagsFromString("--expose-gc");
  runInNewContext("gc()");

  assert.equal(waits.filter((wait) => wait.deref() !== undefined).length, 0);
  running.end();
});
