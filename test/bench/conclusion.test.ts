// The verdict of a comparison, grouped warnings, progress, and the figures of memory and disk
// writes.

import assert from "node:assert/strict";
import { test } from "node:test";
import { concludeFromCells } from "../../bench/conditions/conclusion.ts";
import { answerLines, buildAnswer } from "../../bench/report/answer.ts";
import { markdownSentences } from "../../bench/report/conclusion.ts";
import { htmlReport } from "../../bench/report/html.ts";
import { runSteps } from "../../bench/report/progress.ts";
import { concludeFromRuns } from "../../bench/report/runConclusion.ts";
import { detailLines } from "../../bench/report/runText.ts";
import { figureTables, warningTables } from "../../bench/report/summaryTables.ts";
import { quantityText } from "../../bench/report/table.ts";
import type { BenchResult } from "../../bench/result.ts";
import { formatRowTitle } from "../../bench/result.ts";
import { findWarnings } from "../../bench/warnings.ts";
import { resultOf } from "./support.ts";

const runs = (row: string, a: readonly number[], b: readonly number[]): readonly BenchResult[] =>
  Object.entries({ a, b }).flatMap(([name, rates]) =>
    rates.map((perSec, round) => resultOf({ name, row, round, perSec })),
  );

const server = { cpuUs: 10, systemUs: 2, rssMiB: 2_000, anonMiB: 300, writtenBytes: 2_048 };

test("the verdict names the losses, ignores noise, and begins the HTML report", () => {
  const results = [
    ...runs("many", [200, 200], [100, 100]),
    ...runs("one", [80, 80], [100, 100]),
    ...runs("noisy", [40, 120], [100, 100]),
  ];

  assert.deepEqual(concludeFromRuns(results), [
    "Against b, a won in throughput (2.00×: 200 ops/s against 100 ops/s for many). It lost in throughput (0.80×: 80.0 ops/s against 100 ops/s for one).",
  ]);
  assert.match(htmlReport(results), /<\/h1>\n<p class="verdict">Verdict: Against b/);
  assert.deepEqual(concludeFromRuns(runs("one", [80, 80], [])), []);
});

test("the verdict has a line for each kind of loss, with fitting units", () => {
  const row = "put and get at 100/s, on a cluster with a long name";
  const costly = { ...server, cpuUs: 1_070_000, writtenBytes: 21_504 };
  const results = [
    resultOf({ perSec: 100_000, server: costly }),
    resultOf({ name: "b", server: { ...server, cpuUs: 210_000 } }),
    resultOf({ row, server: { ...server, anonMiB: 3_072 } }),
    resultOf({ name: "b", row, server }),
  ];

  const answer = buildAnswer(results);
  assert.deepEqual(answerLines(answer).slice(-7), [
    "Verdict: Against b, a won in throughput (2.00×: 100000 ops/s against 50000 ops/s",
    "for put × 1). It lost in:",
    "- CPU time (5.10×: 1.07 s against 210 ms for put × 1)",
    "- memory (10.2×: 3.00 GiB against 300 MiB for put and get at 100/s, on a cluster",
    "  with a long name)",
    "- bytes written (10.5×: 21.0 KiB against 2.00 KiB for put × 1)",
    "Caution: the noise of single runs is unknown.",
  ]);
  assert.match(markdownSentences(answer.sentences.join()), /^- bytes written .*\n\nCaution/m);
  assert.match(htmlReport(results), /lost in:\n- CPU time/);
});

test("only times and sizes change their unit", () => {
  assert.equal(quantityText(0.004, "s"), "4.00 ms");
  assert.equal(quantityText(4_096, "bytes"), "4.00 KiB");
  assert.equal(quantityText(0.5, "µs"), "0.50 µs");
  assert.equal(quantityText(0, "ms"), "0.00 ms");
  assert.equal(quantityText(undefined, "ms"), "- ms");
  assert.equal(quantityText(50_000, "ops/s"), "50000 ops/s");
  assert.equal(quantityText(2, ""), "2.00");
});

test("a failed run is not a win", () => {
  const [text = ""] = concludeFromRuns([
    resultOf({ perSec: 1e6, errors: { timeout: 1 } }),
    resultOf({ name: "b" }),
  ]);
  assert.match(text, /^No figure .* a failed in put × 1/);
});

