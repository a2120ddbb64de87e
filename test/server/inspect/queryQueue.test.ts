// Calls of pages leave the member time for its other work.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  bytesPerCall,
  QueryQueue,
  waitingCallsMax,
} from "../../../src/server/inspect/queryQueue.ts";

const heavy = { group: "heavy", connection: "heavy" };

test("the query queue runs one call per turn and limits the waiting calls", async () => {
  const queue = new QueryQueue();
  let served = 0;

  for (let i = 0; i < waitingCallsMax; i++) void queue.turn(heavy, 1).then(() => served++);
  await assert.rejects(queue.turn(heavy, 1), /too many requests/);

  while (served < waitingCallsMax) {
    const before = served;
    await nextTurn();
    assert.ok(served <= before + 1);
  }

  const large = queue.turn(heavy, waitingCallsMax * bytesPerCall);
  await assert.rejects(queue.turn(heavy, 1), /too many requests/);
  await large;
  await queue.turn(heavy, 1);
});

test("a client with many queries neither excludes nor delays another one", async () => {
  const queue = new QueryQueue();
  let served = 0;
  const calls = Array.from({ length: waitingCallsMax }, () =>
    queue.turn(heavy, 1).then(() => served++),
  );

  const light = queue.turn({ group: "light", connection: "light" }, 1);
  await assert.rejects(Promise.all(calls), /too many requests/);
  await light;
  assert.ok(served <= 1);
});
