// Calls of pages leave the member time for its other work.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import {
  QueryQueue,
  waitingBytesMax,
  waitingCallsMax,
} from "../../../src/server/inspect/queryQueue.ts";

test("the query queue runs one call per turn and limits the waiting calls", async () => {
  const queue = new QueryQueue();
  let served = 0;
  for (let i = 0; i < waitingCallsMax; i++) void queue.turn(1).then(() => served++);
  await assert.rejects(queue.turn(1), /too many requests/);
  while (served < waitingCallsMax) {
    const before = served;
    await nextTurn();
    assert.ok(served <= before + 1);
  }
  const large = queue.turn(waitingBytesMax);
  await assert.rejects(queue.turn(1), /too many requests/);
  await large;
  await queue.turn(1);
});
