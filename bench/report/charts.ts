// SVG charts: latency percentiles, throughput and latency over time, latency against throughput, and
// the bars of medians or ratios.

import { maxOf, minOf } from "../../src/base/collections/extremes.ts";
import { stallsOf } from "../failures.ts";
import { coarseWidth, latencyMs, restore } from "../load/histogram.ts";
import { periodsOf } from "../load/timeline.ts";
import { comparisons, type Spread } from "../pairs.ts";
import type { BenchResult } from "../result.ts";
import { onlyPairOf, type Side, sidesOf } from "../sides.ts";
import { needsOverview, overviewsOf, type SideOverview } from "./overview.ts";
import { byRate, caveatOf } from "./summaryTables.ts";
import { digits, escapeHtml } from "./table.ts";

type Point = readonly [x: number, y: number];

interface Axis {
  /** Maps a value to the range 0 to 1. */
  readonly position: (value: number) => number;
  readonly ticks: readonly (readonly [value: number, label: string])[];
}

interface Series {
  /** Selects the colour; undefined for a reference line. */
  readonly side?: number;
  readonly points: readonly Point[];
  readonly isDashed?: boolean;
}

/** Each is legible on a light and on a dark background. */
const [failureColour, neutralColour] = ["#ef4444", "#8b949e"];
const colours = [
  "#3b82f6",
  "#d97706",
  "#059669",
  "#9333ea",
  "#db2777",
  "#0891b2",
  "#65a30d",
  "#92400e",
];
const timelinePointsMax = 200;

/** The capacity curves, or else the comparison. Empty if there is neither. */
export function summaryChart(results: Side): string {
  const steps = results.filter(({ step, stopped }) => step !== undefined && !stopped);
  if (steps.length > 0) return capacityChart(sidesOf(steps));
  return hasOverviewChart(results) ? overviewChart(loadsOf(results)) : ratioChart(results);
}

const loadsOf = (results: Side): Side =>
  results.filter(({ section }) => section === undefined || section === "layers");

/** Two builds of a part of a member differ in CPU time and latency as much as in throughput. */
export const hasOverviewChart = (results: Side): boolean =>
  needsOverview(loadsOf(results)) ||
  (onlyPairOf(results) !== undefined &&
    results.every(({ verb }) => /^(apply|pipeline)$/.test(verb)));

/** A bar for each side and figure. */
function overviewChart(results: Side): string {
  const panels = [
    ["Operations per second", "perSec"],
    ["p50 latency, ms", "p50"],
    ["p99 latency, ms", "p99"],
    ["CPU per operation, µs", "cpuUs"],
  ] as const;
  const [left, panelWidth, barWidthMax, lineHeight] = [220, 170, 105, 22];
  const parts: string[] = [];
  let y = 0;
  for (const { title: heading, sides } of overviewsOf(results)) {
    const doubt = sides.some(({ isDoubtful }) => isDoubtful) ? " (grey: failure or warning)" : "";
    const top = y + 42;
    const lineOf = (at: number): number => top + lineHeight * (at + 1);
    const isPerEntry = sides.every(({ runs }) => runs[0]?.verb === "apply");
    parts.push(title(`${heading}${isPerEntry ? "; latency per entry" : ""}${doubt}`, y + 18));
    for (const [at, { name }] of sides.entries())
      parts.push(text(shortened(name, 32), left - 8, lineOf(at), "end"));
    for (const [column, [label, figure]] of panels.entries()) {
      const x = left + column * panelWidth;
      const max = maxOf([Number.MIN_VALUE, ...sides.map((side) => side[figure] ?? 0)]);
      const bar = ({ [figure]: value, isDoubtful }: SideOverview, at: number): string => {
        const width = Math.max(1, Math.round((barWidthMax * (value ?? 0)) / max));
        return `<rect x="${x}" y="${lineOf(at) - 11}" width="${width}" height="14" rx="2" fill="${isDoubtful ? neutralColour : colours[0]}"/>
${text(digits(value), x + width + 5, lineOf(at))}`;
      };
      parts.push(text(label, x, top), ...sides.map(bar));
    }
    y = lineOf(sides.length);
  }
  return svg(900, y, parts);
}

