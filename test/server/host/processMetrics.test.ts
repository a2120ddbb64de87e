// The metrics of the process where the system does not provide all of them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { writeProcess } from "../../../src/server/metrics/process.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";

function pageWithoutProc(): string {
  const text = new MetricsText();
  writeProcess(text, undefined);
  return text.take();
}

test("the resident memory is reported without /proc", () => {
  assert.match(pageWithoutProc(), /^process_resident_memory_bytes [1-9]/m);
});

test("the resident memory is omitted if it cannot be read", (t) => {
  t.mock.method(process.memoryUsage, "rss", () => {
    throw new Error("EMFILE: too many open files");
  });

  assert.doesNotMatch(pageWithoutProc(), /process_resident_memory_bytes/);
});
