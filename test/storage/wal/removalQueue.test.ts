// The order and the pace in which obsolete log segments are deleted.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  pacedRemovalsMax,
  RemovalQueue,
  removalPauseMs,
} from "../../../src/storage/wal/removalQueue.ts";

async function queueOf(t: TestContext, count: number) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const removed: string[] = [];
  const queue = new RemovalQueue(async (name) => void removed.push(name));
  for (let i = 0; i < count; i++) queue.add(`${i}`);
  await nextTurn();
  return { queue, removed };
}

test("files are deleted in order, with a pause after each", async (t) => {
  const { removed } = await queueOf(t, 3);
  assert.deepEqual(removed, ["0"]);

  t.mock.timers.tick(removalPauseMs);
  await nextTurn();
  assert.deepEqual(removed, ["0", "1"]);
});

test("files beyond the limit are deleted without pauses", async (t) => {
  const { removed } = await queueOf(t, pacedRemovalsMax + 3);
  assert.deepEqual(removed, ["0", "1", "2"]);
});

test("flush deletes the waiting files at once, and later files have pauses again", async (t) => {
  const { queue, removed } = await queueOf(t, 3);
  await queue.flush();
  assert.deepEqual(removed, ["0", "1", "2"]);

  for (const name of ["3", "4"]) queue.add(name);
  await nextTurn();
  assert.deepEqual(removed, ["0", "1", "2", "3"]);
});
