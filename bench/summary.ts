// Combines the generators' measurements into the result of a run.

import { maxOf, minOf } from "../src/base/collections/extremes.ts";
import { coarseBuckets, type Latencies, latencyMs, store, sumLatencies } from "./load/histogram.ts";
import type { LoadResult } from "./load/loadTask.ts";
import { TimelineRecorder } from "./load/timeline.ts";
import type { Counters } from "./measure/counters.ts";
import { machineFacts } from "./measure/machine.ts";
import {
  cpuMsOf,
  lostCores,
  readUsage,
  type UsageSample,
  type UsageWindow,
} from "./measure/usage.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import {
  type BenchResult,
  type OperationResult,
  offeredRate,
  rateShareMin,
  rowName,
  type ServerFigures,
} from "./result.ts";
import type { Target } from "./targets/target.ts";
import { findWarnings } from "./warnings.ts";

interface CounterWindow {
  readonly before: Counters | undefined;
  readonly after: Counters | undefined;
}

export function summarize(
  plan: { verb: LoadKind; options: BenchOptions; target: Target; round: number },
  results: readonly LoadResult[],
  counters: CounterWindow,
): BenchResult {
  const { verb, target, round } = plan;
  const { connection: _, ...options } = plan.options;
  const max = (select: (result: LoadResult) => number) => maxOf(results.map(select));
  const sum = (select: (result: LoadResult) => number) =>
    results.reduce((n, one) => n + select(one), 0);

  const latencies = sumLatencies(results.map((result) => result.latencies));
  const sendDelay = latencyMs(sumLatencies(results.map((result) => result.sendDelays)));
  const done = latencies.count;
  const elapsedSec = max(({ elapsedMs }) => elapsedMs) / 1000;
  const loadCpuMs = sum(({ usage }) => usage.cpuMs);

  const { before, after } = results.map(({ window }) => window).reduce(union);
  const change = (select: (sample: UsageSample) => number) => select(after) - select(before);
  const server = target.sharesProcess ? "own" : "server";
  // The CPU time of a process that has exited is lost.
  const isKnown =
    after[server].rssMiB > 0 && target.pids.every((pid) => readUsage([pid]).rssMiB > 0);
  const ownMs = change(({ own }) => cpuMsOf(own));
  const serverMs = target.sharesProcess
    ? ownMs - loadCpuMs
    : change((sample) => cpuMsOf(sample.server));
  const { foreignCores, stealCores } = lostCores(
    { before, after },
    target.sharesProcess ? 0 : serverMs,
  );
  const { rssMiB, anonMiB } = after[server];

  const timeline = new TimelineRecorder();
  for (const result of results) timeline.add(result.timeline);
  const stopped = results.find((result) => result.stopped)?.stopped;

  const result = {
    name: target.name,
    setup: target.setup,
    startedAt: new Date(minOf(results.map(({ startedAtMs }) => startedAtMs))).toISOString(),
    ...(stopped && { stopped }),
    row: rowName(verb, plan.options),
    verb,
    round,
    done,
    elapsedSec,
    clients: options.clients,
    conns: options.conns,
    errors: sumOfErrors(results.flatMap(({ errors }) => [...errors])),
    perSec: combineRates(results, offeredRate(plan)),
    excludesFinalWait: true,
    latencyMs: latencyMs(latencies),
    operations: combineOperations(results.flatMap(({ operations }) => [...operations])),
    histogram: store(latencies),
    buckets: coarseBuckets(latencies),
    timeline: timeline.end(1000 * elapsedSec),
    server:
      isKnown && done > 0
        ? {
            cpuUs: (serverMs * 1000) / done,
            systemUs: (change((sample) => sample[server].systemMs) * 1000) / done,
            rssMiB,
            anonMiB,
            ...(target.device && {
              writtenBytes: change(({ writtenBytes }) => writtenBytes) / done,
            }),
            // A workload writes its keys between the two readings.
            ...(verb !== "run" && counterFigures(counters, done, target.setup.isInMemory)),
          }
        : undefined,
    load: {
      cpuUs: done === 0 ? 0 : (loadCpuMs * 1000) / done,
      busy: max(({ usage, elapsedMs }) => usage.cpuMs / elapsedMs),
      waiting: max(({ usage, elapsedMs }) => usage.runQueueMs / elapsedMs),
      gcMs: sum(({ usage }) => usage.gcMs),
      loopDelayP99Ms: max(({ usage }) => usage.loopDelayP99Ms),
      lateMsMax: sendDelay.max,
      lateP99Ms: sendDelay.p99,
      ...(results.some((one) => one.reachedStreamLimit) && { reachedStreamLimit: true }),
    },
    foreignCores: isKnown ? foreignCores : undefined,
    stealCores,
    options,
    machine: machineFacts(),
  };
  return { ...result, warnings: findWarnings(result, options) };
}

/**
 * The rates add up only if each generator kept its schedule. Otherwise, one that ends early leaves
 * its share of the server to the others.
 */
function combineRates(results: readonly LoadResult[], offered: number): number {
  let sum = 0;
  let done = 0;
  let longestSec = 0;
  for (const { perSec, latencies } of results) {
    sum += perSec;
    done += latencies.count;
    if (perSec > 0) longestSec = Math.max(longestSec, latencies.count / perSec);
  }

  const perSecMin = (rateShareMin * offered) / results.length;
  const isOnSchedule = offered > 0 && results.every(({ perSec }) => perSec >= perSecMin);
  return isOnSchedule || longestSec === 0 ? sum : done / longestSec;
}

const union = (a: UsageWindow, b: UsageWindow): UsageWindow => ({
  before: a.before.atMs < b.before.atMs ? a.before : b.before,
  after: a.after.atMs > b.after.atMs ? a.after : b.after,
});

/** Combines the latencies of the operations with the same name. */
export function combineOperations(
  parts: readonly (readonly [name: string, Latencies])[],
): readonly OperationResult[] {
  return [...new Set(parts.map(([name]) => name))].sort().map((name) => {
    const sum = sumLatencies(
      parts.flatMap(([other, latencies]) => (other === name ? latencies : [])),
    );
    return { name, done: sum.count, latencyMs: latencyMs(sum), histogram: store(sum) };
  });
}

export function sumOfErrors(
  counts: readonly (readonly [reason: string, count: number])[],
): Readonly<Record<string, number>> {
  const errors = new Map<string, number>();
  for (const [reason, count] of counts) errors.set(reason, (errors.get(reason) ?? 0) + count);
  return Object.fromEntries(errors);
}

function counterFigures(
  { before, after }: CounterWindow,
  done: number,
  isInMemory = false,
): Partial<ServerFigures> {
  const [syncs, entries, gcSec] = (["syncs", "entries", "gcSec"] as const).map((name) => {
    const from = before?.[name];
    const to = after?.[name];
    return from === undefined || to === undefined ? undefined : to - from;
  });
  const { loopDelayP99Ms } = after ?? {};

  return {
    // A log in memory counts its syncs too, although they do nothing.
    ...(!isInMemory && syncs !== undefined && { syncs }),
    ...(!isInMemory && syncs && { opsPerSync: done / syncs }),
    ...(entries && { opsPerEntry: done / entries }),
    ...(gcSec !== undefined && { gcMs: gcSec * 1000 }),
    ...(loopDelayP99Ms !== undefined && { loopDelayP99Ms }),
  };
}
