// Describes how the rate of each line of a curve changes with the load.
import { minOf } from "../src/base/collections/extremes.ts";
import { loadedLatencyMsMin, sizeClients } from "./clients.ts";
import { type Curve, formatPointSettings, type Point, positionOnAxis } from "./curve.ts";
import type { Setting } from "./lists.ts";
import { computeRatio, figures, formatMedian } from "./pairs.ts";
import { boundRatio } from "./ratio.ts";
import { listed } from "./report/conclusion.ts";
import { percentText } from "./report/table.ts";
import { type BenchResult, generatorBusyMax, offeredRate, reachedFixedRate } from "./result.ts";
import { groupBy } from "./sides.ts";
import { isExistingCluster } from "./targets/setup.ts";

type Change = "rose" | "level" | "fell" | "unclear";
/** The limits of the benchmark itself, which say nothing about the server. */
type Limit = "clients" | "streams" | "generator";

interface Trend {
  readonly clause: string;
  readonly isFall?: boolean;
}

/** A rate is level if its ratio and its whole interval are within these factors of 1. */
const levelFactorMax = { estimate: 1.1, interval: 1.25 };

const isLoadAxis = (axis: Setting): boolean => ["rate", "clients", "batch"].includes(axis);

/** @returns no text unless the axis is an amount of load. */
export function describeTrends({ axis, lines }: Curve): string {
  if (!isLoadAxis(axis)) return "";

  const own = lines.filter(({ points }) => !points[0]?.isPeer);
  const hasServers = groupBy(own, ({ server }) => server).length > 1;
  const sentences = own.flatMap(({ points, detail, server }) => {
    if (points.length < 2) return [];

    const scope = [hasServers ? server : "", detail].filter(Boolean).join(", ");
    return examineLine(points, axis).map((clause) => writeSentence(scope, clause));
  });
  return sentences.join(" ");
}

/** @param scope the settings to which the clause applies; empty if it applies to all points. */
function writeSentence(scope: string, clause: string): string {
  if (scope !== "") return `With ${scope}, ${clause}.`;
  return `${clause.charAt(0).toUpperCase()}${clause.slice(1)}.`;
}

function describeLimit(limit: Limit, name: string): string {
  switch (limit) {
    case "clients":
      return `too few clients may have limited the rate for ${name}; increase --clients`;
    case "streams":
      return `the connections had no free stream for ${name}; increase --conns`;
    case "generator":
      return `the load generator was the limit for ${name}; increase --generators or move it`;
  }
}

function examineLine(points: readonly Point[], axis: Setting): readonly string[] {
  const failed = points.filter(({ hasFailed }) => hasFailed);
  const trend = findTrend(
    points.filter(({ hasFailed }) => !hasFailed),
    axis,
  );
  if (failed.length === 0) return trend ? [trend.clause] : [];

  // The other sentences would also make a claim about the failed points.
  const names = failed.map((point) => formatPointSettings(point, [axis]));
  const failure = `requests failed for ${listed(names)}`;
  return trend?.isFall ? [trend.clause, failure] : [failure];
}