test("the verdict names a condition that could not be applied", () => {
  const sides = ["a", "b"].map((name) => ({
    name,
    isBaseline: false,
    runs: [],
    unavailable: "no root",
  }));
  const cell = { condition: "disk-40mbps", load: "burst", isFixedRate: false, sides };

  assert.match(concludeFromCells([cell], false).join(), /disk-40mbps could not be applied/);
});

test("warnings that differ only in their numbers share a row", () => {
  const results = [9.5, 10.5, 0.5, 2].map((n) =>
    resultOf({ warnings: [`${n} of 16 cores were busy`] }),
  );
  assert.deepEqual(warningTables([...results, resultOf({ warnings: ["other"] })])[0]?.rows, [
    ["4 of 5 runs", "0.5 to 10.5 of 16 cores were busy"],
    ["a: put × 1", "other"],
  ]);
});

test("the remaining time follows the pace of the completed steps", async (t) => {
  const { mock } = t.mock.method(console, "error", () => {});
  let nowMs = 0;
  const run = (): Promise<void> => {
    nowMs += 100_000;
    return Promise.resolve();
  };

  await runSteps(
    ["x", "y"].map((title) => ({ title, plannedMs: 20_000, run })),
    () => nowMs,
  );

  assert.deepEqual(
    mock.calls.flatMap((call) => call.arguments),
    ["Step 1 of 2, about 40 s left: x", "Step 2 of 2, about 60 s left: y"],
  );
});

test("anonymous memory is shown separately, and is never compared with resident memory", () => {
  assert.match(
    detailLines(resultOf({ server })).join(),
    /300 MiB anonymous, and 1700 MiB of mapped/,
  );
  assert.match(
    concludeFromRuns([resultOf({ server }), resultOf({ name: "old" })]).join(),
    /lost in memory \(25.0×: 1.95 GiB against 80.0 MiB\)/,
  );
});

test("the costs include the bytes written", () => {
  const tables = figureTables([resultOf({ section: "cost", row: "light", perSec: 100, server })]);
  assert.deepEqual(
    tables.map(({ rows }) => rows),
    [[["light", "0.1%", "300"]], [["light", "200 KiB/s"]]],
  );
});

const watchRun = (fields: Partial<BenchResult>): BenchResult =>
  resultOf({
    verb: "watch-latency",
    row: "watch-latency 20 watchers 40/s × 100",
    options: { rate: 40, watchers: 20 },
    perSec: 800,
    ...fields,
  });

test("a watch load counts events, and compares its rate with its writes", () => {
  const warn = (perSec: number): string =>
    findWarnings(watchRun({ perSec }), { rate: 40, total: 0, isColdStart: false }).join();
  assert.match(warn(200), /the rate of 40 writes per second was not reached/);
  assert.doesNotMatch(warn(800), /not reached/);

  const results = [watchRun({})];
  const answer = answerLines(buildAnswer(results)).join(" ");
  assert.match(answer, /20 watchers, 40 writes\/s, 100 writing clients +events\/s .* a +800 /);
  assert.match(htmlReport(results), /40 writes per second/);
  assert.doesNotMatch(answer + htmlReport(results), /ops\/s|operations per second/i);
});

test("a title states that a rate is the total of all clients, and names the simulated distance", () => {
  const row = "put 2048 B 20/s × 100";
  const distant = resultOf({ row, options: { rate: 20, rtt: 80 } });
  const title = "put 2048 B, 20/s in total, 100 clients";

  const text = answerLines(buildAnswer([distant])).join("\n");
  assert.ok(text.includes(`${title}, 80 ms between members`), text);
  assert.ok(htmlReport([distant]).includes(`<h2>${title}, 80 ms between members</h2>`));
  assert.equal(formatRowTitle(row, [distant, resultOf({ row, options: { rtt: 0 } })]), title);
});

test("the verdict begins with the measured quantity, even if it is a tie or a loss", () => {
  const small = { ...server, anonMiB: 100 };
  const other = watchRun({ name: "b", server });
  const slower = { ...other.latencyMs, p50: 2 * other.latencyMs.p50 };

  assert.match(
    concludeFromRuns([watchRun({ name: "a", server: small }), other]).join(),
    /^Against b, a had no clear difference in p50 latency .* and p99 latency .* It won in memory/,
  );
  assert.match(
    concludeFromRuns([watchRun({ name: "a", server: small, latencyMs: slower }), other]).join(),
    /^Against b, a lost in p50 latency .* It won in memory/,
  );
});
