// The reports of retry loops.
import assert from "node:assert/strict";
import { test } from "node:test";
import { RepeatedWarning, reminderMs } from "../../src/telemetry/repeatedWarning.ts";

test("a failure is reported when it is new, and again while it persists", (t) => {
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  const lines: string[] = [];
  const warning = new RepeatedWarning((line) => lines.push(line), reminderMs);

  for (; nowMs <= 2 * reminderMs; nowMs += 1_000) warning.failed("down");
  warning.failed("denied");
  warning.succeeded();
  warning.failed("denied");

  assert.deepEqual(lines, ["down", "down (failing for 2 min)", "denied"]);
});
