// Each sentence of an answer appears for the results for which it is true, and for no others.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readResults, readSides } from "../../../bench/compare.ts";
import { drawFiles } from "../../../bench/draw.ts";
import { markUnfinished } from "../../../bench/failedPoints.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { answerLines, buildAnswer } from "../../../bench/report/answer.ts";
import { formatCsv } from "../../../bench/report/csv.ts";
import { ratioPicture } from "../../../bench/report/picture.ts";
import type { BenchResult } from "../../../bench/result.ts";
import type { Side } from "../../../bench/sides.ts";
import { startedSetup } from "../../../bench/targets/setup.ts";
import { projectRoot } from "../../support/paths.ts";
import { resultOf } from "../support.ts";
import type { Behaviour } from "./server.ts";
import { type Load, measure } from "./virtualRun.ts";

const answer = (results: Side): string =>
  answerLines(buildAnswer(results)).join(" ").replace(/ +/g, " ");
const recorded = (name: string): string => join(projectRoot, "bench/results", `${name}.jsonl`);

function repeat(run: BenchResult, noise = 0.01): Side {
  return [1 - noise, 1, 1 + noise].map((factor, round) => ({
    ...run,
    round,
    perSec: factor * run.perSec,
  }));
}

async function sweep(behaviour: Behaviour, loads: readonly Load[], noise?: number): Promise<Side> {
  const runs = await Promise.all(loads.map((load) => measure(behaviour, load)));
  return runs.flatMap((run) => repeat(run, noise));
}

const change = (runs: Side, changes: Partial<BenchResult>): Side =>
  runs.map((run) => ({ ...run, ...changes }));

const byClients = (...all: readonly number[]): readonly Load[] =>
  all.map((clients) => ({ clients }));

const byRate = (clients: number): readonly Load[] =>
  [50, 200, 400].map((rate) => ({ rate, clients, total: 3 * rate }));

const limited = { delayMs: 40, capacityPerSec: 100 };
const collapsing = { delayMs: 50, collapse: { above: 12, capacityPerSec: 40 } };
const saturated = await sweep(limited, byClients(2, 10, 20));
const collapsed = await sweep(collapsing, byClients(2, 10, 30));
const failing = await sweep({ delayMs: 500, errorShare: 1 }, byClients(40));

const claims =
  /still rose|only added latency|stayed level|rate fell|is unclear|Requests failed|increase --/g;

const trends: Readonly<Record<string, readonly [Side, RegExp]>> = {
  "a server without a limit": [
    await sweep({ delayMs: 200 }, byClients(2, 10, 20)),
    /fastest with 20 clients: 100 ops\/s .* still rose/,
  ],
  "a server at its capacity": [
    saturated,
    /More load only added latency from \S+ ops\/s for 10 clients/,
  ],
  "a collapse": [
    collapsed,
    /fastest with 10 clients.* fell by 7\d% from .* for 10 clients to .* for 30 clients/,
  ],
  "a collapse that occupies all streams": [
    change(collapsed, { load: { cpuUs: 1, busy: 0, reachedStreamLimit: true } }),
    /fell by 7\d%/,
  ],
  "a gain within noise": [
    await sweep({ delayMs: 200 }, byClients(10, 12), 0.2),
    /trend from .* for 10 clients to .* is unclear/,
  ],
  "equal rates with much noise": [await sweep(limited, byClients(10, 20), 0.3), /is unclear/],
  "similar single runs": [saturated.filter(({ round }) => round === 0), /is unclear/],
  "a failing point": [
    [...saturated, ...failing],
    /40 clients FAILED 0.00 - - - - .*Requests failed for 40 clients/,
  ],
  "rates that are all served": [
    await sweep({ delayMs: 800 }, byRate(640)),
    /p99 ratio .* 1.00× .* still rose from 200 ops\/s for 200\/s to 400 ops\/s for 400\/s\./,
  ],
  "rates above the capacity": [
    await sweep(limited, byRate(100)),
    /More load only added latency from \S+ ops\/s for 200\/s/,
  ],
  "one rate above the capacity": [
    await sweep({ capacityPerSec: 300 }, byRate(100)),
    /for 400\/s, but did not reach the offered rate/,
  ],
  "too few clients": [await sweep({ delayMs: 800 }, byRate(100)), /increase --clients/],
  "a busy generator": [change(saturated, { load: { cpuUs: 1, busy: 1 } }), /increase --generators/],
  "a generator without a processor": [
    change(saturated, { load: { cpuUs: 1, busy: 0.3, waiting: 0.7 } }),
    /generator was the limit/,
  ],
  "too few streams": [
    change(saturated, { load: { cpuUs: 1, busy: 0, reachedStreamLimit: true } }),
    /increase --conns/,
  ],
};

