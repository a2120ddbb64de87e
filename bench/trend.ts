// Describes how the rate of each line of a curve changes with the load.
import { minOf } from "../src/base/collections/extremes.ts";
import { loadedLatencyMsMin, sizeClients } from "./clients.ts";
import { type Curve, formatPointSettings, type Point, positionOnAxis } from "./curve.ts";
import { listFlags, type Setting } from "./lists.ts";
import { computeRatio, figures } from "./pairs.ts";
import { percentText } from "./report/table.ts";
import { type BenchResult, generatorBusyMax, offeredRate, reachedFixedRate } from "./result.ts";
import { groupBy } from "./sides.ts";
import { isExistingCluster } from "./targets/setup.ts";

type Change = "rose" | "level" | "fell" | "unclear";
/** The limits of the benchmark itself, which say nothing about the server. */
type Limit = "clients" | "streams" | "generator";

interface Finding {
  readonly kind: Change | Limit | "saturated" | "failed";
  /** The part of the sentence that differs between lines. */
  readonly detail: string;
}

/** A rate is level if its ratio and its whole interval are within these factors of 1. */
const levelFactorMax = { estimate: 1.1, interval: 1.25 };
/** Single runs have no interval, so each could be off by this factor. */
const singleRunFactor = 1.5;

/** @returns no text unless the axis is an amount of load. */
export function describeTrends({ axis, lines }: Curve): string {
  if (!["rate", "clients", "batch"].includes(axis)) return "";

  const own = lines.filter(({ points }) => !points[0]?.isPeer && points.length > 1);
  const findings = own.flatMap(({ points, detail, server }) =>
    examineLine(points, axis).map((finding) => ({ ...finding, line: detail || server })),
  );

  const sentences = groupBy(findings, ({ kind }) => kind).map((sameKind) => {
    const details = groupBy(sameKind, ({ detail }) => detail).map((group) => {
      const names = group.map(({ line }) => line).join("; ");
      const scope = group.length < own.length ? ` (${names})` : "";
      return `${group[0]?.detail}${scope}`;
    });
    return writeSentence(sameKind[0]?.kind ?? "unclear", details.join(" and "));
  });
  return sentences.join(" ");
}

function writeSentence(kind: Finding["kind"], detail: string): string {
  switch (kind) {
    case "rose":
      return `The rate still rose at the highest ${detail}.`;
    case "saturated":
      return `Beyond ${detail}, more load only added latency.`;
    case "level":
      return `Beyond ${detail}, the rate stayed level.`;
    case "fell":
      return `The rate fell ${detail}.`;
    case "unclear":
      return `Beyond ${detail}, the trend is unclear; add --rounds.`;
    case "failed":
      return `Requests failed with ${detail}.`;
    case "clients":
      return `With ${detail}, too few clients may have limited the rate; increase --clients.`;
    case "streams":
      return `With ${detail}, the connections had no free stream; increase --conns.`;
    case "generator":
      return `With ${detail}, the load generator was the limit; increase --generators or move it.`;
  }
}

function examineLine(points: readonly Point[], axis: Setting): readonly Finding[] {
  const failed = points.filter(({ hasFailed }) => hasFailed);
  const trend = findTrend(
    points.filter(({ hasFailed }) => !hasFailed),
    axis,
  );
  if (failed.length === 0) return trend ? [trend] : [];

  // The other sentences would also make a claim about the failed points.
  const detail = failed.map((point) => formatPointSettings(point, [axis])).join(", ");
  const failure: Finding = { kind: "failed", detail };
  return trend?.kind === "fell" ? [trend, failure] : [failure];
}

/** Compares the highest load with the fastest of the lower ones. */
function findTrend(points: readonly Point[], axis: Setting): Finding | undefined {
  const last = points.at(-1);
  const [peak] = points.slice(0, -1).sort((a, b) => (b.perSec ?? 0) - (a.perSec ?? 0));
  if (last === undefined || peak === undefined) return undefined;

  const name = (point: Point): string => formatPointSettings(point, [axis]);
  const keptUp = last.runs.every(reachedFixedRate);
  const change = keptUp && axis === "rate" ? "rose" : classifyChange(peak, last, axis);
  // With a fixed rate, more clients are not more load.
  if (keptUp && axis !== "rate" && change !== "rose") return undefined;

  const limit = keptUp ? undefined : findLimit(last, points);
  // Too few clients or streams can stop a rise, but cannot cause a fall.
  const isExplained = change !== "fell" || limit === "generator";
  if (limit !== undefined && isExplained) return { kind: limit, detail: name(last) };

  if (change === "rose") {
    // The limit of the server lies between the last two rates.
    const missed = axis === "rate" && last.values.rate && !keptUp ? ", but did not reach it" : "";
    return { kind: change, detail: listFlags[axis].title + missed };
  }
  if (change === "unclear") return { kind: change, detail: name(peak) };
  if (change === "fell") {
    const loss = percentText(1 - (last.perSec ?? 0) / (peak.perSec ?? 0));
    return { kind: change, detail: `by ${loss} from ${name(peak)} to ${name(last)}` };
  }

  const knee = points
    .slice(0, -1)
    .find((point, at) =>
      points.slice(at + 1).every((later) => classifyChange(point, later, axis) === "level"),
    );
  if (knee === undefined) return { kind: "unclear", detail: name(peak) };

  const latency = computeRatio(last.runs, knee.runs, figures.p50);
  const isSlower = latency !== undefined && !latency.isNoise && latency.estimate > 1;
  return { kind: isSlower ? "saturated" : "level", detail: name(knee) };
}

function classifyChange(from: Point, to: Point, axis: Setting): Change {
  const ratio = computeRatio(to.runs, from.runs, figures.perSec);
  if (ratio === undefined) return "unclear";

  const { estimate, interval } = ratio;
  const [low, high] = interval ?? [estimate / singleRunFactor, estimate * singleRunFactor];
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
