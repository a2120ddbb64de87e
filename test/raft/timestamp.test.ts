// When a leader appends a new timestamp.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isCoveredBy } from "../../src/raft/timestamp.ts";

test("a timestamp covers the rest of its second, and no earlier time", () => {
  const covered = [26_999, 27_353, 27_875, 27_999, 28_000].map((ms) => isCoveredBy(27_875, ms));
  assert.deepEqual(covered, [false, false, true, true, false]);
  assert.equal(isCoveredBy(Number.NEGATIVE_INFINITY, 0), false);
});