export function latencyChart(sides: readonly Side[]): string {
  const labels = ["0", "p90", "p99", "p99.9", "p99.99"];
  const nines = labels.length - 1;
  const series = sides.map((runs, side) => {
    const buckets = runs.flatMap((run) => run.buckets).sort(([a], [b]) => a - b);
    const total = buckets.reduce((sum, [, count]) => sum + count, 0);
    let remaining = total;
    const points = buckets.map(([ms, count]): Point => {
      const x = Math.log10(total / remaining);
      remaining -= count;
      return [x, ms];
    });
    return { side, points: points.filter(([x]) => x <= nines) };
  });
  const x = { position: (value: number) => value / nines, ticks: [...labels.entries()] };
  return lineChart({ title: "Latency by percentile", sides, series, x, y: latencyAxis(series) });
}

export function rateChart(sides: readonly Side[]): string {
  const series = sides.flatMap((runs, side) => runs.map((run) => ({ side, points: ratesOf(run) })));
  const axis = timeAxis(sides);
  const title = `Throughput over time${axis.bands.length > 0 ? " (red: errors or no progress)" : ""}`;
  return lineChart({ title, sides, series, ...axis, y: linearAxis(valuesOf(series, 1), "/s") });
}

/** Empty for results of releases before 0.4.0. */
export function latencyOverTimeChart(sides: readonly Side[]): string {
  const series = sides.flatMap((runs, side) =>
    runs.flatMap(({ timeline: { latency }, latencyMs: { max }, elapsedSec }) => {
      const { everyMs = 0, histograms = [] } = latency ?? {};
      const sizes = histograms.map(({ counts }) => counts.length);
      // The lines have a gap where no operation completed.
      return periodsOf(1, sizes, Boolean).flatMap(({ fromMs: from, toMs: to }) => {
        const intervals = histograms.slice(from, to).map((packed, i) => ({
          atSec: Math.min(elapsedSec, ((from + i + 0.5) * everyMs) / 1000),
          ...latencyMs(restore({ ...packed, sumMs: 0, maxMs: max }, coarseWidth)),
        }));
        return (["p99", "p50"] as const).map((percentile) => ({
          side,
          isDashed: percentile === "p50",
          points: intervals.map((one): Point => [one.atSec, one[percentile]]),
        }));
      });
    }),
  );
  if (series.length === 0) return "";
  const title = "Latency over time (solid: p99, dashed: p50)";
  return lineChart({ title, sides, series, ...timeAxis(sides), y: latencyAxis(series) });
}

function timeAxis(sides: readonly Side[]): { x: Axis; bands: readonly Point[] } {
  const runs = sides.flat();
  const bands = runs
    .flatMap((run) => {
      const { everyMs, errors = [] } = run.timeline;
      return [...stallsOf(run), ...periodsOf(everyMs, errors, Boolean)];
    })
    .map(({ fromMs, toMs }): Point => [fromMs / 1000, toMs / 1000]);
  // The last responses arrive just after a round duration, and must not add a tick.
  const ends = runs.map(({ elapsedSec }) => 0.98 * elapsedSec);
  return { x: linearAxis(ends, " s"), bands };
}

function capacityChart(sides: readonly Side[]): string {
  const series: Series[] = sides.flatMap((steps, side) =>
    (["p99", "p50"] as const).map((percentile) => ({
      side,
      isDashed: percentile === "p50",
      points: byRate(steps).map(({ perSec, latencyMs }): Point => [perSec, latencyMs[percentile]]),
    })),
  );
  const x = linearAxis(valuesOf(series, 0), "/s");
  const targetMs = sides[0]?.[0]?.step?.targetMs ?? 0;
  series.push({ points: x.ticks.map(([rate]) => [rate, targetMs]) });
  const title = `Latency against throughput (solid: p99, dashed: p50, horizontal line: ${targetMs} ms target)`;
  return lineChart({
    title,
    sides,
    series,
    x,
    y: latencyAxis(series),
    width: 900,
    hasMarkers: true,
  });
}