for (const [name, [results, sentence]] of Object.entries(trends)) {
  test(`the answer for ${name} makes the true claim, and no other`, () => {
    assert.match(answer(results), sentence);
    assert.equal(buildAnswer(results).sentences.join().match(claims)?.length, 1, answer(results));
  });
}

test("a failed point has no latency, is never the fastest, and is a cross in the chart", async () => {
  assert.match(answer(failing), /model FAILED 0.00 - - - /);
  assert.match(formatCsv(failing), /,3,0,0,0,,,/);

  const fast = await sweep({ delayMs: 100, errorShare: 0.1 }, byClients(30));
  assert.match(answer(fast), /model FAILED 270 .* 90 operations failed/);
  assert.match(
    answer([...saturated, ...fast]),
    /No point without errors clearly had the highest rate: \S+ ops\/s for [12]0 clients/,
  );
  assert.match(answer([...fast, ...failing]), /No point completed without errors/);

  assert.equal(ratioPicture([...saturated, ...failing]).match(/class="failed"/g)?.length, 1);
  assert.doesNotMatch(ratioPicture(saturated), /failed/);
});

test("only the points that lack rounds are partial", () => {
  const marked = markUnfinished(saturated.slice(0, 4), 3);
  assert.deepEqual(
    marked.filter(({ isPartial }) => isPartial).map(({ row }) => row),
    ["put × 10"],
  );
});

test("the verdict of a curve names every clear loss", () => {
  const side = (name: string, costs: { p99: number; cpuUs: number; rssMiB: number }): Side =>
    change(saturated, {
      name,
      latencyMs: { ...resultOf().latencyMs, p99: costs.p99 },
      server: { cpuUs: costs.cpuUs, rssMiB: costs.rssMiB, systemUs: 0 },
    });
  const peer = side("b", { p99: 5, cpuUs: 10, rssMiB: 50 });

  assert.match(
    answer([...side("a", { p99: 50, cpuUs: 30, rssMiB: 200 }), ...peer]),
    /no clear difference in throughput .* It lost in: - p99 latency .*10.0×.* - CPU time .*3.00×.* - memory .*4.00×/,
  );
  assert.match(
    answer([...side("a", { p99: 5, cpuUs: 10, rssMiB: 50 }), ...peer]),
    /no clear difference in throughput .* memory/,
  );
  assert.match(
    answer([...side("a", { p99: 5, cpuUs: 5, rssMiB: 50 }), ...peer]),
    /It won in CPU time \(3 of 3 cases, [^)]*\)\. (?!It lost)/,
  );
});

test("at fixed rates that both sides reach, latency is compared instead of throughput", async () => {
  const loads = [{ rate: 20 }, { rate: 40 }];
  const peer = change(await sweep({ delayMs: 100 }, loads), { name: "peer" });

  const slower = answer([...(await sweep({ delayMs: 400 }, loads)), ...peer]);
  assert.match(slower, /p99 ratio .* lost in: - p50 latency .* - p99 latency/);
  assert.doesNotMatch(slower, /throughput/);
  assert.match(
    answer([...(await sweep({ capacityPerSec: 30 }, loads)), ...peer]),
    /lost in: - throughput \(0.75×: [^)]* for 40\/s/,
  );
});

