// The figures of a run agree with what follows from the settings of the server.
import assert from "node:assert/strict";
import { test } from "node:test";
import { classifyStep, searchRate } from "../../../bench/capacity.ts";
import { sizeClients } from "../../../bench/clients.ts";
import { computeFailedShare, findStalls } from "../../../bench/failures.ts";
import { mergeResults } from "../../../bench/merge.ts";
import { type Behaviour, ServerModel } from "./server.ts";
import { buildTask, type Load, measure, runVirtually, summarizeVirtually } from "./virtualRun.ts";

function assertNear(actual: number, expected: number, tolerance = 0.02): void {
  assert.ok(
    Math.abs(actual - expected) <= tolerance * expected,
    `${actual} must be near ${expected}`,
  );
}

const oneSlow = (slow: number): Behaviour => ({
  delayMs: (request) => (request === slow ? 6_000 : 100),
});
const collapsing = { delayMs: 50, collapse: { above: 12, capacityPerSec: 40 } };
const finalStall = { delayMs: 10, stall: { fromMs: 2_000, toMs: 8_000 } };

const rates: Readonly<
  Record<string, readonly [Behaviour, Load, perSec: number, tolerance?: number]>
> = {
  "a fixed rate with a delay": [{ delayMs: 500 }, { rate: 40 }, 40, 0.001],
  "a fixed rate with a total": [{ delayMs: 500 }, { rate: 40, total: 120 }, 40, 0.001],
  "a fixed rate with a delay longer than the run": [{ delayMs: 4_000 }, { rate: 10 }, 10],
  "a fixed rate with scattered delays": [
    { delayMs: (n) => 100 + ((n * 337) % 800) },
    { rate: 40 },
    40,
  ],
  "a fixed rate with a slow first response": [oneSlow(1), { rate: 100 }, 100],
  "a fixed rate with a slow last response": [oneSlow(301), { rate: 100 }, 100],
  "a fixed rate just above the capacity": [{ capacityPerSec: 96 }, { rate: 100 }, 96, 0.01],
  "a backlog at a distant server": [{ capacityPerSec: 30, delayMs: 500 }, { rate: 40 }, 30],
  "a backlog beyond the clients": [{ capacityPerSec: 100 }, { rate: 400 }, 100],
  "a fixed rate with too few clients": [{ delayMs: 800 }, { rate: 400, total: 1_200 }, 125, 0.03],
  "a fixed rate with a stall in its last third": [finalStall, { rate: 90 }, 60],
  "a closed loop with a long delay": [{ delayMs: 800 }, { clients: 20, duration: 2_000 }, 25],
  "a closed loop with one slow response": [oneSlow(295), { clients: 10 }, 100],
  "a total with one slow response": [oneSlow(295), { clients: 10, total: 300 }, 100],
  "a closed loop at the capacity": [{ capacityPerSec: 200 }, { clients: 300 }, 200],
  "a closed loop with a stall in its last third": [finalStall, { clients: 3 }, 200],
  "a burst whose second half is slow": [
    { delayMs: (n) => (n > 50 ? 1_000 : 10) },
    { total: 100 },
    100,
  ],
  "a server before its collapse": [collapsing, { clients: 10 }, 200],
  "a server after its collapse": [collapsing, { clients: 30, duration: 30_000 }, 40],
  "a fixed rate with errors": [{ delayMs: 10, errorShare: 0.25 }, { rate: 100 }, 75],
  "a server that only fails": [{ delayMs: 10, errorShare: 1 }, { rate: 100 }, 0],
};

for (const [name, [behaviour, load, perSec, tolerance]] of Object.entries(rates)) {
  test(`the rate of ${name} is ${perSec} per second`, async () => {
    const result = await measure(behaviour, load);
    assertNear(result.perSec, perSec, tolerance);

    const isMissed = perSec < 0.95 * (load.rate ?? 0);
    assert.equal(result.warnings.join().includes("not reached"), isMissed);
  });
}

test("the latencies include a response that the rate excludes", async () => {
  const { latencyMs, done } = await measure(oneSlow(295), { clients: 10 });
  assertNear(latencyMs.p50, 100);
  assert.deepEqual([latencyMs.max, done], [6_000, 300]);
});

test("a stall delays every request that was due in it, also with one client", async () => {
  const stall = { fromMs: 2_000, toMs: 4_000 };
  const result = await measure({ stall }, { rate: 50, clients: 1, duration: 10_000 });
  assert.deepEqual(findStalls(result), [stall]);
  assertNear(result.latencyMs.p90, 1_050);
  assertNear(result.perSec, 50);
});

test("the share of errors is that of the server", async () => {
  assert.equal(computeFailedShare(await measure({ errorShare: 0.25 }, { total: 400 })), 0.25);
});

test("a capacity search finds the capacity of a distant server", async () => {
  let capacity = 0;
  await searchRate(40, 15, async (rate) => {
    const load = { rate, clients: sizeClients(rate, 2_000) };
    const result = await measure({ capacityPerSec: 130, delayMs: 400 }, load);
    const isMet = classifyStep(result, rate, { p99: 2_000 }) === "met";
    if (isMet) capacity = rate;
    return isMet;
  });
  assertNear(capacity, 130, 0.05);
});

test("generators send in turn, whenever each becomes ready", async () => {
  const model = new ServerModel({});
  for (const [at, startMs] of [0, 0, 37, 91].entries()) {
    const task = { ...buildTask({ rate: 10, total: 2 }), phase: at / 4 };
    await runVirtually(model, task, startMs);
  }
  assert.deepEqual(model.arrivalsMs, [0, 100, 25, 125, 50, 150, 175, 275]);
});

test("the rate of generators that are served one after the other is the capacity", async () => {
  const model = new ServerModel({ capacityPerSec: 100 });
  const task = buildTask({ rate: 200, total: 300 });
  const generators = [await runVirtually(model, task), await runVirtually(model, task)];
  assertNear(summarizeVirtually(generators, { rate: 400, total: 600 }).perSec, 100);
});

test("generators that keep their schedules reach the rate, also with unequal totals", async () => {
  const model = () => new ServerModel({ delayMs: 500 });
  const running = [2, 3].map((total) => runVirtually(model(), buildTask({ rate: 5, total })));
  assertNear(summarizeVirtually(await Promise.all(running), { rate: 10, total: 5 }).perSec, 10);
});

test("a merged rate also excludes the final wait", async () => {
  const startedAt = "2027-01-01T00:00:00.000Z";
  const results = [
    await measure({ delayMs: 500 }, { rate: 40 }),
    await measure({ delayMs: 900 }, { rate: 60 }),
  ];
  const parts = results.map((result) => ({ file: "", result: { ...result, startedAt } }));
  assertNear(mergeResults(parts).perSec, 100);
});
