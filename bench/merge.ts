// bench merge: combines the results of generators that loaded one cluster at the same time.
import { maxOf, minOf } from "../src/base/collections/extremes.ts";
import { describeFailures } from "./failures.ts";
import { coarseBuckets, latencyMs, restore, store, sumLatencies } from "./load/histogram.ts";
import { TimelineRecorder } from "./load/timeline.ts";
import type { BenchOptions } from "./options.ts";
import { type BenchResult, ratedSeconds } from "./result.ts";
import { findDifferences } from "./settings.ts";
import { combineOperations, sumOfErrors } from "./summary.ts";

/** The generators must run together for this share of the time. */
const overlapShareMin = 0.95;
/** The settings in which generators may differ. */
const ownSettings = /^(--(clients|conns|rate|total|generators)|machine|topology)$/;

export interface Part {
  readonly file: string;
  readonly result: BenchResult;
}

/** @throws if the parts are not simultaneous runs of the same load on the same cluster. */
export function mergeResults(parts: readonly Part[]): BenchResult {
  const results = parts.map(({ result }) => result);
  const [first] = results;
  if (first === undefined) throw new Error("the files contain no result");
  rejectMismatches(parts, first);

  const parseStartMs = ({ startedAt = "" }: BenchResult) => Date.parse(startedAt);
  const ends = results.map((result) => parseStartMs(result) + 1000 * result.elapsedSec);
  const startMs = minOf(results.map(parseStartMs));
  const elapsedMs = maxOf(ends) - startMs;
  const overlap = (minOf(ends) - maxOf(results.map(parseStartMs))) / elapsedMs;
  if (overlap <= 0) {
    throw new Error("the runs must overlap in time; give every generator the same --start-at");
  }

  const sum = (select: (result: BenchResult) => number) =>
    results.reduce((n, one) => n + select(one), 0);
  const total = (name: "rate" | "total" | "generators") =>
    sum(({ options }: { options: Partial<BenchOptions> }) => options[name] ?? 0);
  const clients = sum((r) => r.clients);
  const conns = sum((r) => r.conns);
  const rate = total("rate");

  const latencies = sumLatencies(
    results.flatMap(({ histogram }) => (histogram ? restore(histogram) : [])),
  );
  const operations = results
    .flatMap(({ operations = [] }) => operations)
    .flatMap(({ name, histogram }) => (histogram ? [[name, restore(histogram)] as const] : []));
  const timeline = new TimelineRecorder();
  for (const result of results) timeline.add(result.timeline, parseStartMs(result) - startMs);

  const stopped = results.find((result) => result.stopped)?.stopped;
  const shares = { rate, total: total("total"), generators: total("generators") };
  const excludesFinalWait = results.every((result) => result.excludesFinalWait);
  const ratedEnds = results.map((result) => parseStartMs(result) + 1000 * ratedSeconds(result));
  const ratedMs = excludesFinalWait ? maxOf(ratedEnds) - startMs : elapsedMs;

  const rateText = rate > 0 ? ` ${rate}/s` : "";
  const merged = {
    ...first,
    // These describe the requests of one generator.
    warmUp: undefined,
    explanation: undefined,
    row: `${loadName(first)}${rateText} × ${clients}`,
    mergedFrom: sum(({ mergedFrom = 1 }) => mergedFrom),
    startedAt: new Date(startMs).toISOString(),
    ...(stopped && { stopped }),
    clients,
    conns,
    done: latencies.count,
    errors: sumOfErrors(results.flatMap(({ errors }) => Object.entries(errors))),
    elapsedSec: elapsedMs / 1000,
    perSec: (1000 * latencies.count) / ratedMs,
    excludesFinalWait,
    latencyMs: latencyMs(latencies),
    histogram: store(latencies),
    buckets: coarseBuckets(latencies),
    operations: combineOperations(operations),
    timeline: timeline.end(elapsedMs),
    // Each generator attributes all of the servers' CPU time to its own operations.
    server: undefined,
    foreignCores: undefined,
    stealCores: undefined,
    load: {
      cpuUs: sum(({ load, done }) => load.cpuUs * done) / Math.max(1, latencies.count),
      busy: maxOf(results.map(({ load }) => load.busy)),
      waiting: maxOf(results.map(({ load }) => load.waiting ?? 0)),
    },
    options: { ...first.options, clients, conns, ...shares },
  };

  const warnings = parts.flatMap(({ file, result }) =>
    result.warnings.map((text) => `${file}: ${text}`),
  );
  if (overlap < overlapShareMin) {
    warnings.push(`the generators ran together for only ${Math.floor(100 * overlap)}% of the time`);
  }
  return { ...merged, warnings: [...describeFailures(merged), ...warnings] };
}

/** The name of the row without the rate and the number of clients. */
const loadName = ({ row }: BenchResult): string => row.replace(/( \d+\/s)? × \d+$/, "");

function rejectMismatches(parts: readonly Part[], first: BenchResult): void {
  const seen = new Set<string>();
  const isOpenLoop = ({ options }: { options: Partial<BenchOptions> }) => !!options.rate;
  for (const { file, result } of parts) {
    const reject = (problem: string): never => {
      throw new Error(`${file}: ${problem}`);
    };

    const { histogram, startedAt, section, setup } = result;
    if (histogram === undefined || startedAt === undefined || section !== undefined) {
      reject("only results of `run` and the request commands, from release 0.4, can be merged");
    }
    if (loadName(result) !== loadName(first) || isOpenLoop(result) !== isOpenLoop(first)) {
      reject(`the load must be that of the first result, ${first.row}; received ${result.row}`);
    }
    if (setup?.clusterId === undefined || setup.clusterId !== first.setup?.clusterId) {
      reject("every result must come from the same existing cluster (--endpoints)");
    }

    const other = findDifferences([first], [result]).find(({ name }) => !ownSettings.test(name));
    if (other) reject(`${other.name} must be ${other.first}; received ${other.second}`);

    const identity = JSON.stringify([startedAt, histogram]);
    if (seen.has(identity)) reject("this result occurs twice");
    seen.add(identity);
  }
}
