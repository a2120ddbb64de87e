// The capacity search, thresholds, availability figures and table layout, on constructed data.
import assert from "node:assert/strict";
import { test } from "node:test";
import { classifyStep, searchRate } from "../../bench/capacity.ts";
import { computeAvailability } from "../../bench/failover/availability.ts";
import { describeFailures } from "../../bench/failures.ts";
import { newLatencies, recordMs, store } from "../../bench/load/histogram.ts";
import { TimelineRecorder } from "../../bench/load/timeline.ts";
import { mergeResults } from "../../bench/merge.ts";
import { detailLines } from "../../bench/report/runText.ts";
import { summaryTables } from "../../bench/report/summaryTables.ts";
import { markdownTable, textTable } from "../../bench/report/table.ts";
import { selectTargets } from "../../bench/targets/openTarget.ts";
import { violations } from "../../bench/thresholds.ts";
import { parseWorkload } from "../../bench/workloads/file.ts";
import { resultOf } from "./support.ts";

test("the search finds the capacity within 5% from either side", async () => {
  for (const first of [900, 60_000]) {
    let best = 0;
    await searchRate(first, 10, async (rate) => {
      if (rate <= 7_777) best = rate;
      return rate <= 7_777;
    });

    assert.ok(best > 7_777 / 1.05, `${best}`);
  }
});

test("one pause at a low rate does not limit the search", async () => {
  let best = 0;
  let runs = 0;

  await searchRate(900, 10, async (rate) => {
    const passes = ++runs > 1 && rate <= 7_777;
    if (passes) best = rate;
    return passes;
  });

  assert.ok(best > 7_777 / 1.05, `${best}`);
});

test("prompt errors are not attributed to the generator", () => {
  const result = resultOf({ errors: { x: 1 }, load: { cpuUs: 1, busy: 0.1, lateP99Ms: 3 } });
  assert.equal(classifyStep(result, 50_000, { p99: 10 }), "errors");
});

test("the threshold of an operation applies only to the rates at which it occurred", () => {
  const workload = parseWorkload(
    "keys: { k: {} }\noperations: { o: { type: list, p99: 1ms } }",
    "w",
  );
  const operations = [{ name: "o", done: 1, latencyMs: resultOf().latencyMs }];

  assert.equal(classifyStep(resultOf(), 50_000, { p99: 10, workload }), "met");
  assert.equal(classifyStep(resultOf({ operations }), 50_000, { p99: 10, workload }), "too slow");
});

test("a rate that the server missed is not met, however generous the latency target", () => {
  assert.equal(classifyStep(resultOf(), 52_000, { p99: 5_000 }), "too slow");
  assert.equal(classifyStep(resultOf(), 51_000, { p99: 5_000 }), "met");
});

test("a capacity search warns about a busy machine also in the steps that failed", () => {
  const step = { rate: 10, targetMs: 1, outcome: "too slow" } as const;
  const warnings = ["the rate of 10 per second was not reached"];

  const tables = summaryTables([
    resultOf({ section: "capacity", step, warnings, foreignCores: 1 }),
  ]);

  assert.deepEqual(tables.at(-1)?.rows, [["a: put × 1 at 10/s", "1.00 cores were busy elsewhere"]]);
});

test("a capacity comes with the permanent rate only if that is lower", () => {
  const findNote = (perSec: number): string => {
    const permanent = { perSec, minimum: "5m" };
    const step = { rate: 1_000, targetMs: 10, outcome: "met", permanent } as const;
    return summaryTables([resultOf({ section: "capacity", step })])[0]?.note ?? "";
  };

  assert.match(findNote(400), /only about 400 operations per second.* keeps 5m of history/);
  assert.doesNotMatch(findNote(1_000), /Permanently/);
});

test("a capacity is only a lower bound if the generator was the limit or the steps ran out", () => {
  const step = (rate: number, busy: number) => {
    const result = resultOf({ section: "capacity", perSec: 52_000, load: { cpuUs: 1, busy } });
    return {
      ...result,
      step: { rate, targetMs: 10, outcome: classifyStep(result, rate, { p99: 10 }) },
    };
  };
  const title = (rate: number, busy: number) =>
    summaryTables([step(52_000, 0.4), step(rate, busy)])[0]?.title ?? "";

  assert.match(title(54_000, 0.4), /ms: 52000 operations/);
  assert.match(title(54_000, 0.95), /ms: at least 52000 operations/);
  assert.match(title(90_000, 0.4), /ms: at least 52000 operations/);
  assert.deepEqual(violations([step(90_000, 0.4)], {}), ["no rate met the latency target"]);
});

test("thresholds and failed operations are violations", () => {
  assert.deepEqual(violations([resultOf()], { p99: 4, minRate: 50_000 }), []);
  assert.match(violations([resultOf()], { p99: 3 }).join(), /p99 of 4.00 ms exceeds 3 ms/);
  assert.match(violations([resultOf()], { minRate: 50_001 }).join(), /below --min-rate/);
  assert.match(violations([resultOf({ errors: { x: 1 } })], {}).join(), /operations failed/);
});

