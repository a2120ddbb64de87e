import assert from "node:assert/strict";
import { test } from "node:test";
import { GarbageLimit } from "../../../../src/server/host/memory/garbageLimit.ts";

interface Conditions {
  readonly reachable: number;
  readonly processBytes?: number;
  readonly collectionMs?: number;
}

/** @returns the collection that a limit of 20 bytes causes at each amount of used memory. */
function collectionsAt(
  amounts: readonly number[],
  { reachable, processBytes = 0, collectionMs = 0 }: Conditions,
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
  const collections = collectionsAt([50, 69, 70, 71, 55, 75], { reachable: 50 });
  assert.deepEqual(collections, ["", "", "young", "", "", "young"]);
});

test("collections of recent objects do not postpone a full collection", () => {
  assert.deepEqual(collectionsAt([50, 139, 140], { reachable: 50 }), ["", "young", "full"]);
});

test("memory that stays in use is not collected again", () => {
  const collections = collectionsAt([50, 140, 140, 159, 160], { reachable: 140 });
  assert.deepEqual(collections, ["", "full", "", "", "full"]);
});

test("what is allocated right after a full collection counts as garbage", () => {
  const collections = collectionsAt([50, 145, 135, 145], { reachable: 125 });
  assert.deepEqual(collections, ["", "full", "", "full"]);
});

test("less garbage is allowed when the budget is used up", () => {
  const collections = collectionsAt([50, 160, 169, 170], { reachable: 160 });
  assert.deepEqual(collections, ["", "full", "", "full"]);
});

test("collections become rarer if what is reachable exceeds the budget", () => {
  const collections = collectionsAt([50, 200, 279, 280], { reachable: 200 });
  assert.deepEqual(collections, ["", "full", "", "full"]);
});

test("a process near its limit collects early, however little the thread uses", () => {
  const collections = collectionsAt([50, 59, 60], { reachable: 50, processBytes: 240 });
  assert.deepEqual(collections, ["", "", "full"]);
});

test("collections take at most a quarter of the time, unless the memory of the process is known", () => {
  const amounts = [50, 170, 170, 170, 170, 170];
  const embedded = { reachable: 150, collectionMs: 10 };
  const server = { ...embedded, processBytes: 100 };

  assert.deepEqual(collectionsAt(amounts, embedded), ["", "full", "", "", "", "full"]);
  assert.deepEqual(collectionsAt(amounts, server), ["", ...Array(5).fill("full")]);
});
