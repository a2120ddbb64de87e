// The analysis of --explain, on given evidence. `npm run test:causes` plants the causes in real
// clusters.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { join } from "node:path";
import { test } from "node:test";
import { encode } from "@jridgewell/sourcemap-codec";
import { cpuBreakdown } from "../../bench/explain/cpu.ts";
import { functionChanges } from "../../bench/explain/cpuChanges.ts";
import type { Evidence } from "../../bench/explain/evidence.ts";
import type {
  Band,
  Cause,
  FunctionCost,
  MemberEvidence,
  Stage,
  StageBreakdown,
} from "../../bench/explain/explanation.ts";
import { findLimit } from "../../bench/explain/limit.ts";
import { SourceFiles } from "../../bench/explain/sourceFiles.ts";
import { breakDown, joinSamples, withoutBacklog } from "../../bench/explain/stages.ts";
import { computeFailedShare, unsentReason } from "../../bench/failures.ts";
import { tempDir } from "../../bench/harness/tempDir.ts";
import type { Caller } from "../../bench/load/caller.ts";
import {
  OperationSampler,
  sampledOperationsMax,
  warmUpMarks,
} from "../../bench/load/operationSampler.ts";
import { answerLines, buildAnswer } from "../../bench/report/answer.ts";
import { briefExplanationTables, explanationTables } from "../../bench/report/explanationTables.ts";
import { htmlReport } from "../../bench/report/html.ts";
import { detailLines } from "../../bench/report/runText.ts";
import { textTable } from "../../bench/report/table.ts";
import type { BenchResult } from "../../bench/result.ts";
import { buildLabel } from "../../bench/sides.ts";
import { resultOf } from "./support.ts";

function stagesOf(stagesMs: Band["stagesMs"], replicationMsMin = 0.3): StageBreakdown {
  const latencyMs = Object.values(stagesMs).reduce((sum, ms) => sum + ms, 0);
  const band = { operations: 10, latencyMs, stagesMs, activitiesMs: {} };
  return { sampled: 100, median: band, slowest: band, replicationMsMin };
}

type Figures = Partial<MemberEvidence>;

/** Three members with spare capacity. The first one leads. */
function membersOf(all: Figures = {}, ...each: Figures[]): readonly MemberEvidence[] {
  const idle = { cpuShare: 0.2, runQueueShare: 0, syncMs: 0.3, logShare: 0.2, roundTripMs: 0.2 };
  return [0, 1, 2].map((i) => ({
    name: `m${i + 1}`,
    isLeader: i === 0,
    ...idle,
    ...all,
    ...each[i],
  }));
}

const local: Evidence = {
  perSec: 1_000,
  rate: 0,
  clients: 1,
  medianMs: 1,
  failedShare: 0,
  generator: { cpuShare: 0.1 },
  machine: { cores: 8, members: 0.6, generators: 0.1, others: 0 },
  members: membersOf(),
  stages: stagesOf({ "client and network": 0.3, "log sync": 0.4, quorum: 0.3 }),
};

const slowSync = stagesOf({ batching: 9, "log sync": 10, quorum: 1 });
const distant = stagesOf({ batching: 10, "log sync": 0.4, quorum: 81 }, 80.5);
const busyLoop = {
  totalUs: 100,
  waits: [],
  functions: [["spin", "state/apply/applier.ts", 90] as const],
};

type Case = readonly [name: string, changes: Partial<Evidence>, cause: Cause, pattern: RegExp];