test("settings that only one server would get are rejected", () => {
  for (const options of [
    { peer: "etcd", memory: true },
    { peer: "etcd", embedded: true },
    { peer: "etcd", endpoints: ["https://127.0.0.1:1"] },
    { peer: "etcd", connection: { access: { token: "t" } } },
    { peer: "zookeeper", rtt: 5 },
  ]) {
    assert.throws(
      () => selectTargets({ members: 1, connection: { access: {} }, ...options }),
      /cannot be used with/,
    );
  }
});

test("availability distinguishes an outage, slow service, a hang and prompt errors", () => {
  const observe = (responseAt: (ms: number) => number, { succeeds = true, options = {} } = {}) => {
    const probes = Array.from({ length: 300 }, (_, i) => {
      const respondedMs = responseAt(10 * i) <= 3_000 ? responseAt(10 * i) : undefined;
      return { sentMs: 10 * i, respondedMs, succeeded: succeeds && respondedMs !== undefined };
    });
    return computeAvailability(probes, 3_000, { stableMs: 500, ...options });
  };

  const outage = observe((ms) => Math.max(1_200, ms + 5));
  assert.deepEqual(outage, { outageMs: 1_200, recoveryMs: 1_200, finalLatencyMs: 5 });

  const slowService = observe((ms) => ms + 400);
  assert.deepEqual(slowService, { outageMs: 400, recoveryMs: null, finalLatencyMs: 400 });

  const hang = observe(() => Infinity);
  assert.deepEqual(hang, { outageMs: null, recoveryMs: null, finalLatencyMs: null });

  const errors = observe((ms) => ms + 5, { succeeds: false });
  assert.deepEqual(errors, { outageMs: null, recoveryMs: null, finalLatencyMs: null });

  const options = { expectsErrors: true };
  const expectedErrors = observe((ms) => ms + 5, { succeeds: false, options });
  assert.deepEqual(expectedErrors, { outageMs: null, recoveryMs: 5, finalLatencyMs: null });
});

test("a run that hangs is reported with the time at which progress stopped, before its figures", () => {
  const hung = { elapsedSec: 16, startedAt: "2026-01-01T10:00:00Z", errors: { timeout: 100 } };
  assert.match(
    detailLines(resultOf(hung)).slice(1).join(" ").replace(/ +/g, " "),
    /^ FAILED: 100 operations failed; progress stopped at 2.0 s \(10:00:02 UTC\) and did not resume .* per second/,
  );

  const timeline = { everyMs: 1_000, counts: [1, 0, 0, 1] };
  assert.deepEqual(describeFailures(resultOf({ elapsedSec: 4, timeline })), [
    "progress stopped at 1.0 s and resumed at 3.0 s",
  ]);
  assert.deepEqual(
    describeFailures(resultOf({ elapsedSec: 4, timeline, options: { rate: 1 } })),
    [],
  );
});

test("merged percentiles come from the histograms, and the timelines are aligned", () => {
  const part = (count: number, ms: number, second: string, changes = {}) => {
    const latencies = newLatencies();
    const timeline = new TimelineRecorder();
    for (let i = 0; i < count; i++) timeline.record((20_000 * i) / count, recordMs(latencies, ms));
    const result = resultOf({
      startedAt: `2026-01-01T10:00:${second}Z`,
      elapsedSec: 20,
      histogram: store(latencies),
      timeline: timeline.end(19_999),
      setup: { version: "", topology: "", settings: "", clusterId: "1" },
      ...changes,
    });
    return { file: second, result };
  };

  const fast = part(9_800, 1, "00");
  const { row, done, perSec, latencyMs, timeline, warnings } = mergeResults([
    fast,
    part(200, 50, "05"),
  ]);

  assert.deepEqual({ row, done, perSec }, { row: "put × 2", done: 10_000, perSec: 400 });
  assert.ok(Math.abs(latencyMs.p90 - 1) < 0.01 && Math.abs(latencyMs.p99 - 50) < 0.5);
  assert.deepEqual(
    [0, 50, 249].map((at) => timeline.counts[at]),
    [49, 50, 1],
  );

  const drawn = timeline.latency?.histograms.flatMap(({ counts }) => counts);
  assert.equal(
    drawn?.reduce((sum, n) => sum + n),
    10_000,
  );
  assert.deepEqual(warnings, ["the generators ran together for only 60% of the time"]);

  for (const [other, message] of [
    [fast, /occurs twice/],
    [part(9, 1, "30"), /must overlap/],
    [part(9, 1, "00", { row: "range × 1" }), /the load must be/],
    [part(9, 1, "00", { setup: undefined }), /same existing cluster/],
    [part(9, 1, "00", { histogram: undefined }), /can be merged/],
  ] as const) {
    assert.throws(() => mergeResults([fast, other]), message);
  }
});

test("tables fit 80 columns, and labels are not Markdown", () => {
  const tables = summaryTables([
    resultOf({ name: "host:2379,".repeat(12) }),
    resultOf({ name: "a|<b>", errors: { ["x".repeat(200)]: 1 } }),
    resultOf({ section: "capacity", step: { rate: 1e6, targetMs: 1, outcome: "generator limit" } }),
  ]);

  assert.deepEqual(
    tables.flatMap(textTable).filter((line) => line.length > 80),
    [],
  );
  assert.match(tables.map(markdownTable).join(), /a\\\|\\<b>/);
});
