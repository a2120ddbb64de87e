// Selects what the charts of a report show.

import { buildCurve, type Curve, collectPoints, type Point, positionOnAxis } from "../curve.ts";
import { classifyFailure, findStalls } from "../failures.ts";
import { listFlags } from "../lists.ts";
import { coarseWidth, latencyMs, restore } from "../load/histogram.ts";
import { findPeriods } from "../load/timeline.ts";
import { comparisons } from "../pairs.ts";
import { computeSpread } from "../ratio.ts";
import { type BenchResult, offeredRate, unitsOf } from "../result.ts";
import { findOnlyPair, groupByRow, groupBySide, type Side, serverOf } from "../sides.ts";
import { needsOverview } from "./overview.ts";
import { byRate, caveatOf } from "./summaryTables.ts";
import {
  type Axis,
  barChart,
  type Chart,
  collectValues,
  type LegendEntry,
  linearAxis,
  lineChart,
  type Mark,
  type Series,
  shortNumber,
} from "./svg.ts";
import { digits } from "./table.ts";

const timelinePointsMax = 200;
const ticksMax = 7;

/** The indexes of two colours in the palette of the charts. */
const blue = 0;
const orange = 1;

/** Draws the curves, or else the comparison. The list is empty if there is neither. */
export function summaryCharts(results: Side): readonly Chart[] {
  if (results.every(({ figures }) => figures)) return [];

  const steps = results.filter(({ step, stopped }) => step !== undefined && !stopped);
  if (steps.length > 0) return [capacityChart(groupBySide(steps))];

  const curve = buildCurve(results);
  if (curve) return curveCharts(curve);

  const loads = results.filter(({ section }) => section === undefined || section === "layers");
  const isOneRow = findOnlyPair(results) !== undefined && groupByRow(results).length === 1;
  return needsOverview(loads) || isOneRow ? overviewCharts(loads) : ratioCharts(results);
}

const namesOf = (sides: readonly Side[]): readonly string[] =>
  sides.map(([run]) => run?.name ?? "");

function buildLegend(sides: readonly Side[]): readonly LegendEntry[] {
  return sides.map((side) => ({
    name: side[0]?.name ?? "",
    server: serverOf(side) ?? "",
    detail: side[0]?.varied?.text ?? "",
  }));
}

const latencyName = (results: Side): string =>
  results.every(({ verb }) => verb === "apply") ? "latency per entry" : "latency";

/** The median of the rounds, and their range. */
function buildMark(x: number, { runs }: Point, figure: (run: BenchResult) => number): Mark {
  const { median = 0, min = 0, max = 0 } = computeSpread(runs.map(figure)) ?? {};
  return [x, median, min, max];
}

function curveCharts({ load, axis, lines }: Curve): readonly Chart[] {
  const legend = lines.map(({ server, detail }) => ({
    name: [server, detail].filter(Boolean).join(", "),
    server,
    detail,
  }));
  const buildSeries = (mark: (point: Point) => readonly Mark[]): readonly Series[] =>
    lines.map(({ points }, side) => ({
      side,
      points: points.filter(({ hasFailed }) => !hasFailed).flatMap(mark),
      failures: points.filter(({ hasFailed }) => hasFailed).flatMap(mark),
    }));
  const note = (series: readonly Series[]): string => {
    const hasFailures = series.some(({ failures = [] }) => failures.length > 0);
    return `with the range of the rounds${hasFailures ? " (cross: failed)" : ""}`;
  };

  // The values are evenly spaced, which suits both 1, 3, 5 and 1, 10, 100.
  const all = lines.flatMap(({ points }) => points);
  const values = [...new Set(all.map((point) => positionOnAxis(point, axis)))].sort(
    (a, b) => a - b,
  );
  const x: Axis = {
    position: (value) => (values.indexOf(value) + 0.2) / (values.length - 0.8),
    ticks: values
      .filter((_, at) => at % Math.ceil(values.length / ticksMax) === 0)
      .map((value) => [value, value === Number.MAX_VALUE ? "no limit" : shortNumber(value)]),
  };

  const rates = buildSeries((point) => [
    buildMark(positionOnAxis(point, axis), point, ({ perSec }) => perSec),
  ]);
  const rateAxis = linearAxis(collectValues(rates, "y"));
  const runs = all.flatMap((point) => point.runs);
  const rateTitle = `${unitsOf(runs).plural} per second`;
  const title = `${load}: ${rateTitle} by ${listFlags[axis].title}, ${note(rates)}`;
  const charts = [lineChart({ title, legend, series: rates, x, y: rateAxis, hasMarkers: true })];

  // At one fixed rate, all points would lie above each other on an axis of the rate.
  const isByRate = axis === "rate" || runs.some((run) => offeredRate(run) === 0);
  const xTitle = isByRate ? rateTitle : listFlags[axis].title;
  for (const percentile of ["p50", "p99"] as const) {
    const series = buildSeries((point) => {
      if (point[percentile] === undefined) return [];
      const position = isByRate ? (point.perSec ?? 0) : positionOnAxis(point, axis);
      return [buildMark(position, point, (run) => run.latencyMs[percentile])];
    });
    const title = `${percentile} ${latencyName(runs)} by ${xTitle}, ${note(series)}`;
    charts.push(lineChart({ title, legend, series, x: isByRate ? rateAxis : x, hasMarkers: true }));
  }
  return charts;
}

