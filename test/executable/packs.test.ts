import assert from "node:assert/strict";
import { test } from "node:test";
import { assignPlaces, packBytesMax } from "../../src/executable/packs.ts";

test("small assets share a pack up to its limit, and a large one is alone", () => {
  const lengths = { a: 10, b: packBytesMax - 10, c: 1, large: packBytesMax + 1, d: 2, e: 3 };

  const places = assignPlaces(new Map(Object.entries(lengths)));

  assert.deepEqual(places, {
    a: ["pack-0", 0, 10],
    b: ["pack-0", 10, packBytesMax - 10],
    c: ["pack-1", 0, 1],
    large: ["pack-2", 0, packBytesMax + 1],
    d: ["pack-3", 0, 2],
    e: ["pack-3", 2, 3],
  });
});