function ratioChart(results: Side): string {
  const rowsOf = (section: BenchResult["section"]) =>
    comparisons(...(onlyPairOf(results.filter((one) => one.section === section)) ?? [[], []]));
  const [speed, cost] = [rowsOf(undefined), rowsOf("cost")];
  const sample = speed[0] ?? cost[0];
  if (sample === undefined) return "";
  const groups = [
    ["Throughput (higher is better)", speed, "perSec"],
    ["CPU with TLS and authentication (lower is better)", cost, "cpu"],
    ["Memory with TLS and authentication (lower is better)", cost, "memory"],
  ] as const;
  const top = maxOf([
    1.2,
    ...groups.flatMap(([, rows, of]) => rows.map((row) => row[of]?.max ?? 0)),
  ]);
  const x = (ratio: number) => Math.round(240 + (ratio / top) * 520);
  let y = 18;
  const parts = [
    title(
      `${sample.first.name} relative to ${sample.second.name} (dashed line: equal, blue: better, orange: worse, grey: inconclusive)`,
      y,
    ),
  ];
  const bar = (label: string, { median, min, max }: Spread, isBetter: boolean, caveat: string) =>
    `${text(label, x(0) - 8, y, "end")}
<rect x="${x(0)}" y="${y - 11}" width="${x(median) - x(0)}" height="14" rx="2" fill="${caveat ? neutralColour : colours[isBetter ? 0 : 1]}"/>
<path d="M${x(min)} ${y - 4}H${x(max)}" stroke="var(--ink)"/>
<path d="M${x(1)} ${y - 15}v22" stroke="var(--ink)" stroke-dasharray="3 2.5"/>
${text(`${digits(median)}× ${caveat}`.trim(), x(Math.max(1, max)) + 6, y)}`;
  for (const [heading, rows, of] of groups) {
    if (rows.length === 0) continue;
    y += 30;
    parts.push(title(heading, y));
    for (const one of rows) {
      const { row, [of]: ratio } = one;
      if (ratio === undefined) continue;
      y += 22;
      parts.push(
        bar(row, ratio, of === "perSec" ? ratio.median >= 1 : ratio.median <= 1, caveatOf(one, of)),
      );
    }
  }
  return svg(900, y + 16, parts);
}

function lineChart(chart: {
  title: string;
  sides: readonly Side[];
  series: readonly Series[];
  x: Axis;
  y: Axis;
  width?: number;
  hasMarkers?: boolean;
  /** Shaded ranges of x. */
  bands?: readonly Point[];
}): string {
  const { width = 540 } = chart;
  const legend = { width: 220, lineHeight: 16, columns: Math.floor((width - 64) / 220) };
  const legendHeight =
    legend.lineHeight * Math.max(0, Math.ceil(chart.sides.length / legend.columns) - 1);
  const [left, right, top, bottom] = [
    64,
    width - 30,
    52 + legendHeight,
    0.42 * width + legendHeight,
  ];
  const x = (value: number) => Math.round(left + chart.x.position(value) * (right - left));
  const y = (value: number) => Math.round(bottom - chart.y.position(value) * (bottom - top));
  const lines = chart.series.flatMap(({ side, points, isDashed }) => {
    const colour = side === undefined ? "var(--ink)" : colours[side % colours.length];
    const marked = (chart.hasMarkers && side !== undefined) || points.length === 1 ? points : [];
    return [
      `<polyline points="${points.map(([a, b]) => `${x(a)},${y(b)}`).join(" ")}" fill="none" stroke="${colour}" stroke-width="1.5" stroke-dasharray="${isDashed ? "4 3" : "none"}"/>`,
      ...marked.map(
        ([a, b]) =>
          `<circle cx="${x(a)}" cy="${y(b)}" r="${chart.hasMarkers ? 3 : 1.5}" fill="${colour}"/>`,
      ),
    ];
  });
  return svg(width, Math.round(bottom + 28), [
    title(chart.title, 17),
    ...chart.sides.map(([run], i) => {
      const cx = left + 5 + (i % legend.columns) * legend.width;
      const cy = 33 + Math.floor(i / legend.columns) * legend.lineHeight;
      return `<circle cx="${cx}" cy="${cy}" r="5" fill="${colours[i % colours.length]}"/>${text(shortened(run?.name ?? "", 32), cx + 10, cy + 4)}`;
    }),
    ...(chart.bands ?? []).map(
      ([from, to]) =>
        `<rect x="${x(from)}" y="${top}" width="${Math.max(1, x(to) - x(from))}" height="${Math.round(bottom - top)}" fill="${failureColour}" opacity="0.25"/>`,
    ),
    ...chart.y.ticks.map(
      ([value, label]) =>
        `<path class="axis" d="M${left} ${y(value)}H${right}"/>${text(label, left - 6, y(value) + 4, "end")}`,
    ),
    ...chart.x.ticks.map(([value, label]) =>
      text(label, x(value), Math.round(bottom + 18), "middle"),
    ),
    ...lines,
  ]);
}