/** A chart for each figure, with a bar for each point. */
function overviewCharts(results: Side): readonly Chart[] {
  const rateTitle = `${unitsOf(results).plural} per second`;
  const figures: readonly (readonly [string, (run: BenchResult) => number])[] = [
    [rateTitle.replace(/^./, (letter) => letter.toUpperCase()), ({ perSec }) => perSec],
    [`p50 ${latencyName(results)}, ms`, (run) => run.latencyMs.p50],
    [`p99 ${latencyName(results)}, ms`, (run) => run.latencyMs.p99],
    ["CPU per operation, µs", ({ server }) => server?.cpuUs ?? 0],
  ];
  const points = collectPoints(results);
  const hasRows = groupByRow(results).length > 1;
  const doubt = points.some(({ isDoubtful }) => isDoubtful) ? " (grey: warning)" : "";

  return figures.map(([title, figure]) => {
    const bars = points.map((point) => {
      const [, value, low = value, high = value] = buildMark(0, point, figure);
      const label = hasRows ? `${point.name}: ${point.row}` : point.name;
      const colour = point.isDoubtful ? undefined : blue;
      const text = digits(value || undefined) + (point.hasFailed ? " (failed)" : "");
      return { label, value, text, range: [low, high] as const, colour };
    });
    return barChart(title + doubt, bars);
  });
}

function ratioCharts(results: Side): readonly Chart[] {
  const groups = [
    ["Throughput", undefined, "perSec"],
    ["CPU with TLS and authentication", "cost", "cpu"],
    ["Memory with TLS and authentication", "cost", "memory"],
  ] as const;
  return groups.flatMap(([heading, section, figure]) => {
    const pair = findOnlyPair(results.filter((one) => one.section === section));
    if (pair === undefined) return [];

    const bars = comparisons(...pair).flatMap((row) => {
      const { estimate: value, interval: range } = row[figure] ?? {};
      if (value === undefined) return [];

      const caveat = caveatOf(row, figure);
      const isWorse = figure === "perSec" ? value < 1 : value > 1;
      const colour = isWorse ? orange : blue;
      return {
        label: row.row + (caveat && ` (${caveat})`),
        value,
        text: `${digits(value)}×`,
        range,
        colour: caveat ? undefined : colour,
      };
    });

    const title = `${heading} of ${namesOf(pair).join(" relative to ")} (blue: better, orange: worse)`;
    return barChart(title, bars, 1);
  });
}

/** The charts over time show each side's first failed round, or else that with the median rate. */
export function detailCharts(sides: readonly Side[]): readonly Chart[] {
  const typical = sides.map((runs) => {
    const median = runs.toSorted((a, b) => a.perSec - b.perSec)[runs.length >> 1];
    const run = runs.find(classifyFailure) ?? median;
    return run === undefined ? [] : [run];
  });
  const legend = buildLegend(sides).map((entry, at) => {
    if (sides[at]?.length === 1) return entry;
    const round = typical[at]?.[0]?.round ?? 0;
    return { ...entry, name: `${entry.name}, run ${round + 1}` };
  });

  return [
    rateChart(typical, legend),
    ...latencyOverTimeChart(typical, legend),
    latencyChart(sides),
  ];
}

