// Which losses against another build fail --loss-max, and how they are reported.
import assert from "node:assert/strict";
import { test } from "node:test";
import { answerLines, buildAnswer } from "../../bench/report/answer.ts";
import type { BenchResult } from "../../bench/result.ts";
import { inconclusivePasses, violations } from "../../bench/thresholds.ts";
import { resultOf } from "./support.ts";

const limits = { lossMax: 10 };
const { latencyMs } = resultOf();

/** Compares each of these runs of "a" with an unchanged run of "b". */
const compare = (rounds: readonly Partial<BenchResult>[], peer: Partial<BenchResult> = {}) =>
  rounds.flatMap((changes, round) => [
    resultOf({ ...changes, round }),
    resultOf({ ...peer, name: "b", round }),
  ]);

const withRates = (...factors: readonly number[]) =>
  compare(factors.map((factor) => ({ perSec: 50_000 * factor })));

const withLatencies = (percentile: "p50" | "p99", ...factors: readonly number[]) =>
  compare(
    factors.map((factor) => ({
      latencyMs: { ...latencyMs, [percentile]: factor * latencyMs[percentile] },
    })),
  );

test("a loss of rate or latency fails if its whole interval is beyond the limit", () => {
  assert.match(
    violations(withRates(0.49, 0.5, 0.51), limits).join(),
    /^put × 1: 50.0 % less throughput than b \(.*\): 25000 ops\/s for a against 50000 ops\/s$/,
  );
  for (const percentile of ["p50", "p99"] as const) {
    const [text = ""] = violations(withLatencies(percentile, 2.9, 3, 3.1), limits);
    assert.ok(text.startsWith(`put × 1: 200.0 % more ${percentile} latency than b`), text);
  }
});

test("a loss in runs that are too short to trust is called inconclusive", () => {
  const short = withRates(0.49, 0.5, 0.51).map((run) => ({ ...run, done: 2_000 }));
  assert.match(violations(short, limits).join(), /inconclusive after 3 rounds: 50.0 % less/);
});

test("slower watch events fail too", () => {
  const watchers = (p50: number) => ({
    operations: [{ name: "watch: k", done: 9, latencyMs: { ...latencyMs, p50 } }],
  });
  const results = compare([6, 6.1, 6.2].map(watchers), watchers(2));
  assert.match(violations(results, limits).join(), /more p50 latency of watch: k than b/);
});

test("a gain, a small loss and a loss within the noise pass", () => {
  const noisy = withRates(0.5, 0.8, 1.1);
  for (const results of [withRates(2, 2, 2), withRates(0.94, 0.95, 0.96), noisy]) {
    assert.deepEqual(violations(results, limits), []);
  }
  assert.match(inconclusivePasses(noisy, limits).join(), /inconclusive.* less throughput/);
});

test("single runs fail only for a large loss of rate or of median latency", () => {
  assert.equal(violations(withRates(0.5), limits).length, 1);
  assert.equal(violations(withLatencies("p50", 3), limits).length, 1);
  assert.deepEqual(violations(withRates(0.8), limits), []);
  assert.deepEqual(violations(withLatencies("p99", 3), limits), []);
});

test("a limit of 0 is a limit", () => {
  assert.equal(violations(withRates(0.95, 0.95, 0.95), { lossMax: 0 }).length, 1);
});

test("the figures beside a ratio of paired rounds have that ratio", () => {
  // The median of a is above that of b, although a is slower in all rounds but one.
  const own = [88, 176, 322, 352, 440];
  const other = [100, 200, 302, 400, 500];
  const results = own.flatMap((perSec, round) => [
    resultOf({ perSec, round }),
    resultOf({ name: "b", perSec: other[round] ?? 0, round }),
  ]);

  const text = answerLines(buildAnswer(results)).join(" ");
  for (const { ratio, first, second } of [
    /ops\/s +(?<first>\d+) +(?<second>\d+) +(?<ratio>[\d.]+)×/,
    /(?<ratio>[\d.]+)×: (?<first>\d+) ops\/s against (?<second>\d+) ops\/s/,
  ].map((pattern) => pattern.exec(text)?.groups ?? assert.fail(text))) {
    assert.equal(ratio, "0.88");
    assert.equal((Number(first) / Number(second)).toFixed(2), ratio);
  }
});

test("the answer names the versions of both builds", () => {
  const build = (version: string) => ({ setup: { version, topology: "", settings: "" } });
  const results = compare([build("Quorlet 2.0.0")], build("Quorlet 1.0.0"));
  assert.match(answerLines(buildAnswer(results)).join(), /a is Quorlet 2.0.0; b is Quorlet 1.0.0/);
});