const valuesOf = (series: readonly Series[], at: 0 | 1): readonly number[] =>
  series.flatMap(({ points }) => points.map((point) => point[at]));

function linearAxis(numbers: readonly number[], unit: string): Axis {
  const max = maxOf([0.1, ...numbers]);
  const magnitude = 10 ** Math.floor(Math.log10(max / 6));
  const step = magnitude * ([1, 2, 5].find((factor) => 6 * factor * magnitude >= max) ?? 10);
  const count = Math.ceil(max / step);
  const values = Array.from({ length: count + 1 }, (_, i) => Number((i * step).toPrecision(3)));
  const ticks = values.map(
    (value) => [value, `${value >= 1000 ? `${value / 1000}k` : value}${unit}`] as const,
  );
  return { position: (value) => value / (count * step), ticks };
}

function latencyAxis(series: readonly Series[]): Axis {
  const log = (ms: number) => Math.log10(Math.max(ms, 0.001));
  const values = valuesOf(series, 1);
  const logs = (values.length > 0 ? values : [1]).map(log);
  const low = Math.floor(minOf(logs));
  const decades = Math.max(1, Math.ceil(maxOf(logs)) - low);
  const powers = Array.from({ length: decades + 1 }, (_, i) => Number(`1e${low + i}`));
  const ticks = powers.map((ms) => [ms, ms >= 1000 ? `${ms / 1000} s` : `${ms} ms`] as const);
  return { position: (ms) => (log(ms) - low) / decades, ticks };
}

/** Omits the last interval, which is incomplete. */
function ratesOf({ timeline: { everyMs, counts } }: BenchResult): readonly Point[] {
  const merged = Math.max(1, Math.ceil(counts.length / timelinePointsMax));
  const seconds = (merged * everyMs) / 1000;
  return Array.from({ length: Math.floor((counts.length - 1) / merged) }, (_, i) => {
    const count = counts.slice(i * merged, (i + 1) * merged).reduce((sum, n) => sum + n, 0);
    return [(i + 0.5) * seconds, count / seconds];
  });
}

/** Keeps the end of a long name, which has the settings of its side. */
const shortened = (name: string, lengthMax: number): string =>
  [...name].length > lengthMax
    ? `${[...name].slice(0, 10).join("")}…${[...name].slice(11 - lengthMax).join("")}`
    : name;

const svg = (width: number, height: number, parts: readonly string[]): string =>
  `<svg viewBox="0 0 ${width} ${height}" role="img" xmlns="http://www.w3.org/2000/svg">\n${parts.join("\n")}\n</svg>`;
const title = (label: string, y: number): string =>
  `<text class="title" x="8" y="${y}">${escapeHtml(label)}</text>`;
const text = (label: string, x: number, y: number, anchor = "start"): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${escapeHtml(label)}</text>`;
