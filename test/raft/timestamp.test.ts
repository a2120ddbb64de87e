// When a leader appends a new timestamp.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isCoveredBy } from "../../src/raft/timestamp.ts";

test("a timestamp covers the rest of its second, and no earlier time", () => {
  const timestampMs = 27_875;
  for (const { timeMs, expected } of [
    { timeMs: 26_999, expected: false },
    { timeMs: 27_353, expected: false },
    { timeMs: 27_875, expected: true },
    { timeMs: 27_999, expected: true },
    { timeMs: 28_000, expected: false },
  ]) {
    assert.equal(isCoveredBy(timestampMs, timeMs), expected, `${timeMs}`);
  }

  assert.equal(isCoveredBy(Number.NEGATIVE_INFINITY, 0), false);
});
