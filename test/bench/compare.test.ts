// Benchmark statistics: paired ratios, percentiles, verdicts and warnings.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readResults, readSides } from "../../bench/compare.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import {
  coarseBuckets,
  latencyMs,
  newLatencies,
  recordMs,
  sumLatencies,
} from "../../bench/load/histogram.ts";
import { comparisons } from "../../bench/pairs.ts";
import { htmlReport } from "../../bench/report/html.ts";
import { checkWritable } from "../../bench/report/output.ts";
import { ratioPicture } from "../../bench/report/picture.ts";
import { detailLines } from "../../bench/report/runText.ts";
import { summaryTables } from "../../bench/report/summaryTables.ts";
import { textTable } from "../../bench/report/table.ts";
import type { BenchResult } from "../../bench/result.ts";
import { groupBySide } from "../../bench/sides.ts";
import { findWarnings } from "../../bench/warnings.ts";
import { perfLines } from "../../src/admin/check/perfVerdict.ts";
import { metricValues } from "../../src/admin/metrics/metricValues.ts";
import { projectRoot } from "../support/paths.ts";
import { resultOf } from "./support.ts";

const compareFiles = (first: string, second: string): readonly string[] =>
  summaryTables(readSides(first, second)).flatMap(textTable);

function compare(...sides: (readonly Partial<BenchResult>[])[]): string {
  const folder = tempDir();
  const [first = "", second = ""] = sides.map((runs, i) => {
    const file = join(folder, `${i}.jsonl`);
    writeFileSync(file, runs.map((run) => JSON.stringify(resultOf(run))).join("\n"));
    return file;
  });
  return compareFiles(first, second).join("\n");
}

test("a comparison of files begins with failures, keeps warnings and names both sides", () => {
  const text = compare([{ warnings: ["it was busy"] }], [{ errors: { gone: 7 } }]);

  assert.match(
    text,
    /^\nFailed.*\n.*\n +1.jsonl: put × 1 +FAILED: 7 operations failed\n +7 × gone/,
  );
  assert.match(
    text,
    /load × clients +1.jsonl +0.jsonl +ratio of 1.jsonl to 0.jsonl\n.*1.00×\n +failed run/,
  );
  assert.match(text, /0.jsonl: put × 1 +it was busy/);
});

test("a comparison lists the settings that differ", () => {
  const text = compare(
    [{ options: { keySize: 3, conns: 1 } }],
    [{ options: { keySize: 5, conns: 2 } }],
  );

  assert.match(text, /--conns +2 +1\n +--key-size +5 +3\n/);
  assert.match(text, /1.00×\n +settings differ/);
  assert.throws(() => compare([{}], [{ row: "put × 2" }]), /no row in common/);
});

test("a difference that the rounds of one side also show is within the noise", () => {
  const rounds = (...rates: number[]) => rates.map((perSec) => ({ perSec }));
  const throughput = (text: string) => text.slice(0, text.indexOf("Latency"));
  assert.match(throughput(compare(rounds(90, 105, 120), rounds(95, 100, 99))), /within noise/);
  assert.doesNotMatch(throughput(compare(rounds(190, 205), rounds(95, 100))), /within noise/);
  assert.match(compare(rounds(105), rounds(100)), /the noise is unknown/);
});

test("the published results can be compared and drawn", () => {
  const file = join(projectRoot, "bench/results/headline.jsonl");
  assert.match(compareFiles(file, file).join("\n"), /put × 100 +(\d+) +\1 +1.00×/);
  assert.doesNotMatch(htmlReport(readResults(file)), /NaN|Infinity|undefined/);
});

test("the first requests of a cold cluster have every warning except that the run was short", () => {
  const cold = { total: 5_000, rate: 0, isColdStart: true };
  assert.deepEqual(findWarnings(resultOf({ elapsedSec: 0.5 }), cold), []);
  assert.deepEqual(findWarnings(resultOf({ elapsedSec: 0.5, foreignCores: 1 }), cold), [
    "1.00 cores were busy elsewhere",
  ]);
});

test("a ratio is that of the medians, and unknown where a figure is missing", () => {
  const first = [30, 1000, 20].map((perSec) => resultOf({ name: "a", perSec }));
  const second = [10, 5, 20].map((perSec, i) =>
    resultOf({ name: "b", perSec, ...(i === 1 && { server: undefined }) }),
  );

  const [row] = comparisons(first, second);
  assert.equal(row?.perSec?.estimate, 3);
  assert.equal(row?.perSec?.isNoise, true);
  assert.equal(row?.cpu, undefined, "one run does not know its servers");
  assert.equal(row?.first.perSec, 30);
  assert.deepEqual(
    groupBySide([...first, ...second]).map((side) => side.length),
    [3, 3],
  );
});

test("latency histograms of several generators merge into percentiles in milliseconds", () => {
  const parts = [0, 1].map((part) => {
    const latencies = newLatencies();
    for (let ms = 1; ms <= 500; ms++) recordMs(latencies, ms + part * 500);
    return latencies;
  });

  const sum = sumLatencies(parts);
  const { p50, p99, max, mean, stddev } = latencyMs(sum);

  const rows = [
    { got: p50, want: 500 },
    { got: p99, want: 990 },
    { got: max, want: 1000 },
    { got: mean, want: 500.5 },
    { got: stddev, want: 288.7 },
  ];
  for (const { got, want } of rows) {
    assert.ok(Math.abs(got - want) <= want / 500, `${got} is close to ${want}`);
  }

  const drawn = coarseBuckets(sum).reduce((count, [, n]) => count + n, 0);
  assert.equal(drawn, 1000, "nothing is lost to the drawing");
  assert.deepEqual(latencyMs(newLatencies()).p99, 0);
});

