import assert from "node:assert/strict";
import { test } from "node:test";
import { GarbageLimit } from "../../../../src/server/host/memory/garbageLimit.ts";

/** @returns the collection that a limit of 20 bytes causes at each amount of used memory. */
function collectionsAt(
  amounts: readonly number[],
  reachable: number,
  { processBytes = 0, collectionMs = 0 } = {},
): string[] {
  const thread = { nowMs: 0, used: 0, collection: "" };
  const memory = {
    usedBytes: () => thread.used,
    processBytes: () => processBytes,
    collectYoung: () => {
      // The buffers that a full collection has found are counted until the next collection.
      if (thread.collection === "full") thread.used = reachable;
      else thread.collection = "young";
    },
    collectOnce: (onDone: () => void) => {
      thread.collection = "full";
      thread.nowMs += collectionMs;
      onDone();
    },
  };
  const limit = new GarbageLimit(
    { limits: { garbageBytes: 20 }, budget: { bytes: 300, members: 1 } },
    memory,
    { nowMs: () => thread.nowMs },
  );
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
  assert.deepEqual(collectionsAt([50, 140, 140, 159, 160], 140), ["", "full", "", "", "full"]);
});

test("what is allocated right after a full collection counts as garbage", () => {
  assert.deepEqual(collectionsAt([50, 145, 135, 145], 125), ["", "full", "", "full"]);
});

test("less garbage is allowed when the budget is used up", () => {
  assert.deepEqual(collectionsAt([50, 160, 169, 170], 160), ["", "full", "", "full"]);
});

test("collections become rarer if what is reachable exceeds the budget", () => {
  assert.deepEqual(collectionsAt([50, 200, 279, 280], 200), ["", "full", "", "full"]);
});

test("a process near its limit collects early, however little the thread uses", () => {
  assert.deepEqual(collectionsAt([50, 59, 60], 50, { processBytes: 240 }), ["", "", "full"]);
});

test("collections take at most a quarter of the time, unless the memory of the process is known", () => {
  const amounts = [50, 170, 170, 170, 170, 170];
  const embedded = { collectionMs: 10 };
  const server = { collectionMs: 10, processBytes: 100 };
  assert.deepEqual(collectionsAt(amounts, 150, embedded), ["", "full", "", "", "", "full"]);
  assert.deepEqual(collectionsAt(amounts, 150, server), ["", ...Array(5).fill("full")]);
});
