// The table and the exit code of `bench conditions`.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Cell,
  computeSpeedRatio,
  findCellViolations,
  findMarks,
  isInDoubt,
  type Side,
} from "../../bench/conditions/cells.ts";
import { concludeFromCells } from "../../bench/conditions/conclusion.ts";
import { heatMaps, heatMapsHtml } from "../../bench/conditions/heatMap.ts";
import { conditions, loads } from "../../bench/conditions/plan.ts";
import { measureRounds, Schedule, selectForConfirmation } from "../../bench/conditions/rounds.ts";
import { briefTables, conditionTables } from "../../bench/conditions/table.ts";
import { comparisons } from "../../bench/pairs.ts";
import { textTable } from "../../bench/report/table.ts";
import type { BenchResult } from "../../bench/result.ts";
import { selectTargets } from "../../bench/targets/openTarget.ts";
import { resultOf } from "./support.ts";

const side = (name: string, rates: readonly number[], more: Partial<BenchResult> = {}): Side => ({
  name,
  isBaseline: name === "old",
  runs: rates.map((perSec) => resultOf({ perSec, ...more })),
});

const cell = (load: string, ...sides: Side[]): Cell => ({
  condition: "quarter-core",
  load,
  isFixedRate: false,
  sides,
});

const old = side("old", [100, 100]);
const against = (rates: readonly number[], more = {}): Cell =>
  cell("gets", side("quorlet", rates, more), old);

test("a ratio above 1 means faster, for throughput and for latency at a fixed rate", () => {
  assert.equal(computeSpeedRatio(against([200, 200]), old)?.estimate, 2);
  const latencyMs = { ...resultOf().latencyMs, mean: 8 };
  const slower = { ...against([100, 100], { latencyMs }), isFixedRate: true };
  assert.equal(computeSpeedRatio(slower, old)?.estimate, 0.25);
});

test("a cell is marked if its rounds disagree or its runs were disturbed", () => {
  assert.deepEqual(findMarks(against([100, 120]), old), []);
  assert.deepEqual(findMarks(against([100, 130]), old), ["~"]);
  assert.deepEqual(findMarks(against([100, 100], { stealCores: 0.5 }), old), ["!"]);
  assert.deepEqual(findMarks(against([100, 100], { stealCores: 0.2 }), old), []);
  assert.deepEqual(findMarks(against([100], { stealCores: 0.2 }), old), ["!"]);
  assert.deepEqual(findMarks(against([100, 100], { foreignCores: 0.3 }), old), ["!"]);
  assert.deepEqual(findMarks(against([100, 100], { load: { cpuUs: 5, busy: 1 } }), old), ["g"]);

  assert.equal(isInDoubt(against([100, 130]), {}), true);
  assert.equal(isInDoubt(against([70, 70]), {}), false);
  assert.equal(isInDoubt(against([70, 70]), { lossMax: 20 }), true);
});

test("a ratio is that of the two figures beside it", () => {
  const own = side("quorlet", [100, 200, 400]);
  const peer = side("old", [50, 400, 160]);
  const [speed] = conditionTables([cell("gets", own, peer)]);
  assert.deepEqual(speed?.rows[0]?.slice(2), ["200/s", "160/s", "1.25 ~"]);
  assert.equal(comparisons(own.runs, peer.runs)[0]?.perSec?.estimate, 1.25);
});

test("a terminal shows the eight worst ratios of speed, and says how many there are", () => {
  const cells = Array.from({ length: 64 }, (_, at) => against([100 - at]));
  const [speed, ...others] = briefTables(cells, false);
  assert.equal(speed?.rows.length, 8);
  assert.equal(speed?.rows[0]?.[2], "37.0/s");
  assert.deepEqual(others, []);
  assert.match(speed?.title ?? "", /8 of 64; --verbose/);
});

/** Each round takes 1 ms, and gives Quorlet the next result. @returns the rates that remain. */
async function keptRates(
  results: readonly Partial<BenchResult>[],
  deadlineMs = 9,
): Promise<readonly number[]> {
  const own = side("quorlet", []);
  const peer = side("old", []);
  let now = 0;
  const measure = async (round: number): Promise<void> => {
    own.runs[round] = resultOf({ perSec: 100, ...results[now++] });
    peer.runs[round] = resultOf({ perSec: 100 });
  };

  const plan = { rounds: 2, tolerances: {}, deadlineMs, nowMs: () => now, measure };
  await measureRounds(cell("gets", own, peer), plan);
  return own.runs.map(({ perSec }) => perSec);
}