test("an unreliable result carries warnings that give the reason", () => {
  const rows = [
    { change: {}, reason: undefined },
    { change: { errors: { gone: 3 } }, reason: /3 operations failed/ },
    { change: { elapsedSec: 0.5 }, reason: /took 0.50 s/ },
    { change: { foreignCores: 0.4 }, reason: /0.40 cores were busy elsewhere/ },
    { change: { stealCores: 0.3 }, reason: /taken by the host/ },
    { change: { load: { cpuUs: 9, busy: 0.95 } }, reason: /95 % busy/ },
    { change: { load: { cpuUs: 9, busy: 0, lateP99Ms: 30 } }, reason: /30 ms late/ },
    { change: { perSec: 10 }, rate: 20, reason: /rate of 20 per second/ },
    { change: { server: { cpuUs: 1, systemUs: 0, rssMiB: 1 } }, reason: /only 100 ms of server/ },
  ];

  for (const { change, rate = 0, reason } of rows) {
    const warnings = findWarnings(resultOf(change), { total: 1, rate });
    if (reason === undefined) assert.deepEqual(warnings, []);
    else assert.match(warnings.join(), reason);
  }
});

test("result files are compared row by row, and invalid input is rejected with its line number", () => {
  const folder = tempDir();
  const file = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const one = file("a", `${JSON.stringify(resultOf({ perSec: 30 }))}\n`);
  const two = file("b", `${JSON.stringify(resultOf({ name: "b", perSec: 10 }))}\n`);

  assert.match(
    compareFiles(one, two).join("\n"),
    /put × 1 +10 +30 +0\.33×\nEach ratio is b divided by a\./,
  );

  assert.throws(
    () => compareFiles(one, folder),
    (error: Error) => error.message.includes(folder),
  );
  assert.throws(() => checkWritable("--report", file("d.jsonl", "{}")), /a file of results/);
  assert.throws(() => compareFiles(one, file("c", `\n{"name":"x"}\n`)), /c:2 is not a result/);
});

test("check perf applies the same pass criteria as etcdctl", () => {
  const latency = { p50: 1, p90: 1, p99: 1, p999: 1, max: 80, mean: 1, stddev: 4 };
  const rows = [
    {
      perSec: 149.2,
      latencyMs: latency,
      errors: {},
      want: "PASS: Throughput is 150 writes/s|PASS: Slowest request took 0.080000s|PASS: Stddev is 0.004000s|PASS",
    },
    {
      perSec: 99,
      latencyMs: { ...latency, max: 600, stddev: 150 },
      errors: { gone: 2 },
      want: "FAIL: too many errors|FAIL: ERROR(gone) -> 2|FAIL: Throughput too low: 100 writes/s|Slowest request took too long: 0.600000s|Stddev too high: 0.150000s|FAIL",
    },
  ];

  for (const { want, ...result } of rows) assert.equal(perfLines(result, 150).join("|"), want);
});

test("a metric is summed over its labels, excluding metrics that only share its prefix", () => {
  const page = 'a_count{x="1"} 2\na_count{x="2"} 3\na_count_total 9\nb 1.5e3\n';
  assert.equal(metricValues(page).get("a_count"), 5);
  assert.equal(metricValues(page).get("b"), 1500);
  assert.equal(metricValues(page).get("c"), undefined);
});

test("the HTML report contains every row, is self-contained and escapes text", () => {
  const results = [resultOf({ name: "<i>", command: "--label <i>" }), resultOf({ name: "etcd" })];
  const page = htmlReport(results);
  assert.equal(page.match(/<svg /g)?.length, 6);
  assert.doesNotMatch(page, /<i>|NaN|Infinity|undefined/);
  assert.doesNotMatch(page, /src=|href=/);
});

test("the ratio chart shows each row that both sides share, and requires two sides", () => {
  const ours = resultOf({ name: "<b>", perSec: 300 });
  const sides = [ours, resultOf({ name: "etcd", perSec: 100 })];
  const picture = ratioPicture([...sides, ...sides.map((run) => ({ ...run, row: "range" }))]);

  assert.match(picture, />3\.\d*×<\/text>/);
  assert.equal(picture.match(/<rect x=/g)?.length, 2);
  assert.doesNotMatch(picture, /<b>|NaN|Infinity|undefined|var\(--(?!ink)/);
  assert.throws(() => ratioPicture([ours]), /two sides/);
});

test("the HTML report says whether a complete result meets its thresholds", () => {
  const report = (p99: number, changes = {}) => htmlReport([resultOf(changes)], { p99 });
  assert.match(report(5), /Thresholds<.*<b>met<\/b>p99 ≤ 5 ms/);
  assert.match(report(3), /Thresholds<.*<b>missed<\/b>.* exceeds 3 ms/);
  assert.doesNotMatch(report(5, { isPartial: true }), /Thresholds/);
  assert.doesNotMatch(htmlReport([resultOf()]), /Thresholds/);
});

test("the chart of several loads marks the ratios that have a caveat", () => {
  const pair = (row: string, valSize: number) => [
    resultOf({ row, options: { valSize: 1 } }),
    resultOf({ row, name: "b", options: { valSize } }),
  ];
  assert.match(htmlReport([...pair("x", 1), ...pair("y", 2)]), />x<.*>y \(settings differ\)</s);
});

test("a run reports only the connections that its clients use", () => {
  assert.equal(detailLines(resultOf({ conns: 10 }))[0], "a: put × 1 on 1 connection");
});