/** Compares the highest load with the fastest of the lower ones. */
function findTrend(points: readonly Point[], axis: Setting): Trend | undefined {
  const last = points.at(-1);
  const [peak] = points.slice(0, -1).sort((a, b) => (b.perSec ?? 0) - (a.perSec ?? 0));
  if (last === undefined || peak === undefined) return undefined;

  const name = (point: Point): string => formatPointSettings(point, [axis]);
  const format = (point: Point): string => `${formatMedian(point, "perSec")} for ${name(point)}`;
  const span = `from ${format(peak)} to ${format(last)}`;
  const share = (last.perSec ?? 0) / (peak.perSec ?? 0);

  const keptUp = last.runs.every(reachedFixedRate);
  const change = keptUp && axis === "rate" && share > 1 ? "rose" : classifyChange(peak, last, axis);
  // With a fixed rate, more clients are not more load.
  if (keptUp && axis !== "rate" && change !== "rose") return undefined;

  const limit = keptUp ? undefined : findLimit(last, points);
  // Too few clients or streams can stop a rise, but cannot cause a fall.
  const isExplained = change !== "fell" || limit === "generator";
  if (limit !== undefined && isExplained) return { clause: describeLimit(limit, name(last)) };

  if (change === "rose") {
    // The limit of the server lies between the last two rates.
    const hasMissed = axis === "rate" && last.values.rate && !keptUp;
    const missed = hasMissed ? ", but did not reach the offered rate" : "";
    return { clause: `the rate still rose ${span}${missed}` };
  }
  if (change === "fell") {
    return { clause: `the rate fell by ${percentText(1 - share)} ${span}`, isFall: true };
  }

  const knee = points
    .slice(0, -1)
    .find((point, at) =>
      points.slice(at + 1).every((later) => classifyChange(point, later, axis) === "level"),
    );
  if (change === "unclear" || knee === undefined) {
    return { clause: `the trend ${span} is unclear; add --rounds` };
  }

  const latency = computeRatio(last.runs, knee.runs, figures.p50);
  const isSlower = latency !== undefined && boundRatio(latency)[0] > 1;
  const levelSpan = `from ${format(knee)} to ${format(last)}`;
  if (!isSlower) return { clause: `the rate stayed level ${levelSpan}` };

  const rise = `from ${formatMedian(knee, "p50")} to ${formatMedian(last, "p50")}`;
  return { clause: `more load only added latency ${levelSpan}: the p50 rose ${rise}` };
}

function classifyChange(from: Point, to: Point, axis: Setting): Change {
  const ratio = computeRatio(to.runs, from.runs, figures.perSec);
  if (ratio === undefined) return "unclear";

  const { estimate } = ratio;
  const [low, high] = boundRatio(ratio);
  // Between two similar loads, a small gain can be all that was offered.
  const loadFactor = positionOnAxis(to, axis) / positionOnAxis(from, axis);
  const hasRisen = estimate > Math.min(levelFactorMax.estimate, Math.sqrt(loadFactor));
  if (hasRisen) return low > 1 ? "rose" : "unclear";
  if (estimate < 1 / levelFactorMax.estimate) return high < 1 ? "fell" : "unclear";

  const highMax = Math.min(levelFactorMax.interval, loadFactor);
  return low > 1 / levelFactorMax.interval && high < highMax ? "level" : "unclear";
}

function findLimit({ runs }: Point, line: readonly Point[]): Limit | undefined {
  const inMostRuns = (applies: (run: BenchResult) => unknown): boolean =>
    2 * runs.filter(applies).length >= runs.length;

  if (inMostRuns(hasSaturatedGenerator)) return "generator";
  if (inMostRuns(({ load }) => load.reachedStreamLimit)) return "streams";

  const fixed = line.flatMap((point) => point.runs).filter((run) => offeredRate(run) > 0);
  if (fixed.length === 0) return undefined;

  const latencyMs = Math.max(loadedLatencyMsMin, estimateIdleLatency(fixed));
  return inMostRuns((run) => lacksClients(run, latencyMs)) ? "clients" : undefined;
}

/** A new cluster is expected to take processors from the generator, but an existing one is not. */
function hasSaturatedGenerator({ load, setup }: BenchResult): boolean {
  const waiting = setup && isExistingCluster(setup) ? (load.waiting ?? 0) : 0;
  return load.busy + waiting > generatorBusyMax;
}

/** After a missed rate, all but the fastest responses include the backlog. */
function estimateIdleLatency(runs: readonly BenchResult[]): number {
  const reached = runs.filter(reachedFixedRate);
  if (reached.length > 0) return minOf(reached.map(({ latencyMs }) => latencyMs.mean));
  return minOf(runs.map(({ buckets }) => buckets[0]?.[0] ?? 0));
}

/** With enough clients for the achieved rate, the requests queued at the server instead. */
function lacksClients(run: BenchResult, latencyMs: number): boolean {
  const { watchers = 1 }: { watchers?: number } = run.options;
  const requestsPerSec = run.verb.startsWith("watch") ? run.perSec / watchers : run.perSec;
  return run.clients < sizeClients(requestsPerSec, latencyMs);
}
