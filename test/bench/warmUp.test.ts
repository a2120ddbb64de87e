// When the default warm-up ends, how much it may write, and how it is reported.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { BenchOptions } from "../../bench/options.ts";
import { warmUpWrites } from "../../bench/plannedWrites.ts";
import { htmlReport } from "../../bench/report/html.ts";
import { detailLines } from "../../bench/report/runText.ts";
import { type RunInterval, type WarmUpLimits, warmUpEqually } from "../../bench/warmUp.ts";
import { buildFootprint, putFootprint } from "../../src/admin/check/footprint.ts";
import { resultOf } from "./support.ts";

const unlimited: WarmUpLimits = {
  operationsMax: Infinity,
  donePerOperation: 1,
  isFixedRate: false,
  isTimeUp: () => false,
};

const server =
  (rateAt: (second: number) => number): RunInterval =>
  async (left, { length }) => {
    const perSec = rateAt(length + 1);
    const latencyMs = { ...resultOf().latencyMs, p50: 1 / (length + 1) };
    return resultOf({ perSec, latencyMs, done: Math.min(left, perSec), elapsedSec: 1 });
  };

const constant = server(() => 100);
const rising = server((second) => 100 * second);

async function outcomes(
  targets: readonly RunInterval[],
  limits: Partial<WarmUpLimits> = {},
): Promise<readonly string[]> {
  let seconds = 0;
  const warmUps = await warmUpEqually(targets, {
    ...unlimited,
    isTimeUp: () => ++seconds === 12,
    ...limits,
  });
  return warmUps.map(({ outcome, intervals }) => `${outcome} ${intervals.length}`);
}

test("all targets warm up until the last one is steady, or until a limit", async () => {
  const compiling = server((second) => 100 * Math.min(second, 5));

  assert.deepEqual(await outcomes([constant]), ["steady 6"]);
  assert.deepEqual(await outcomes([constant, compiling]), ["steady 9", "steady 9"]);
  assert.deepEqual(await outcomes([constant, rising]), ["steady 12", "time limit 12"]);
  assert.deepEqual(await outcomes([server(() => 0)]), ["time limit 12"]);
  assert.deepEqual(await outcomes([constant, rising], { operationsMax: 250 }), [
    "write limit 2",
    "write limit 2",
  ]);
});

test("a constant rate is not steady while the CPU per operation falls", async () => {
  const compiling: RunInterval = async (left, earlier) => {
    const result = await constant(left, earlier);
    const cpuUs = 600 / Math.min(earlier.length + 1, 5);
    return { ...result, server: { ...(result.server ?? assert.fail()), cpuUs } };
  };

  assert.deepEqual(await outcomes([compiling]), ["steady 9"]);
});

test("a fixed rate is not steady while its latency falls", async () => {
  assert.deepEqual(await outcomes([constant], { isFixedRate: true }), ["time limit 12"]);
});

test("the warm-up writes a tenth of the quota that all rounds leave free", () => {
  const options = {
    keySize: 8,
    valSize: 744,
    keySpace: 1,
    total: 100,
    rounds: 3,
    warmup: 0,
    rate: 0,
  } as BenchOptions;
  const { storeBytes } = putFootprint(options.keySize, options.valSize, false);
  const free = buildFootprint((name) => (name === "storeBytes" ? 1_005 * storeBytes : Infinity));
  const cluster = { prefix: "", free: [free] };

  assert.deepEqual(warmUpWrites("put", options, cluster), {
    operations: 70,
    bytes: 70 * storeBytes,
  });
  assert.deepEqual(warmUpWrites("range", options, cluster), { operations: Infinity, bytes: 0 });
});

test("the terminal and the HTML report show the first seconds and an unsteady end", async () => {
  const [warmUp] = await warmUpEqually([rising], { ...unlimited, operationsMax: 1_000 });
  const result = resultOf({ warmUp });
  assert.match(detailLines(result).join("\n"), /not steady.*\n.*first seconds: 100, 200, 300 /);
  assert.match(htmlReport([result]), /<td>1<\/td><td>100<.*not steady at its write limit/s);
});