// biome-ignore format: one row per case
const cases: readonly Case[] = [
  ["one client", {}, "number of clients", /1 client waited 1.00 ms.*--clients 20/],
  ["a slow sync", { members: membersOf({ syncMs: 10 }), stages: slowSync }, "disk", /takes 10.0 ms/],
  ["a slow sync at a given rate", { rate: 1_000, members: membersOf({ syncMs: 10 }), stages: slowSync }, "disk", /faster syncs/],
  ["one slow disk of three", { members: membersOf({}, {}, { syncMs: 50, logShare: 1 }) }, "number of clients", /nothing was saturated/],
  ["reads beside a slow sync", { members: membersOf({ syncMs: 10 }), stages: stagesOf({ quorum: 0.5 }) }, "number of clients", /./],
  ["a store that is not in memory", { members: membersOf({ activeShare: 0.95, majorFaultsPerSec: 200 }) }, "disk", /200 pages/],
  ["rows that other threads fetch", { members: membersOf({ diskReadBytesPerSec: 12e6 }), stages: stagesOf({ quorum: 1, read: 30 }) }, "disk", /12.0 MB .* 30.0 of 31.0 ms/],
  ["a volume that stalls some reads", { members: membersOf({ diskReadBytesPerSec: 12e6 }), stages: { ...stagesOf({ quorum: 1 }), slowest: stagesOf({ read: 90 }).slowest } }, "disk", /slowest operations waited 90.0/],
  ["long reads from memory", { members: membersOf({ diskReadBytesPerSec: 4096 }), stages: stagesOf({ read: 30 }) }, "unclear", /"read"/],
  ["a long round trip", { members: membersOf({ roundTripMs: 80 }), stages: distant }, "round trip", /takes 80.0 ms/],
  ["a round trip that was measured during a pause", { members: membersOf({ roundTripMs: 80 }) }, "number of clients", /./],
  ["a distant client", { members: membersOf({ clientRoundTripMs: 30 }), stages: stagesOf({ "client and network": 31 }) }, "round trip", /to the members/],
  ["a busy loop in all members", { members: membersOf({ cpuShare: 0.97 }, { cpuShare: 0.93 }), cpu: busyLoop }, "leader's thread", /m1 ran for 93%.*90% .* spin \(state/],
  ["a busy follower", { members: membersOf({}, {}, {}, { cpuShare: 0.95 }) }, "follower's thread", /m3 ran for 95%/],
  ["a busy member of release 0.5.0", { members: [{ name: "m2", cpuShare: 0.9 }], stages: undefined }, "member's thread", /m2/],
  ["a busy leader without /proc", { members: membersOf({ cpuShare: undefined, logShare: 0.05 }, { activeShare: 0.99 }) }, "leader's thread", /94%/],
  ["a saturated generator", { generator: { cpuShare: 0.96 } }, "load generator", /96%.*--generators/],
  ["a CPU quota", { members: membersOf({ throttledShare: 0.9, syncMs: 20 }), stages: slowSync }, "CPU limit", /quota in 90%/],
  ["a full machine, where syncs look slow", { machine: { cores: 2, members: 1.5, generators: 0.4, others: 0 }, members: membersOf({ syncMs: 10 }), stages: slowSync }, "CPU limit", /2 cores were 95% busy/],
  ["a long round trip on a full machine", { machine: { cores: 2, members: 0.3, generators: 0, others: 1.7 }, members: membersOf({ roundTripMs: 80 }), stages: distant }, "round trip", /80.0 ms/],
  ["one client of a stream", { stages: undefined }, "number of clients", /1.00 ms/],
  ["a remote member that waits for a core", { machine: undefined, members: membersOf({ cpuShare: 0.3, runQueueShare: 0.6 }) }, "CPU limit", /waited for a core for 60%/],
  ["a contended lock", { stages: stagesOf({ "lock wait": 40, quorum: 1 }) }, "lock contention", /40.0 of 41.0 ms/],
  ["a rate that is reached", { rate: 1_000 }, "requested rate", /omit --rate/],
  ["a nearly saturated leader", { members: membersOf({}, { cpuShare: 0.78 }) }, "unclear", /busiest member 78%/],
  ["a long wait without a cause", { stages: stagesOf({ unexplained: 50 }) }, "unclear", /"unexplained"/],
  ["no view of the leader", { members: membersOf().slice(1) }, "unclear", /List all members/],
  ["no view of any member", { members: [], stages: undefined }, "unclear", /no stages/],
  ["a user without the role root", { members: [], stages: undefined, lacksPermission: true }, "unclear", /role root/],
  ["a rate of a capacity search that is reached", { rate: 1_000, isCapacityStep: true }, "requested rate", /\)\. Increase --steps[^`]*$/],
  ["failed operations", { failedShare: 0.5, generator: { cpuShare: 1 } }, "unclear", /50% of the operations failed/],
];

function assertLimits(some: readonly Case[]): void {
  for (const [name, changes, cause, pattern] of some) {
    const limit = findLimit({ ...local, ...changes });
    assert.equal(limit.cause, cause, `${name}: ${limit.sentence}`);
    assert.match(`${limit.sentence} ${limit.advice}`, pattern, name);
  }
}

test("the limit is named with its evidence, or called unclear", () => {
  assertLimits(cases);
});

const fast = stagesOf({ "log sync": 0.5, quorum: 0.5 });
const missedTarget = {
  rate: 1_000,
  clients: 100,
  targets: [{ name: "p99", ms: 100, targetMs: 50 }],
};
const fullMachine = { cores: 2, members: 0.6, generators: 0.1, others: 1.3 };
const slowIn = (stage: Stage): Figures => ({
  stages: stagesOf({ "log sync": 0.5, [stage]: 100 }, 100),
});
const slowOutside = { stages: stagesOf({ "client and network": 100 }) };

// biome-ignore format: one row per case
const causesOnOneMember: readonly (readonly [figures: Figures, cause: Cause, pattern: RegExp])[] = [
  [{ ...slowIn("log sync"), syncMs: 100 }, "disk", /disk of m\d: a sync of the log takes 100 ms/],
  [{ ...slowIn("quorum"), roundTripMs: 95 }, "round trip", /between m\d and the other/],
  [{ ...slowOutside, clientRoundTripMs: 95 }, "round trip", /round trip to m\d/],
  [{ ...slowIn("log sync"), throttledShare: 0.9, syncMs: 50 }, "CPU limit", /control group of m\d/],
  [{ ...slowIn("read"), diskReadBytesPerSec: 12e6 }, "disk", /not in memory/],
  [slowIn("forwarding"), "unclear", /on m\d took 101 ms.*"forwarding"/],
  [{ ...slowIn("log sync"), syncMs: 100, hasLostLeadership: true }, "disk", /disk of m\d/],
  [{ stages: stagesOf({ quorum: 80 }), syncMs: 100 }, "disk", /disk of m\d/],
  [{ isLost: true }, "unclear", /stopped responding/],
  [{ responseMsMax: 5_000 }, "unclear", /did not respond for 5000 ms/],
  [{ writeObstacle: "disk stalled" }, "unclear", /"disk stalled"/],
  [{ disconnectedFrom: ["m3"] }, "unclear", /disconnected from m3/],
  [{ hasLostLeadership: true }, "unclear", /lost the leadership/],
];

test("a cause on one member is named for the leader and a follower, also on a busy machine", () => {
  for (const [figures, cause, pattern] of causesOnOneMember) {
    for (const each of [[figures], [{}, figures]]) {
      for (const isBusy of [false, true]) {
        for (const load of [{}, missedTarget]) {
          const all = { stages: fast, clientRoundTripMs: 0.2, runQueueShare: isBusy ? 0.6 : 0 };
          const machine = isBusy ? fullMachine : local.machine;
          const limit = findLimit({ ...local, ...load, machine, members: membersOf(all, ...each) });
          assert.deepEqual(
            { cause: limit.cause, member: limit.member },
            { cause, member: `m${each.length}` },
            limit.sentence,
          );
          assert.match(limit.sentence, pattern);
        }
      }
    }
  }
});

// biome-ignore format: one row per case
const misleadingCases: readonly Case[] = [
  ["a missed p99 at a rate that is reached", { ...missedTarget, stages: { ...fast, slowest: stagesOf({ apply: 100 }).slowest } }, "unclear", /p99 is 100 ms, above the target of 50 ms.*slowest 1% took 100 ms.*"apply"/],
  ["a disk that explains the median, but not the p99", { ...missedTarget, members: membersOf({ syncMs: 10, logShare: 1 }), stages: { ...slowSync, slowest: stagesOf({ "log sync": 10, apply: 90 }).slowest } }, "unclear", /"apply"/],
  ["a throttled follower without clients", { members: membersOf({}, { stages: fast }, { throttledShare: 1 }) }, "number of clients", /./],
  ["a slow disk without clients", { members: membersOf({}, { stages: fast }, { syncMs: 50 }) }, "number of clients", /m2 differs: its sync takes 50.0 ms/],
  ["idle threads on a full machine", { machine: fullMachine, members: membersOf({ cpuShare: 0.05 }), stages: stagesOf({ quorum: 300 }) }, "unclear", /"quorum"/],
  ["syncs that wait for a core", { machine: undefined, members: membersOf({ runQueueShare: 0.3, syncMs: 10, syncMsMin: 1 }), stages: { ...slowSync, commitMsMin: 6 } }, "unclear", /./],
  ["a busy thread that notices its syncs late", { machine: fullMachine, members: membersOf({ cpuShare: 0.35, runQueueShare: 0.6, ...slowIn("log sync") }, { syncMs: 60, responseMs: 40 }) }, "CPU limit", /machine's CPU.*m1 differs: its sync/],
  ["a client that loses all connections", { members: membersOf({ isLost: true }) }, "unclear", /lost contact with all/],
  ["a target that is met on a full machine", { rate: 1_000, machine: fullMachine, members: membersOf({ runQueueShare: 0.6 }), targets: [{ name: "p99", ms: 9, targetMs: 50 }] }, "requested rate", /./],
  ["equal medians, and rare writes to one slow disk", { ...missedTarget, members: membersOf({ stages: fast }, {}, { syncMs: 100, stages: { ...fast, slowest: stagesOf({ "log sync": 100 }).slowest } }) }, "disk", /slowest 1% on m2/],
  ["a few requests that time out", { failedShare: 0.001 }, "unclear", /some of the operations failed/],
  ["clients that wait for rare slow requests", { clients: 100 }, "unclear", /slowest 1%/],
  ["a member that is down and no endpoint", { members: membersOf({ disconnectedFrom: ["m4"] }) }, "number of clients", /./],
  ["a hot system call that also waits", { members: membersOf({ cpuShare: 0.97 }), cpu: { totalUs: 100, functions: [["a > b", "a.ts", 50]], waits: [["a > b", "a.ts", 90]] } }, "leader's thread", /followers\.$/],
];

test("a figure that does not account for the result is not named as its cause", () => {
  assertLimits(misleadingCases);
});

test("operations that were not sent above the capacity do not count as failures", () => {
  assert.equal(computeFailedShare({ done: 300, errors: { [unsentReason]: 1_000 } }), 0);
  assert.equal(
    computeFailedShare({ done: 300, errors: { [unsentReason]: 1_000, timeout: 100 } }),
    0.25,
  );
});

test("above the capacity, the limit of the rate is named, and not the wait for a client", () => {
  const waiting = { startMs: 0, latencyMs: 1_010, delayMs: 1_000, requests: [] };
  const started = { startMs: 1_000, latencyMs: 10, delayMs: 0, requests: [] };
  assert.deepEqual(withoutBacklog([waiting, waiting, started]), [started, started, started]);
  assert.equal(withoutBacklog([waiting, started]), undefined);

  const above = { ...missedTarget, rate: 5_000, medianMs: 1_000, isAboveCapacity: true };
  const slowDisk = { members: membersOf({ syncMs: 10, logShare: 1 }), stages: slowSync };
  assertLimits([
    ["a slow disk", { ...above, ...slowDisk }, "disk", /Only 1,?000 of 5,?000 operations/],
    [
      "too few clients",
      { ...above, stages: local.stages, clients: 1 },
      "number of clients",
      /1 client waited/,
    ],
  ]);
});

test("the stages add up to the latency, and activities are attributed to the operations that they overlap", () => {
  const operations = Array.from({ length: 100 }, (_, id) => {
    const latencyMs = id === 99 ? 40 : 4;
    // The member has no sample of the second request.
    const requests = [id, -1].map((n) => ({ id: n, latencyMs: n < 0 ? 0.5 : latencyMs - 1 }));
    return { startMs: 1_000 + 100 * id, latencyMs, delayMs: 0.5, requests };
  });
  const samples = operations.map(({ startMs, latencyMs }, id) => {
    const durationMs = latencyMs - 2;
    return { id, member: "m2", startMs, durationMs, stages: { apply: 1, quorum: durationMs - 1 } };
  });
  const collection = { kind: "collection", member: "m1", startMs: 10_895, durationMs: 35 } as const;
  const activities = [
    collection,
    { ...collection, member: "m2", durationMs: 20 },
    { ...collection, kind: "store commit", member: "m3" } as const,
  ];
  const surroundings = { startMs: 1_000, leader: "m1", activities };

  const { median, slowest } = breakDown(joinSamples(operations, samples), surroundings) ?? {};

  assert.deepEqual(slowest, {
    operations: 1,
    latencyMs: 40,
    stagesMs: { "client and network": 1.5, quorum: 37, apply: 1, unexplained: 0.5 },
    activitiesMs: { collection: 30 },
    mainActivity: { ...collection, startMs: 9_895 },
  });
  assert.equal(median?.latencyMs.toFixed(6), "4.000000");
  assert.deepEqual(median?.activitiesMs, {});
  assert.equal(breakDown(joinSamples(operations, []), surroundings), undefined);
});

test("the sample of operations is limited, and covers the whole run", () => {
  const total = 20 * sampledOperationsMax;
  let done = 0;
  let marked = 0;
  const options = { recording: "r", generator: 1, generators: 2, progress: () => done / total };
  const sampler = new OperationSampler(options);
  const call: Caller["call"] = (_path, message, onReply, mark) => {
    assert.equal(mark, `r.${1 + 2 * marked++}`);
    onReply(message, "");
  };

  for (; done < total; done++) {
    const sampled = sampler.begin({ call } as Caller, () => {}, done);
    sampled?.caller.call("/put", Buffer.of(), sampled.onReply);
  }

  const { operations } = sampler;
  assert.ok(operations.length <= sampledOperationsMax && marked < 2 * sampledOperationsMax);
  // A uniform sample of at least a thousand spans nearly all of the run.
  assert.ok(operations.length > 1_000);
  assert.ok((operations.at(-1)?.startMs ?? 0) - (operations[0]?.startMs ?? 0) > 0.95 * total);
});

test("a warm-up marks a limited number of operations, and keeps none", () => {
  const options = { recording: "r", generator: 0, generators: 10, progress: () => 0 };
  const sampler = new OperationSampler({ ...options, isWarmUp: true });
  let marked = 0;

  for (let i = 0; i < warmUpMarks.operationsMax; i++) {
    const sampled = sampler.begin({} as Caller, () => marked++, 0);
    sampled?.onReply(Buffer.of(), "");
  }

  assert.equal(marked, warmUpMarks.operationsMax / 10);
  assert.deepEqual(sampler.operations, []);
});

/** @param stacks "name@url" of each frame, with a number of samples of 1 ms each. */
function profileOf(stacks: Readonly<Record<string, number>>): Profiler.Profile {
  const frameOf = (text: string) => {
    const [functionName = "", url = ""] = text.split("@");
    return { functionName, url, scriptId: "1", lineNumber: 0, columnNumber: 0 };
  };
  const root = { id: 1, callFrame: frameOf("(root)"), children: [] as number[] };
  const nodes = [root];
  const samples = Object.entries(stacks).flatMap(([stack, count]) => {
    let parent = root;
    for (const frame of stack.split(",")) {
      parent.children.push(nodes.length + 1);
      parent = { id: nodes.length + 1, callFrame: frameOf(frame), children: [] };
      nodes.push(parent);
    }
    return Array<number>(count).fill(parent.id);
  });
  return { nodes, samples, startTime: 0, endTime: 1000 * samples.length };
}

const profile = profileOf({
  "(idle)": 500,
  "(garbage collector)": 20,
  "turn@member/member.ts,put@state/mvcc/store.ts": 120,
  "turn@member/member.ts,sync@storage/wal/file.ts,fdatasyncSync@node:fs,fdatasync": 360,
});

const thread = { name: "m1", profile, kernel: { cpuMs: 100, systemMs: 30, runQueueMs: 100 } };
const cpu = cpuBreakdown([thread], 1_000, { fileAt: (url) => url }) ?? assert.fail();

test("a profile is scaled to the thread's CPU time, without idle and blocked time", () => {
  assert.deepEqual(cpu.modules, [
    ["state/mvcc", 60],
    ["storage/wal", 30],
    ["garbage collection", 10],
  ]);
  assert.deepEqual(cpu.functions[1], ["sync > fdatasyncSync", "storage/wal/file.ts", 30]);

  const [turn] = cpu.flameGraph.children[0]?.children.filter(({ name }) => name === "turn") ?? [];
  assert.equal(cpu.flameGraph.us, 100);
  assert.equal(turn?.us, 90);
  assert.equal(turn?.children.length, 2);
});

test("the waiting in any blocking call is separated from the CPU time that the kernel counted", () => {
  for (const call of ["sync@node:fs,fdatasync", "writeSync@node:fs,writeBuffer", "commitTxn"]) {
    for (const runQueueMs of [0, 400]) {
      const stacks = { "(idle)": 500, "put@a.ts": 70, [`save@b.ts,${call}`]: 430 };
      const kernel = { cpuMs: 100, systemMs: 30, runQueueMs };
      const threads = [{ name: "m1", profile: profileOf(stacks), kernel }];
      const {
        functions,
        waits = [],
        flameGraph,
      } = cpuBreakdown(threads, 1_000, { fileAt: (url) => url }) ?? assert.fail();

      const costs = [...functions, ...waits].map(([, file, us]) => `${file} ${us}`);
      assert.deepEqual(
        { costs, totalUs: flameGraph.us },
        { costs: ["a.ts 70", "b.ts 30", "b.ts 400"], totalUs: 100 },
        call,
      );
    }
  }
});

test("decoding for an observer counts for the observer", () => {
  const file = "api/observers/requestSummary.ts";
  const observed = { name: "m1", profile: profileOf({ [`sum@${file},readPut@decode.ts`]: 1 }) };
  const { functions } = cpuBreakdown([observed], 1, { fileAt: (url) => url }) ?? assert.fail();
  assert.deepEqual(functions, [["sum", file, 1_000]]);
});

test("a position in a bundle has the file that its source map names", () => {
  const script = join(tempDir(), "member.cjs");
  const sources = ["../../src/raft/node.ts", "../../../node_modules/ws/lib/sender.js"];
  const mappings = encode([[[0, 0, 0, 0]], [[40, 1, 0, 0]]]);
  writeFileSync(`${script}.map`, JSON.stringify({ sources, mappings }));

  const files = new SourceFiles();
  assert.equal(files.fileAt(script, 1, 39), "raft/node.ts");
  assert.equal(files.fileAt(script, 1, 40), "node_modules/ws/lib/sender.js");
});

test("a dependency's own source map is ignored", () => {
  const folder = join(tempDir(), "node_modules", "pool");
  mkdirSync(folder, { recursive: true });
  const map = { sources: ["../src/index.ts"], mappings: encode([[[0, 0, 0, 0]]]) };
  writeFileSync(join(folder, "a.js.map"), JSON.stringify(map));
  assert.equal(new SourceFiles().fileAt(join(folder, "a.js"), 0, 0), "node_modules/pool/a.js");
});

test("functions are compared across moves and the bundler's numbers, and noise is marked", () => {
  const run = (...functions: FunctionCost[]) => ({ sampleUs: 0.001, modules: [], functions });
  const recorder: FunctionCost = ["begin", "server/tracing/stageRecorder.ts", 9];

  const changes = functionChanges(
    [5, 7].map((us) => run(["put2", "b/store.ts", 8], ["send", "link.ts", us], recorder)),
    [5, 5].map((us) => run(["put", "a/store.ts", 4], ["send", "link.ts", us])),
  );

  assert.deepEqual(changes, [
    { name: "put2", file: "b/store.ts", firstUs: 8, secondUs: 4, isNoise: false },
    { name: "send", file: "link.ts", firstUs: 6, secondUs: 5, isNoise: true },
  ]);
});

test("an explanation fits into 80 columns, and a member's name stays text", () => {
  const name = "</script><b>\u001b[2J";
  const members = membersOf({}, { name, cpuShare: 1 });
  const flameGraph = { ...cpu.flameGraph, name };
  const explanation = {
    limit: findLimit({ ...local, members }),
    members,
    stages: slowSync,
    notes: [name],
    cpu: { ...cpu, flameGraph, functions: [[name, "x".repeat(90), 1] as const], files: [name] },
  };
  const results = [resultOf({ explanation }), resultOf({ explanation, name: "b" })];

  for (const some of [results.slice(1), results]) {
    const lines = [...some.flatMap(detailLines), ...explanationTables(some).flatMap(textTable)];
    for (const line of lines) assert.match(line, /^\P{Cc}{0,80}$/u);
    assert.ok(lines.some((line) => line.startsWith("Members")));
    assert.ok(!htmlReport(some).includes("</script><b>"));
  }
});

test("an explained answer ends with the limit and the verdict", () => {
  const limit = { ...findLimit(local), sentence: "The limit is the disk.", advice: "Replace it." };
  const explanation = { limit, members: membersOf(), notes: ["A note."] };
  const own = resultOf({ explanation, warnings: ["the run was short"] });

  const checked = answerLines(buildAnswer([own], { p99: 1 }));
  assert.ok(checked.includes("Warning: the run was short"));
  assert.match(
    checked.join("\n"),
    /\n\nThe limit is the disk. Replace it.\n\na: misses the target: [^\n]*$/,
  );

  const peer = resultOf({ name: "b", perSec: 100 });
  const [limits, verdict = ""] = answerLines(buildAnswer([own, peer]))
    .join("\n")
    .split("\n\n")
    .slice(-2);
  assert.equal(limits, "a: put × 1: The limit is the disk. Replace it.");
  assert.match(verdict, /^Verdict: Against b/);
});

/** A point whose requests spend one millisecond per member in the quorum stage. */
function explainedPoint(members: number): BenchResult {
  const band = (factor: number): Band => ({
    operations: 10,
    latencyMs: factor * (members + 1),
    stagesMs: { "log sync": factor, quorum: factor * members },
    activitiesMs: {},
  });
  const stages = { sampled: 100, median: band(1), slowest: band(10) };
  const explanation = { members: membersOf({}), stages, notes: [], cpu: { ...cpu, files: [] } };
  return resultOf({ explanation, ...buildLabel("a", { members }) });
}

test("the points of a list are the columns of one table of stages", () => {
  const [table, ...others] = briefExplanationTables([3, 5].map(explainedPoint));

  assert.deepEqual(others, []);
  assert.deepEqual(table?.head, ["", "3 members", "5 members"]);
  assert.deepEqual(table.rows, [
    ["median request", "4.00", "6.00"],
    ["- log sync", "1.00", "1.00"],
    ["- quorum", "3.00", "5.00"],
    ["slowest 1%", "40.0", "60.0"],
    ["- log sync", "10.0", "10.0"],
    ["- quorum", "30.0", "50.0"],
  ]);
});

test("the stages of more points than fit a terminal continue in another table", () => {
  const tables = briefExplanationTables([1, 2, 3, 4, 5, 6, 7].map(explainedPoint));

  assert.deepEqual(tables[1]?.head, ["", "7 members"]);
});

test("the brief explanation of one point has its stages and members, but no CPU profile", () => {
  const titles = briefExplanationTables([explainedPoint(3)]).map(({ title }) => title);

  assert.deepEqual(titles, ["Latency by stage", "Members"]);
});
