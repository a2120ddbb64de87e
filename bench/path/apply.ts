// apply: commands into the state machine of one member and the store behind it, without network or log.

import { PerformanceObserver } from "node:perf_hooks";
import { samplingIntervalUs } from "../explain/profiles.ts";
import { profileOwnThread, type ThreadProfile } from "../explain/threadProfiler.ts";
import { coarseBuckets, latencyMs } from "../load/histogram.ts";
import { machineFacts } from "../measure/machine.ts";
import { machineUsage, ownUsage } from "../measure/usage.ts";
import type { ApplyOptions } from "../options.ts";
import type { BenchResult } from "../result.ts";
import { warningsOf } from "../warnings.ts";
import { ApplyPath } from "./applyPath.ts";
import { atRandom, eachOnce, type NextEntry } from "./entries.ts";

/** The profile is present with --explain. */
export type ApplyResult = readonly [BenchResult, ThreadProfile?];

export async function runApply(options: ApplyOptions, round: number): Promise<ApplyResult> {
  await using path = new ApplyPath(options);
  const { newKeys, total, keySpace } = options;
  if (!newKeys) await path.run(eachOnce(options, keySpace), keySpace);
  const entries = newKeys ? eachOnce(options, total) : atRandom(options);
  const identity = { round, machine: machineFacts() };
  globalThis.gc?.();
  const measure = () => measured(path, entries, options, identity);
  return options.explain
    ? await profileOwnThread("m1", samplingIntervalUs(), measure)
    : [await measure()];
}

async function measured(
  path: ApplyPath,
  entries: NextEntry,
  options: ApplyOptions,
  { round, machine }: Pick<BenchResult, "round" | "machine">,
): Promise<BenchResult> {
  let gcMs = 0;
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) gcMs += duration;
  });
  observer.observe({ entryTypes: ["gc"] });
  const before = { own: ownUsage(), machine: machineUsage(), atMs: performance.now() };
  const done = options.total;
  const { latencies, timeline } = await path.run(entries, done);
  const after = { own: ownUsage(), machine: machineUsage(), atMs: performance.now() };
  observer.disconnect();
  const wallMs = after.atMs - before.atMs;
  const systemMs = after.own.systemMs - before.own.systemMs;
  const cpuMs = after.own.userMs - before.own.userMs + systemMs;
  const busyMs = after.machine.busyMs - before.machine.busyMs;
  const result = {
    name: "quorlet",
    row: rowOf(options),
    verb: "apply" as const,
    round,
    done,
    clients: 0,
    conns: 0,
    errors: {},
    elapsedSec: wallMs / 1000,
    perSec: (done * 1000) / wallMs,
    // Of an entry with all its commands.
    latencyMs: latencyMs(latencies),
    buckets: coarseBuckets(latencies),
    timeline,
    server: {
      cpuUs: (cpuMs * 1000) / done,
      systemUs: (systemMs * 1000) / done,
      rssMiB: after.own.rssMiB,
      anonMiB: after.own.anonMiB,
      gcMs,
      opsPerEntry: options.batch,
    },
    load: { cpuUs: 0, busy: 0 },
    foreignCores: Math.max(0, busyMs - cpuMs) / wallMs,
    stealCores: (after.machine.stealMs - before.machine.stealMs) / wallMs,
    options,
    machine,
  };
  return { ...result, warnings: warningsOf(result, { total: options.total, rate: 0 }) };
}

function rowOf({ newKeys, keySpace, valSize, store, wanted }: ApplyOptions): string {
  const keys = newKeys ? "new keys" : `${keySpace} keys`;
  return `apply ${keys}, ${valSize} B, store ${store}${wanted ? ", answered" : ""}`;
}
