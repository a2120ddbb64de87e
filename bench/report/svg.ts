// Draws line and bar charts. Each is as narrow as a phone's screen, and wider screens show several in a row.
import { maxOf, minOf } from "../../src/base/collections/extremes.ts";
import { digits, escapeHtml, wrap } from "./table.ts";

export interface Chart {
  readonly height: number;
  /** SVG elements. */
  readonly body: string;
}

/** `low` and `high` are the ends of a vertical bar. */
export type Mark = readonly [x: number, y: number, low?: number, high?: number];

export interface Axis {
  /** Maps a value to the range 0 to 1. */
  readonly position: (value: number) => number;
  readonly ticks: readonly (readonly [value: number, label: string])[];
}

export interface Series {
  /** The index of its name, which selects the colour; undefined for a reference line. */
  readonly side?: number;
  readonly points: readonly Mark[];
  readonly isDashed?: boolean;
}

interface LineChart {
  readonly title: string;
  readonly names: readonly string[];
  readonly series: readonly Series[];
  readonly x: Axis;
  /** Default: a logarithmic axis of milliseconds. */
  readonly y?: Axis;
  readonly hasMarkers?: boolean;
  /** Shaded ranges of x. */
  readonly bands?: readonly Mark[];
}

interface Bar {
  readonly label: string;
  readonly value: number;
  readonly range: readonly [number, number] | undefined;
  /** An index of the colours; undefined for grey. */
  readonly colour: number | undefined;
}

export const chartWidth = 360;
const lineHeight = 16;
/** That fit into the width. */
const charactersMax = 48;

/** Each is legible on a light and on a dark background. */
const [failureColour, neutralColour] = ["#ef4444", "#8b949e"];
const colours = "#3b82f6 #d97706 #059669 #9333ea #db2777 #0891b2 #65a30d #92400e".split(" ");
const colourOf = (at: number): string | undefined => colours[at % colours.length];

export function lineChart(chart: LineChart): Chart {
  const [heading, yAxis] = [titleLines(chart.title), chart.y ?? latencyAxis(chart.series)];
  const columns = chart.names.some(({ length }) => length > charactersMax / 2 - 2) ? 1 : 2;
  const top = lineHeight * (heading.length + Math.ceil(chart.names.length / columns) + 1.25);
  const [left, right, bottom] = [54, chartWidth - 24, top + 180];
  const x = (value: number) => Math.round(left + chart.x.position(value) * (right - left));
  const y = (value: number) => Math.round(bottom - yAxis.position(value) * (bottom - top));
  const lines = chart.series.flatMap(({ side, points, isDashed }) => {
    const colour = side === undefined ? "var(--ink)" : colourOf(side);
    const marked = (chart.hasMarkers && side !== undefined) || points.length === 1 ? points : [];
    return [
      `<polyline points="${points.map(([a, b]) => `${x(a)},${y(b)}`).join(" ")}" fill="none" stroke="${colour}" stroke-width="1.5" stroke-dasharray="${isDashed ? "4 3" : "none"}"/>`,
      ...marked.map(
        ([a, b, low = b, high = b]) =>
          `<circle cx="${x(a)}" cy="${y(b)}" r="3" fill="${colour}"/><path d="M${x(a) - 3} ${y(low)}h6m-3 0V${y(high)}m-3 0h6" fill="none" stroke="${colour}"/>`,
      ),
    ];
  });
  const parts = [
    ...heading,
    ...chart.names.map((name, i) => {
      const cx = 13 + ((i % columns) * chartWidth) / 2;
      const cy = lineHeight * (heading.length + Math.floor(i / columns) + 1);
      return `<circle cx="${cx}" cy="${cy - 2}" r="5" fill="${colourOf(i)}"/>${text(shortened(name), cx + 10, cy + 2)}`;
    }),
    ...(chart.bands ?? []).map(
      ([from, to]) =>
        `<rect x="${x(from)}" y="${top}" width="${Math.max(1, x(to) - x(from))}" height="${bottom - top}" fill="${failureColour}" opacity="0.25"/>`,
    ),
    ...yAxis.ticks.map(
      ([value, label]) =>
        `<path class="axis" d="M${left} ${y(value)}H${right}"/>${text(label, left - 6, y(value) + 4, "end")}`,
    ),
    ...chart.x.ticks.map(([value, label]) => text(label, x(value), bottom + 18, "middle")),
    ...lines,
  ];
  return { height: bottom + 28, body: parts.join("\n") };
}

