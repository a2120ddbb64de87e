// The answer to "which cluster meets the target?", and the figures of each operation.
import assert from "node:assert/strict";
import { test } from "node:test";
import { classifyStep } from "../../bench/capacity.ts";
import { answerLines, buildAnswer } from "../../bench/report/answer.ts";
import { formatCsv } from "../../bench/report/csv.ts";
import { htmlReport } from "../../bench/report/html.ts";
import { summaryTables } from "../../bench/report/summaryTables.ts";
import { markdownTable } from "../../bench/report/table.ts";
import type { BenchResult } from "../../bench/result.ts";
import { buildLabel } from "../../bench/sides.ts";
import { violations } from "../../bench/thresholds.ts";
import { parseWorkload } from "../../bench/workloads/file.ts";
import { resultOf } from "./support.ts";

const workloadWith = (valueSize: string) =>
  parseWorkload(
    `keys: { objects: { valueSize: ${valueSize}, watchers: 3 } }
operations: { read: { type: get }, write: { type: put } }`,
    "shop.yaml",
  );
const workload = workloadWith("3000");
const limits = { p99: 13, workload };

interface Latencies {
  readonly all?: number;
  readonly write?: number;
  readonly watch?: number;
}

/** One run for each set of p99 latencies, at 300 operations per second. */
function runsOf(members: number, rounds: readonly Latencies[], changes: Partial<BenchResult> = {}) {
  const latencyOf = (p99: number) => ({ ...resultOf().latencyMs, p99 });
  return rounds.map(({ all = 8, write = 9, watch = 10 }, round) =>
    resultOf({
      ...buildLabel("quorlet", { members }),
      row: "shop 300/s × 100",
      verb: "run",
      round,
      done: 600,
      perSec: 300,
      latencyMs: latencyOf(all),
      operations: [
        { name: "read", done: 300, latencyMs: latencyOf(5) },
        { name: "watch: objects", done: 900, latencyMs: latencyOf(watch) },
        { name: "write", done: 300, latencyMs: latencyOf(write) },
      ],
      options: { rate: 300, members, valSize: 256, workload },
      ...changes,
    }),
  );
}

const slowWatchers = [...runsOf(3, [{}, {}, {}]), ...runsOf(5, [{ watch: 14 }, {}, { watch: 15 }])];

test("the answer begins with one line for each cluster, and fits on one screen", () => {
  const lines = answerLines(buildAnswer(slowWatchers, limits));

  assert.deepEqual(lines.slice(0, 3), [
    "3 members: meets the target: watch: objects p99 up to 10.0 ms, 23% under 13 ms",
    "5 members: misses the target: watch: objects p99 up to 15.0 ms, 15% over 13 ms",
    "",
  ]);
  assert.ok(lines.length <= 18 && lines.every(({ length }) => length <= 80), lines.join("\n"));
  assert.doesNotMatch(lines.join(), /clearly|went from/);
  assert.match(htmlReport(slowWatchers, limits), /<\/h1>\n<p class="verdict">3 members: meets/);
});

test("--p99 covers the watch events, and a cluster fails once for all its runs", () => {
  assert.deepEqual(violations(slowWatchers, limits), [
    "quorlet (5 members): watch: objects: p99 of up to 15.0 ms exceeds 13 ms in 2 of 3 runs",
  ]);

  const steps = runsOf(3, [{}, { watch: 15 }]).map((run) => classifyStep(run, 300, limits));
  assert.deepEqual(steps, ["met", "too slow"]);
});

test("the line of a cluster names what misses the target", () => {
  const lineOf = (latencies: Latencies, changes: Partial<BenchResult> = {}): string =>
    buildAnswer(runsOf(3, [latencies], changes), limits).targetLines.join();

  assert.match(
    lineOf({ all: 20, write: 26 }),
    /misses the target: write p99 26.0 ms, 100% over 13/,
  );
  assert.match(lineOf({ write: 14 }), /meets the target overall, but write has a p99 of 14.0 ms$/);
  assert.match(lineOf({}, { perSec: 240 }), /misses the target: 240 ops\/s, 20% under 300$/);
  assert.match(lineOf({}, { errors: { timeout: 2 } }), /misses the target: 2 operations failed$/);
  assert.match(violations(runsOf(3, [{}], { perSec: 240 }), limits).join(), /the offered 300/);
});

test("a peer has its own line, but does not set the exit code", () => {
  const results = [3, 5].flatMap((members) => [
    ...runsOf(members, [{}]),
    ...runsOf(members, [{ watch: 26 }], buildLabel("etcd", { members })),
  ]);

  const { targetLines } = buildAnswer(results, limits);
  assert.deepEqual(
    targetLines.map((line) => line.replace(/ the target.*/, "")),
    [
      "quorlet, 3 members: meets",
      "quorlet, 5 members: meets",
      "etcd, 3 members: misses",
      "etcd, 5 members: misses",
    ],
  );
  assert.deepEqual(violations(results, limits), []);
});

test("only the clusters that meet the target are ranked", () => {
  const results = [
    ...runsOf(1, [{ all: 1, watch: 20 }]),
    ...runsOf(3, [{ all: 4 }]),
    ...runsOf(5, [{ all: 8 }]),
  ];
  assert.match(
    buildAnswer(results, limits).sentences.join(),
    /^Among those that meet the target: quorlet had its lowest p99 with 3 members/,
  );
});

test("every format of a comparison has each operation and the watchers", () => {
  const text = answerLines(buildAnswer(slowWatchers)).join("\n");
  assert.match(text, /watch: objects +2.00 \/ 10.0 +2.00 \/ 14.0\n/);

  const markdown = summaryTables(slowWatchers).map(markdownTable).join();
  assert.match(markdown, /\| watch: objects \| 900 \| 450 \| 2.00 \| 3.00 \| 14.0 \|/);

  const [head = "", , five = ""] = formatCsv(slowWatchers).split("\r\n");
  assert.equal(five.split(",")[head.split(",").indexOf('"watch: objects p99Ms"')], "14");
});

test("the CSV file has the size of a workload's values, if they all have the same", () => {
  for (const [valueSize, expected] of [
    ["3000", "3000"],
    ["3kB", "3000"],
    ["[2KiB, 2048]", "2048"],
    ["[100, 2kB]", ""],
  ] as const) {
    const options = { valSize: 256, workload: workloadWith(valueSize) };
    const [head = "", row = ""] = formatCsv([resultOf({ verb: "run", options })]).split("\r\n");
    assert.equal(row.split(",")[head.split(",").indexOf("valSize")], expected, valueSize);
  }
});

test("a workload rejects a size with an unknown unit, or outside the limits", () => {
  for (const valueSize of ["3kb/s", "1GB", "1B", "[2kB, 1kB]"]) {
    assert.throws(() => workloadWith(valueSize), /shop.yaml:1: .*must be a size from \d+ to/);
  }
});
