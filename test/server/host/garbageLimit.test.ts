import assert from "node:assert/strict";
import { test } from "node:test";
import { GarbageLimit } from "../../../src/server/host/garbageLimit.ts";

/** @returns the collection that a limit of 20 bytes causes at each amount of used memory. */
function collectionsAt(amounts: readonly number[], reachable: number): string[] {
  const thread = { nowMs: 0, used: 0, collection: "" };
  const memory = {
    usedBytes: () => thread.used,
    collectYoung: () => {
      thread.collection = "young";
    },
    collectOnce: (onDone: () => void) => {
      Object.assign(thread, { used: reachable, collection: "full" });
      onDone();
    },
  };
  const limit = new GarbageLimit(20, memory, { nowMs: () => thread.nowMs });
  return amounts.map((used) => {
    Object.assign(thread, { used, nowMs: thread.nowMs + 10, collection: "" });
    limit.check();
    return thread.collection;
  });
}

test("only recent objects are collected while there is unused space", () => {
  assert.deepEqual(collectionsAt([50, 69, 70, 71, 55, 75], 50), ["", "", "young", "", "", "young"]);
});

test("collections of recent objects do not postpone a full collection", () => {
  assert.deepEqual(collectionsAt([50, 139, 140], 50), ["", "young", "full"]);
});

test("memory that stays in use is not collected again", () => {
  assert.deepEqual(collectionsAt([50, 200, 200, 219, 220], 200), ["", "full", "", "", "full"]);
});
