// The reported figures of runs whose rate is known, and the commands that the apply benchmark
// generates.
import assert from "node:assert/strict";
import { test } from "node:test";
import { newLatencies, recordMs } from "../../bench/load/histogram.ts";
import type { LoadResult } from "../../bench/load/loadTask.ts";
import { TimelineRecorder } from "../../bench/load/timeline.ts";
import { sampleUsage } from "../../bench/measure/usage.ts";
import type { ApplyOptions, BenchOptions } from "../../bench/options.ts";
import { runApply } from "../../bench/path/apply.ts";
import { putEntries } from "../../bench/path/entries.ts";
import { measure } from "../../bench/path/measurement.ts";
import { WorkloadEntries } from "../../bench/path/workloadEntries.ts";
import { summarize } from "../../bench/summary.ts";
import type { Target } from "../../bench/targets/target.ts";
import { loadWorkload } from "../../bench/workloads/file.ts";
import { CommandKind, forEachCommand } from "../../src/state/apply/command.ts";

/** A generator that completes an operation every `everyMs`. */
function steady(everyMs: number, elapsedMs: number): LoadResult {
  const latencies = newLatencies();
  const timeline = new TimelineRecorder();
  for (let atMs = 0; atMs < elapsedMs; atMs += everyMs) {
    timeline.record(atMs, recordMs(latencies, 1));
  }

  const sample = sampleUsage([]);
  const server = (userMs: number) => ({ userMs, systemMs: 0, rssMiB: 1 });
  return {
    latencies,
    operations: new Map(),
    timeline: timeline.end(elapsedMs),
    startedAtMs: 0,
    stopped: undefined,
    errors: new Map(),
    elapsedMs,
    perSec: 1000 / everyMs,
    usage: { cpuMs: 30, runQueueMs: 0, gcMs: 0, loopDelayP99Ms: 0 },
    window: {
      before: { ...sample, atMs: 0, server: server(100) },
      after: { ...sample, atMs: elapsedMs, server: server(400) },
    },
    sendDelays: newLatencies(),
  };
}

test("the rates of generators that run at the same time add up", () => {
  const target = { name: "a", pids: [], setup: {} } as unknown as Target;
  const options = { clients: 2, conns: 2, rate: 0 } as BenchOptions;

  const { perSec, elapsedSec, done, server, load } = summarize(
    { verb: "put", options, target, round: 0 },
    [steady(1, 2_000), steady(2, 2_000)],
    { before: undefined, after: undefined },
  );

  assert.deepEqual(
    { perSec, elapsedSec, done, serverUs: server?.cpuUs, loadUs: load.cpuUs },
    { perSec: 1_500, elapsedSec: 2, done: 3_000, serverUs: 100, loadUs: 20 },
  );
});

test("the rate of apply and pipeline is that of their operations", async () => {
  const { perSec, elapsedSec } = await measure(
    { row: "", verb: "apply", round: 0, clients: 0, options: { total: 0 } },
    async () => ({ ...steady(100, 2_000), done: 500, errors: {} }),
  );
  assert.deepEqual({ perSec, elapsedSec }, { perSec: 250, elapsedSec: 2 });
});

const small: ApplyOptions = {
  ...{ total: 250, batch: 20, keySize: 8, valSize: 8, keySpace: 30, seed: 1, rounds: 1 },
  ...{ store: "memory", newKeys: false, wanted: true },
};

test("apply writes each new key once, also in a last entry that is shorter", () => {
  const entries = putEntries({ ...small, newKeys: true });
  const puts = new Set<string>();

  for (const count of [100, 100, 50]) {
    const data = Buffer.from(entries.next(count));
    forEachCommand(data, (_, from, to) => puts.add(data.toString("hex", from, to)));
  }

  assert.equal(puts.size, 250);
});

test("the Kubernetes workload gives apply transactions, deletions and leases", () => {
  const entries = new WorkloadEntries(loadWorkload("kubernetes"), 1);
  entries.next(entries.initialKeys);

  const kinds = new Set<number>();
  forEachCommand(entries.next(500), (kind) => kinds.add(kind));
  for (const kind of ["txn", "deleteRange", "leaseGrant"] as const) {
    assert.ok(kinds.has(CommandKind[kind]), kind);
  }
});

test("every command of a workload succeeds in apply, and reaches its watchers", async () => {
  // A registration puts and deletes a key, which 20 watchers see.
  const events = {
    discovery: 250 * 2 * 20,
    kubernetes: "some",
    locks: undefined,
    "ycsb-d": undefined,
  };

  for (const [name, want] of Object.entries(events)) {
    const [{ done, errors, server }] = await runApply(
      { ...small, workload: loadWorkload(name) },
      0,
    );
    assert.deepEqual({ done, errors }, { done: 250, errors: {} }, name);
    assert.equal(want === "some" && server?.events ? want : server?.events, want, name);
  }
});