/** With ratios, a dashed line crosses the bars at 1. */
export function barChart(title: string, bars: readonly Bar[], areRatios = false): Chart {
  const reference = Number(areRatios);
  const heading = titleLines(title);
  // A wide interval is cut off, so that the bars remain legible.
  const highest = maxOf([Number.MIN_VALUE, reference, ...bars.map(({ value }) => value)]);
  const x = (value: number): number => Math.round(8 + 200 * Math.min(1.2, value / highest));
  const yOf = (at: number): number => lineHeight * heading.length + 38 * at + 20;
  const parts = bars.map(({ label, value, range: [low, high] = [value, value], colour }, at) => {
    const y = yOf(at) + 12;
    return `${text(shortened(label), 8, yOf(at))}
<rect x="8" y="${y - 7}" width="${Math.max(1, x(value) - 8)}" height="14" rx="2" fill="${colour === undefined ? neutralColour : colourOf(colour)}"/>
<path d="M${x(low)} ${y}H${x(high)}" stroke="var(--ink)"/>${reference ? `<path d="M${x(reference)} ${y - 9}v18" stroke="var(--ink)" stroke-dasharray="3 2"/>` : ""}
${text(digits(value || undefined) + (areRatios ? "×" : ""), x(Math.max(reference, high)) + 6, y + 4)}`;
  });
  return { height: yOf(bars.length), body: [...heading, ...parts].join("\n") };
}

export const valuesOf = (series: readonly Series[], axis: "x" | "y"): readonly number[] =>
  series.flatMap(({ points }) =>
    points.flatMap(([x, y, low = y, high = y]) => (axis === "x" ? x : [y, low, high])),
  );

export const shortNumber = (value: number): string =>
  value >= 1e6 && value % 1e4 === 0
    ? `${value / 1e6}M`
    : value >= 1000 && value % 100 === 0
      ? `${value / 1000}k`
      : `${value}`;

export function linearAxis(numbers: readonly number[], unit = ""): Axis {
  const max = maxOf([0.1, ...numbers]);
  const magnitude = 10 ** Math.floor(Math.log10(max / 6));
  const step = magnitude * ([1, 2, 5].find((factor) => 6 * factor * magnitude >= max) ?? 10);
  const count = Math.ceil(max / step);
  const values = Array.from({ length: count + 1 }, (_, i) => Number((i * step).toPrecision(3)));
  const ticks = values.map((value) => [value, shortNumber(value) + unit] as const);
  return { position: (value) => value / (count * step), ticks };
}

function latencyAxis(series: readonly Series[]): Axis {
  const log = (ms: number) => Math.log10(Math.max(ms, 0.001));
  const values = valuesOf(series, "y");
  const logs = (values.length > 0 ? values : [1]).map(log);
  const low = Math.floor(minOf(logs));
  const decades = Math.max(1, Math.ceil(maxOf(logs)) - low);
  const powers = Array.from({ length: decades + 1 }, (_, i) => Number(`1e${low + i}`));
  const ticks = powers.map((ms) => [ms, ms >= 1000 ? `${ms / 1000} s` : `${ms} ms`] as const);
  return { position: (ms) => (log(ms) - low) / decades, ticks };
}

/** Keeps the end of a long name, which has the settings of its side. */
const shortened = (name: string): string =>
  [...name].length > charactersMax
    ? `${[...name].slice(0, 10).join("")}…${[...name].slice(11 - charactersMax).join("")}`
    : name;

const titleLines = (title: string): readonly string[] =>
  wrap(title, charactersMax).map(
    (line, at) =>
      `<text class="title" x="8" y="${lineHeight * (at + 1)}">${escapeHtml(line)}</text>`,
  );
const text = (label: string, x: number, y: number, anchor = "start"): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${escapeHtml(label)}</text>`;