test("only a disturbed round is replaced, and only within the time limit", async () => {
  const disturbed = { perSec: 110, stealCores: 0.2 };
  assert.deepEqual(await keptRates([disturbed, {}, { perSec: 90 }]), [90, 100]);
  assert.deepEqual(await keptRates([disturbed], 2.5), [110, 100]);
  assert.deepEqual(await keptRates([{ ...disturbed, errors: { lost: 1 } }]), [110, 100]);
  assert.deepEqual(await keptRates([{ perSec: 75 }]), [75, 100, 100]);

  const schedule = new Schedule(0, 21_000, loads, conditions);
  const deadlines = conditions.flatMap((one) => loads.map((load) => schedule.next(one, load)));
  assert.equal(deadlines.at(-1)?.toFixed(), "21000");
});

test("the heat maps mark a loss of speed or memory with a symbol as well as a colour", () => {
  const burst = cell("burst", withPeaks("quorlet", [150]), withPeaks("old", [100]));
  const maps = heatMaps([against([50, 50]), { ...against([200, 200]), condition: "local" }, burst]);

  assert.deepEqual(
    maps.map(({ rows }) => rows.join(";")),
    ["gets,▼ 0.50,2.00;burst,1.00,-", "gets,-,-;burst,▼ 1.50,-"],
  );
  assert.match(heatMapsHtml(maps), /700">▼ 0.50<\/td><td style="background[^;]*">2.00/);
});

test("--loss-max fails a loss in every round against another build, but not against etcd", () => {
  assert.deepEqual(findCellViolations([against([60, 70])], { lossMax: 20 }), [
    "gets, quarter-core: 35% slower than old",
  ]);
  assert.deepEqual(findCellViolations([against([60, 90])], { lossMax: 20 }), []);
  assert.deepEqual(findCellViolations([against([60, 70])], {}), []);

  const both = cell("gets", side("quorlet", [100, 100]), old, side("etcd", [900, 900]));
  assert.deepEqual(findCellViolations([both], { lossMax: 20 }), []);
});

const withPeaks = (name: string, peaks: readonly number[]): Side => ({
  ...side(name, []),
  runs: peaks.map((peakMemoryMiB) => resultOf({ perSec: 100, peakMemoryMiB })),
});

test("more memory in every round fails against another build, but not against etcd", () => {
  const violations = (peaks: readonly number[], peer: string): readonly string[] => {
    const sides = [withPeaks("quorlet", peaks), withPeaks(peer, [100, 100]), old];
    return findCellViolations([cell("burst", ...sides)], { memoryGrowthMax: 15 });
  };

  assert.deepEqual(violations([116, 124], "old"), [
    "burst, quarter-core: 20% more memory than old",
  ]);
  assert.deepEqual(violations([114, 200], "old"), []);
  assert.deepEqual(violations([200, 200], "etcd"), []);
});

test("a second table has the peak memory of every cell, also of a failed one", () => {
  const peer = withPeaks("old", [100, 100]);
  const [, memory] = conditionTables([
    cell("lock", { ...withPeaks("quorlet", [250]), error: "no leader" }, peer),
    cell("gets", withPeaks("quorlet", [80, 80]), peer),
    cell("burst", withPeaks("quorlet", [140, 160]), peer),
  ]);

  assert.deepEqual(
    memory?.rows.map((row) => row.slice(1)),
    [
      ["burst", "150 MiB", "100 MiB", "1.50"],
      ["gets", "80 MiB", "100 MiB", "0.80"],
      ["lock", "250 MiB", "100 MiB", "-"],
    ],
  );
});

test("Quorlet's failed requests and an empty comparison fail the command, and a peer's do not", () => {
  const rejected = { errors: { "too many requests": 1 } };
  assert.deepEqual(findCellViolations([against([500, 500], rejected)], {}), [
    "gets, quarter-core: too many requests",
  ]);

  const fixed = cell("lock", side("quorlet", [1, 1]), side("old", [1], rejected));
  assert.deepEqual(findCellViolations([fixed, against([100, 100])], { lossMax: 20 }), []);
  assert.deepEqual(findCellViolations([fixed], { lossMax: 20 }), ["no cell could be compared"]);
});

test("the table starts with the worst cells, explains the missing ones and fits 80 columns", () => {
  const own = side("quorlet", [100, 100]);
  const etcd = side("etcd 3.5.30", [50, 50]);
  const none = (name: string): Side => side(name, []);

  const tables = conditionTables([
    cell(
      "gets",
      { ...none("quorlet"), unavailable: "root is required" },
      none("old"),
      none("etcd"),
    ),
    cell("small-puts", own, old, etcd),
    cell("steady-first", own, old, side("etcd 3.5.30", [400, 200])),
    cell("burst", { ...none("quorlet"), error: "no leader" }, old, etcd),
  ]);

  assert.deepEqual(
    tables[0]?.rows.map((row) => row.slice(1)),
    [
      ["burst", "FAILED", "100/s", "50.0/s", "-", "-"],
      ["steady-first", "100/s", "100/s", "300/s", "1.00", "0.33 ~"],
      ["small-puts", "100/s", "100/s", "50.0/s", "1.00", "2.00"],
      ["gets", "-", "-", "-", "not measured", "not measured"],
    ],
  );

  const lines = tables.flatMap(textTable);
  assert.match(lines.join("\n"), /\(~\).*not measured: root is required.*no leader/s);
  assert.ok(lines.every(({ length }) => length <= 80));
});

test("a condition is rejected where it would have no effect on one side", () => {
  const conditions = {
    syncDelay: 1,
    cpuLimit: 1,
    memoryLimit: 256,
    uncached: true,
    readIops: 9,
    readMbps: 1,
  };

  for (const [name, value] of Object.entries(conditions)) {
    for (const other of [
      { endpoints: ["127.0.0.1:1"] },
      { embedded: true },
      { memory: true },
      { transport: "port" as const },
      { peer: "zookeeper" },
    ]) {
      assert.throws(
        () => selectTargets({ members: 1, connection: { access: {} }, [name]: value, ...other }),
        /^Error: --(sync|cpu|memory|uncached|read)\S* cannot be used with/,
      );
    }
  }
});

/** Quorlet has one of these peaks on each of its clusters, and the peer always has 100 MiB. */
function onClusters(...peaks: readonly number[]): Cell {
  const build = (name: string, values: readonly number[]): Side => ({
    ...side(name, []),
    runs: values.flatMap((peakMemoryMiB, set) => Array(2).fill(resultOf({ peakMemoryMiB, set }))),
  });
  return cell(
    "gets",
    build("quorlet", peaks),
    build(
      "old",
      peaks.map(() => 100),
    ),
  );
}

test("a difference is clear only after new clusters have confirmed it", () => {
  const verdict = (...peaks: readonly number[]): string =>
    concludeFromCells([onClusters(...peaks)], false).join();

  assert.match(verdict(200), /inconclusive.*confirm differences on new clusters/);
  assert.match(verdict(120, 120), /inconclusive/);
  assert.match(verdict(120, 120, 101), /no clear difference/);
  assert.match(verdict(120, 80), /no clear difference/);
  assert.match(verdict(120, 125, 118), /lost in peak memory/);
  assert.match(verdict(50, 50), /won in peak memory/);
});

test("an open difference and the loads before it run again, and a failing one even without time", () => {
  const select = (suspect: Cell, { hasTime }: { hasTime: boolean }): string => {
    const measured = loads.map((load, at) => ({
      load,
      cell: at === 2 ? suspect : onClusters(100),
    }));
    const selected = selectForConfirmation(measured, { memoryGrowthMax: 15 }, hasTime);
    return selected.map(({ load }) => load.name).join();
  };

  assert.equal(select(onClusters(112), { hasTime: true }), "gets,small-puts");
  assert.equal(select(onClusters(112), { hasTime: false }), "");
  assert.equal(select(onClusters(200, 200), { hasTime: false }), "gets,small-puts");
  assert.equal(select(onClusters(120, 100), { hasTime: true }), "");
  assert.equal(select(onClusters(120, 120, 120), { hasTime: true }), "");
});
