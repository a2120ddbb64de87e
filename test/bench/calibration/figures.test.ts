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

interface RateCase {
  readonly server: Behaviour;
  readonly load: Load;
  readonly perSec: number;
  readonly tolerance?: number;
}

const rates: Readonly<Record<string, RateCase>> = {
  "a fixed rate with a delay": {
    server: { delayMs: 500 },
    load: { rate: 40 },
    perSec: 40,
    tolerance: 0.001,
  },
  "a fixed rate with a total": {
    server: { delayMs: 500 },
    load: { rate: 40, total: 120 },
    perSec: 40,
    tolerance: 0.001,
  },
  "a fixed rate with a delay longer than the run": {
    server: { delayMs: 4_000 },
    load: { rate: 10 },
    perSec: 10,
  },
  "a fixed rate with scattered delays": {
    server: { delayMs: (n) => 100 + ((n * 337) % 800) },
    load: { rate: 40 },
    perSec: 40,
  },
  "a fixed rate with a slow first response": {
    server: oneSlow(1),
    load: { rate: 100 },
    perSec: 100,
  },
  "a fixed rate with a slow last response": {
    server: oneSlow(301),
    load: { rate: 100 },
    perSec: 100,
  },
  "a fixed rate just above the capacity": {
    server: { capacityPerSec: 96 },
    load: { rate: 100 },
    perSec: 96,
    tolerance: 0.01,
  },
  "a backlog at a distant server": {
    server: { capacityPerSec: 30, delayMs: 500 },
    load: { rate: 40 },
    perSec: 30,
  },
  "a backlog beyond the clients": {
    server: { capacityPerSec: 100 },
    load: { rate: 400 },
    perSec: 100,
  },
  "a fixed rate with too few clients": {
    server: { delayMs: 800 },
    load: { rate: 400, total: 1_200 },
    perSec: 125,
    tolerance: 0.03,
  },
  "a fixed rate with a stall in its last third": {
    server: finalStall,
    load: { rate: 90 },
    perSec: 60,
  },
  "a closed loop with a long delay": {
    server: { delayMs: 800 },
    load: { clients: 20, duration: 2_000 },
    perSec: 25,
  },
  "a closed loop with one slow response": {
    server: oneSlow(295),
    load: { clients: 10 },
    perSec: 100,
  },
  "a total with one slow response": {
    server: oneSlow(295),
    load: { clients: 10, total: 300 },
    perSec: 100,
  },
  "a closed loop at the capacity": {
    server: { capacityPerSec: 200 },
    load: { clients: 300 },
    perSec: 200,
  },
  "a closed loop with a stall in its last third": {
    server: finalStall,
    load: { clients: 3 },
    perSec: 200,
  },
  "a burst whose second half is slow": {
    server: { delayMs: (n) => (n > 50 ? 1_000 : 10) },
    load: { total: 100 },
    perSec: 100,
  },
  "a server before its collapse": { server: collapsing, load: { clients: 10 }, perSec: 200 },
  "a server after its collapse": {
    server: collapsing,
    load: { clients: 30, duration: 30_000 },
    perSec: 40,
  },
  "a fixed rate with errors": {
    server: { delayMs: 10, errorShare: 0.25 },
    load: { rate: 100 },
    perSec: 75,
  },
  "a server that only fails": {
    server: { delayMs: 10, errorShare: 1 },
    load: { rate: 100 },
    perSec: 0,
  },
};

for (const [name, { server, load, perSec, tolerance }] of Object.entries(rates)) {
  test(`the rate of ${name} is ${perSec} per second`, async () => {
    const result = await measure(server, load);
    assertNear(result.perSec, perSec, tolerance);

    const isMissed = perSec < 0.95 * (load.rate ?? 0);
    assert.equal(result.warnings.join().includes("not reached"), isMissed);
  });
}

test("the latencies include a response that the rate excludes", async () => {
  const { latencyMs, done } = await measure(oneSlow(295), { clients: 10 });
  assertNear(latencyMs.p50, 100);
  assert.equal(latencyMs.max, 6_000);
  assert.equal(done, 300);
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
