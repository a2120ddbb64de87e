import assert from "node:assert/strict";
import { test } from "node:test";
import { GarbageLimit } from "../../../src/server/host/garbageLimit.ts";

test("garbage is collected at its limit, and memory that stays in use is not collected again", () => {
  const thread = { nowMs: 0, used: 50, reachable: 50, collections: 0 };
  const memory = {
    usedBytes: () => thread.used,
    collectOnce: (onDone: () => void) => {
      thread.used = thread.reachable;
      thread.collections++;
      onDone();
    },
  };
  const limit = new GarbageLimit(20, memory, { nowMs: () => thread.nowMs });
  const collectionsAt = (used: number): number => {
    Object.assign(thread, { used, nowMs: thread.nowMs + 10 });
    limit.check();
    return thread.collections;
  };
  assert.deepEqual([50, 119, 120].map(collectionsAt), [0, 0, 1], "there is unused space");
  thread.reachable = 200;
  assert.deepEqual([200, 200, 219, 220].map(collectionsAt), [2, 2, 2, 3]);
});