function latencyChart(sides: readonly Side[]): Chart {
  const labels = ["0", "p90", "p99", "p99.9", "p99.99"];
  const nines = labels.length - 1;
  const series = sides.map((runs, side) => {
    const buckets = runs.flatMap((run) => run.buckets).sort(([a], [b]) => a - b);
    const total = buckets.reduce((sum, [, count]) => sum + count, 0);
    let remaining = total;
    const points = buckets.map(([ms, count]): Mark => {
      // The axis counts the nines of a percentile: p90 is at 1, and p99 at 2.
      const x = Math.log10(total / remaining);
      remaining -= count;
      return [x, ms];
    });
    return { side, points: points.filter(([x]) => x <= nines) };
  });

  const x = { position: (value: number) => value / nines, ticks: [...labels.entries()] };
  return lineChart({ title: "Latency by percentile", legend: buildLegend(sides), series, x });
}

function rateChart(sides: readonly Side[], legend: readonly LegendEntry[]): Chart {
  const series = sides.flatMap((runs, side) =>
    runs.map((run) => ({ side, points: computeRates(run) })),
  );
  const axis = timeAxis(sides);
  const title = `Throughput over time${axis.bands.length > 0 ? " (red: errors or no progress)" : ""}`;
  const y = linearAxis(collectValues(series, "y"), "/s");
  return lineChart({ title, legend, series, ...axis, y });
}

/** Results of releases before 0.4.0 lack the data for this chart. */
function latencyOverTimeChart(
  sides: readonly Side[],
  legend: readonly LegendEntry[],
): readonly Chart[] {
  const series = sides.flatMap((runs, side) =>
    runs.flatMap(({ timeline: { latency }, latencyMs: { max }, elapsedSec }) => {
      const { everyMs = 0, histograms = [] } = latency ?? {};
      const sizes = histograms.map(({ counts }) => counts.length);
      // The lines have a gap where no operation completed.
      return findPeriods(1, sizes, Boolean).flatMap(({ fromMs: from, toMs: to }) => {
        const intervals = histograms.slice(from, to).map((packed, i) => ({
          atSec: Math.min(elapsedSec, ((from + i + 0.5) * everyMs) / 1000),
          ...latencyMs(restore({ ...packed, sumMs: 0, maxMs: max }, coarseWidth)),
        }));
        return (["p99", "p50"] as const).map((percentile) => ({
          side,
          isFaint: percentile === "p50",
          points: intervals.map((one): Mark => [one.atSec, one[percentile]]),
        }));
      });
    }),
  );
  if (series.length === 0) return [];

  const title = "Latency over time (strong: p99, faint: p50)";
  return [lineChart({ title, legend, series, ...timeAxis(sides) })];
}

function timeAxis(sides: readonly Side[]): { x: Axis; bands: readonly Mark[] } {
  const runs = sides.flat();
  const bands = runs
    .flatMap((run) => {
      const { everyMs, errors = [] } = run.timeline;
      return [...findStalls(run), ...findPeriods(everyMs, errors, Boolean)];
    })
    .map(({ fromMs, toMs }): Mark => [fromMs / 1000, toMs / 1000]);

  // The last responses arrive just after a round duration, and must not add a tick.
  const ends = runs.map(({ elapsedSec }) => 0.98 * elapsedSec);
  return { x: linearAxis(ends, " s"), bands };
}

function capacityChart(sides: readonly Side[]): Chart {
  const series: Series[] = sides.flatMap((steps, side) =>
    (["p99", "p50"] as const).map((percentile) => ({
      side,
      isFaint: percentile === "p50",
      points: byRate(steps).map(({ perSec, latencyMs }): Mark => [perSec, latencyMs[percentile]]),
    })),
  );
  const x = linearAxis(collectValues(series, "x"), "/s");
  const targetMs = sides[0]?.[0]?.step?.targetMs ?? 0;
  series.push({ points: x.ticks.map(([rate]) => [rate, targetMs]) });

  const title = `Latency against throughput (strong: p99, faint: p50, horizontal line: ${targetMs} ms target)`;
  return lineChart({ title, legend: buildLegend(sides), series, x, hasMarkers: true });
}

/** Omits the last interval, which is incomplete. */
function computeRates({ timeline: { everyMs, counts } }: BenchResult): readonly Mark[] {
  const merged = Math.max(1, Math.ceil(counts.length / timelinePointsMax));
  const seconds = (merged * everyMs) / 1000;
  return Array.from({ length: Math.floor((counts.length - 1) / merged) }, (_, i) => {
    const count = counts.slice(i * merged, (i + 1) * merged).reduce((sum, n) => sum + n, 0);
    return [(i + 0.5) * seconds, count / seconds];
  });
}