test("at one fixed rate, the best point has the lowest latency", async () => {
  const slow = await sweep({ delayMs: 200 }, [{ rate: 20, clients: 10 }]);
  const fast = await sweep({ delayMs: 100 }, [{ rate: 20, clients: 20 }]);
  assert.match(answer([...slow, ...fast]), /had its lowest p99 with 20 clients/);
  assert.doesNotMatch(answer([...slow, ...fast]), claims);
});

test("a small difference is a loss only if several clusters show it", () => {
  const setup = startedSetup("", { members: 3 }, "processes");
  const side = (name: string, rssMiB: number): Side =>
    repeat(resultOf({ name, setup, server: { cpuUs: 1, systemUs: 0, rssMiB } }));
  const runs = [...side("a", 108), ...side("b", 100)];

  assert.match(answer(runs), /unconfirmed .* inconclusive/);
  assert.match(answer(runs.map((run) => ({ ...run, set: run.round }))), /lost in memory/);
  assert.match(answer([...side("a", 200), ...side("b", 100)]), /lost in memory/);
});

test("compare pairs a rate with that of 0.11.0, and warns of the other definition", async () => {
  const run = await measure({ delayMs: 500 }, { rate: 40 });
  const save = (name: string, changes: object): string => {
    const file = join(tempDir(), name);
    writeFileSync(file, JSON.stringify(repeat({ ...run, ...changes })));
    return file;
  };
  const before = save("before", {
    excludesFinalWait: undefined,
    perSec: run.done / run.elapsedSec,
  });
  const after = save("after", { row: "put 40/s", options: { ...run.options, clientsForRate: 40 } });

  assert.match(
    answer(readSides(before, after)),
    /inconclusive.* Warning: the definitions of the rate differ/,
  );
  for (const file of [before, after]) {
    assert.doesNotMatch(answer(readSides(file, file)), /definitions/);
  }
});

test("draw adds a single rate to the curve of a list of rates", async () => {
  const runs: BenchResult[] = [await measure({}, { rate: 30 })];
  for (const rate of [10, 20]) {
    const run = await measure({}, { rate });
    runs.push({ ...run, row: `put ${rate}/s`, options: { ...run.options, clientsForRate: rate } });
  }
  const file = join(tempDir(), "put.jsonl");
  const report = join(tempDir(), "put.html");
  writeFileSync(file, JSON.stringify(runs));

  drawFiles([file], { report });
  assert.match(readFileSync(report, "utf8"), /fastest with 30\/s.* still rose/);

  // At the same rate, runs with given and with sized clients are not rounds of one point.
  writeFileSync(file, JSON.stringify([...runs, await measure({}, { rate: 20 })]));
  drawFiles([file], { report });
  assert.match(readFileSync(report, "utf8"), /--clients as needed/);
});

test("the CSV file has no settings of a new cluster for an existing one", () => {
  const runs = change(saturated, { options: { members: 3, transport: "port" } });
  const setup = startedSetup("", { members: 3 }, "threads");
  assert.match(formatCsv(runs), /"put x 2",{8}3,/);
  assert.match(formatCsv(change(runs, { setup })), /,0,3,"port",/);
});

test("the published curve has a colour for each server and a line style for each size", () => {
  const small = readResults(recorded("curve"));
  const large = small.map((run) => ({
    ...run,
    row: run.row.replace("put", "put 4096 B"),
    options: { ...run.options, valSize: 4_096 },
  }));

  const picture = ratioPicture([...small, ...large]);
  const lines = [...picture.matchAll(/<polyline [^>]*stroke="(.+?)"[^>]*dasharray="(.+?)"/g)];
  assert.deepEqual(
    lines.slice(0, 4).map(([, colour, dashes]) => `${colour} ${dashes}`),
    ["#3b82f6 none", "#3b82f6 6 3", "#d97706 none", "#d97706 6 3"],
  );
});

test("draw reports on failover, but not together with other results", () => {
  const report = join(tempDir(), "failover.html");
  drawFiles([recorded("failover")], { report });
  assert.match(readFileSync(report, "utf8"), /Against etcd.*Outage, median.*<svg/s);
  assert.throws(() => drawFiles(["failover", "curve"].map(recorded), { report }), /separately/);
});
