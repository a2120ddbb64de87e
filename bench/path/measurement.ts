// The length and the result of a run whose members and load are in this process.

import { coarseBuckets, type Latencies, latencyMs } from "../load/histogram.ts";
import type { Timeline } from "../load/timeline.ts";
import { machineFacts } from "../measure/machine.ts";
import { cpuMsOf, kernelThreads, lostCores, sampleUsage, usageBetween } from "../measure/usage.ts";
import type { BenchOptions } from "../options.ts";
import type { BenchResult, ServerFigures } from "../result.ts";
import { findWarnings } from "../warnings.ts";

/** One of the limits is infinite. */
export interface RunLength {
  readonly total: number;
  readonly durationMs: number;
}

export const toRunLength = (total: number, durationMs: number | undefined): RunLength =>
  durationMs === undefined ? { total, durationMs: Infinity } : { total: Infinity, durationMs };

export interface Measurement extends Pick<ServerFigures, "opsPerEntry" | "events" | "gcMs"> {
  readonly done: number;
  readonly elapsedMs: number;
  readonly errors: BenchResult["errors"];
  readonly latencies: Latencies;
  readonly timeline: Timeline;
}

type Identity = Pick<BenchResult, "row" | "verb" | "round" | "clients" | "setup"> & {
  readonly options: Pick<BenchOptions, "label" | "total">;
};

/** The CPU time is that of the whole process, so it includes the load. */
export async function measure(
  identity: Identity,
  run: () => Promise<Measurement>,
): Promise<BenchResult> {
  const related = { support: kernelThreads(), waiting: [] };
  const before = sampleUsage([], related);
  const { done, elapsedMs, errors, latencies, timeline, ...counters } = await run();
  const after = sampleUsage([], related);

  const own = usageBetween(before.own, after.own);
  const result = {
    ...identity,
    name: identity.options.label ?? "quorlet",
    conns: 0,
    done,
    errors,
    elapsedSec: elapsedMs / 1000,
    perSec: (1000 * done) / elapsedMs,
    latencyMs: latencyMs(latencies),
    buckets: coarseBuckets(latencies),
    timeline,
    server: {
      cpuUs: (1000 * cpuMsOf(own)) / done,
      systemUs: (1000 * own.systemMs) / done,
      rssMiB: own.rssMiB,
      anonMiB: own.anonMiB,
      ...counters,
    },
    load: { cpuUs: 0, busy: 0 },
    ...lostCores({ before, after }),
    machine: machineFacts(),
  };
  return { ...result, warnings: findWarnings(result, { total: done, rate: 0 }) };
}
