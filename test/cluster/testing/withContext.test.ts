import assert from "node:assert/strict";
import { test } from "node:test";
import { withContext } from "../../../src/testing.ts";

test("withContext runs every cleanup after a failure, and reports the first error", async () => {
  const seen: unknown[] = [];
  const wrapped = withContext((t) => {
    t.after?.(async () => void seen.push("first"));
    t.after?.(async () => {
      seen.push(t.passed);
      throw new Error("cleanup failed");
    });
    throw new Error("test failed");
  });

  assert.equal(wrapped.length, 0, "Jest would pass a callback and wait for it");
  await assert.rejects(wrapped(), /test failed/);
  assert.deepEqual(seen, [false, "first"]);
});
