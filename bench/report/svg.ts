// Draws line and bar charts. Each is as narrow as a phone's screen, and wider screens show several
// in a row.
import { maxOf, minOf } from "../../src/base/collections/extremes.ts";
import { groupBy } from "../sides.ts";
import { escapeHtml, wrap } from "./table.ts";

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
  /** The index of its entry in the legend; undefined for a reference line. */
  readonly side?: number;
  readonly points: readonly Mark[];
  /** Each of these is drawn as a cross, and the line omits it. */
  readonly failures?: readonly Mark[];
  readonly isFaint?: boolean;
}

export interface LegendEntry {
  readonly name: string;
  /** The server selects the colour. */
  readonly server: string;
  /** The other settings, which select the line style. */
  readonly detail: string;
}

interface LineChart {
  readonly title: string;
  readonly legend: readonly LegendEntry[];
  readonly series: readonly Series[];
  readonly x: Axis;
  /** The default is a logarithmic axis of milliseconds. */
  readonly y?: Axis;
  readonly hasMarkers?: boolean;
  /** Shaded ranges of x. */
  readonly bands?: readonly Mark[];
}

interface Bar {
  readonly label: string;
  readonly value: number;
  readonly text: string;
  readonly range: readonly [number, number] | undefined;
  /** An index of the colours; undefined for grey. */
  readonly colour: number | undefined;
}

export const chartWidth = 360;
const lineHeight = 16;
/** The number of characters that fit into the width of a chart. */
const charactersMax = 48;

/** Each colour is legible on a light and on a dark background. */
const failureColour = "#ef4444";
const neutralColour = "#8b949e";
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
const colourOf = (at: number): string | undefined => colours[at % colours.length];

const dashPatterns = ["none", "6 3", "1.5 2.5", "8 2.5 1.5 2.5", "3 6", "13 3"];

interface Stroke {
  readonly colour: string | undefined;
  readonly dashes: string | undefined;
}

const referenceStroke: Stroke = { colour: "var(--ink)", dashes: "none" };

/** Maps values to pixels. */
interface Scale {
  x(value: number): number;
  y(value: number): number;
}

export function lineChart(chart: LineChart): Chart {
  const { legend, series, bands = [], hasMarkers = false } = chart;
  const heading = titleLines(chart.title);
  const columns = legend.some(({ name }) => name.length > charactersMax / 2 - 3) ? 1 : 2;

  const left = 54;
  const right = chartWidth - 24;
  const top = lineHeight * (heading.length + Math.ceil(legend.length / columns) + 1.25);
  const bottom = top + 180;
  const yAxis = chart.y ?? latencyAxis(series);
  const x = (value: number) => Math.round(left + chart.x.position(value) * (right - left));
  const y = (value: number) => Math.round(bottom - yAxis.position(value) * (bottom - top));

  const parts = [...heading];
  const strokes = chooseStrokes(legend);
  for (const [at, { name }] of legend.entries()) {
    const start = 8 + ((at % columns) * chartWidth) / 2;
    const middle = lineHeight * (heading.length + Math.floor(at / columns) + 1) - 2;
    parts.push(`<path d="M${start} ${middle}h24" ${strokeAttributes(strokes[at])}/>`);
    parts.push(text(shortened(name), start + 29, middle + 4));
  }

  for (const [from, to] of bands) {
    const size = `width="${Math.max(1, x(to) - x(from))}" height="${bottom - top}"`;
    parts.push(`<rect x="${x(from)}" y="${top}" ${size} fill="${failureColour}" opacity="0.25"/>`);
  }
  for (const [value, label] of yAxis.ticks) {
    parts.push(`<path class="axis" d="M${left} ${y(value)}H${right}"/>`);
    parts.push(text(label, left - 6, y(value) + 4, "end"));
  }
  for (const [value, label] of chart.x.ticks) {
    parts.push(text(label, x(value), bottom + 18, "middle"));
  }

  for (const one of series) {
    const stroke = one.side === undefined ? undefined : strokes[one.side];
    parts.push(drawSeries(one, { x, y }, hasMarkers && stroke !== undefined, stroke));
  }
  parts.push(drawFailures(series, strokes, { x, y }));
  return { height: bottom + 28, body: parts.join("\n") };
}

/** A server gets further colours only when the line styles are used up. */
function chooseStrokes(legend: readonly LegendEntry[]): readonly Stroke[] {
  const servers = [...new Set(legend.map(({ server }) => server))];
  const details = [...new Set(legend.map(({ detail }) => detail))];
  return legend.map(({ server, detail }) => {
    const style = details.indexOf(detail);
    const cycle = Math.floor(style / dashPatterns.length);
    return {
      colour: colourOf(servers.indexOf(server) + cycle * servers.length),
      dashes: dashPatterns[style % dashPatterns.length],
    };
  });
}

function strokeAttributes({ colour, dashes } = referenceStroke): string {
  return `fill="none" stroke="${colour}" stroke-width="1.75" stroke-dasharray="${dashes}"`;
}

/** Crosses at the same place are set side by side, so that none hides another. */
function drawFailures(
  series: readonly Series[],
  strokes: readonly Stroke[],
  { x, y }: Scale,
): string {
  const crosses = series.flatMap(({ side = 0, failures = [] }) =>
    failures.map(([a, b]) => ({ left: x(a) - 4, top: y(b) - 4, colour: strokes[side]?.colour })),
  );
  const paths = groupBy(crosses, ({ left, top }) => `${left} ${top}`).flatMap((group) =>
    group.map(({ left, top, colour }, at) => {
      const shift = 12 * (at - (group.length - 1) / 2);
      const path = `M${left + shift} ${top}l8 8m0 -8l-8 8`;
      return `<path class="failed" d="${path}" stroke="${colour}" stroke-width="2.5"/>`;
    }),
  );
  return paths.join("");
}

function drawSeries(
  series: Series,
  { x, y }: Scale,
  hasMarkers: boolean,
  stroke = referenceStroke,
): string {
  const { points, isFaint } = series;
  const { colour } = stroke;
  const corners = points.map(([a, b]) => `${x(a)},${y(b)}`).join(" ");
  const parts = [`<polyline points="${corners}" ${strokeAttributes(stroke)}/>`];

  if (hasMarkers || points.length === 1) {
    for (const [a, b, low = b, high = b] of points) {
      const range = `M${x(a) - 3} ${y(low)}h6m-3 0V${y(high)}m-3 0h6`;
      parts.push(`<circle cx="${x(a)}" cy="${y(b)}" r="3" fill="${colour}"/>`);
      parts.push(`<path d="${range}" fill="none" stroke="${colour}"/>`);
    }
  }
  return isFaint ? `<g opacity="0.45">${parts.join("")}</g>` : parts.join("");
}

/** @param reference a value at which a dashed line crosses the bars. */
export function barChart(title: string, bars: readonly Bar[], reference = 0): Chart {
  const heading = titleLines(title);
  // A wide interval is cut off, so that the bars remain legible.
  const highest = maxOf([Number.MIN_VALUE, reference, ...bars.map(({ value }) => value)]);
  const x = (value: number): number => Math.round(8 + 200 * Math.min(1.2, value / highest));
  const yOf = (at: number): number => lineHeight * heading.length + 38 * at + 20;

  const parts = [...heading];
  for (const [at, bar] of bars.entries()) {
    const [low, high] = bar.range ?? [bar.value, bar.value];
    const y = yOf(at) + 12;
    const width = Math.max(1, x(bar.value) - 8);
    const fill = bar.colour === undefined ? neutralColour : colourOf(bar.colour);

    parts.push(text(shortened(bar.label), 8, yOf(at)));
    parts.push(`<rect x="8" y="${y - 7}" width="${width}" height="14" rx="2" fill="${fill}"/>`);
    parts.push(`<path d="M${x(low)} ${y}H${x(high)}" stroke="var(--ink)"/>`);
    if (reference > 0) {
      parts.push(
        `<path d="M${x(reference)} ${y - 9}v18" stroke="var(--ink)" stroke-dasharray="3 2"/>`,
      );
    }
    parts.push(text(bar.text, x(Math.max(reference, high)) + 6, y + 4));
  }
  return { height: yOf(bars.length), body: parts.join("\n") };
}

export const collectValues = (series: readonly Series[], axis: "x" | "y"): readonly number[] =>
  series.flatMap(({ points, failures = [] }) =>
    [...points, ...failures].flatMap(([x, y, low = y, high = y]) =>
      axis === "x" ? x : [y, low, high],
    ),
  );

export function shortNumber(value: number): string {
  if (value >= 1e6 && value % 1e4 === 0) return `${value / 1e6}M`;
  if (value >= 1000 && value % 100 === 0) return `${value / 1000}k`;
  return `${value}`;
}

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
  const values = collectValues(series, "y");
  const logs = (values.length > 0 ? values : [1]).map(log);
  const low = Math.floor(minOf(logs));
  const decades = Math.max(1, Math.ceil(maxOf(logs)) - low);

  const powers = Array.from({ length: decades + 1 }, (_, i) => Number(`1e${low + i}`));
  const ticks = powers.map((ms) => [ms, ms >= 1000 ? `${ms / 1000} s` : `${ms} ms`] as const);
  return { position: (ms) => (log(ms) - low) / decades, ticks };
}

/** Keeps the end of a long name, which has the settings of its side. */
function shortened(name: string): string {
  const characters = [...name];
  if (characters.length <= charactersMax) return name;

  const start = characters.slice(0, 10).join("");
  const end = characters.slice(11 - charactersMax).join("");
  return `${start}…${end}`;
}

const titleLines = (title: string): readonly string[] =>
  wrap(title, charactersMax).map(
    (line, at) =>
      `<text class="title" x="8" y="${lineHeight * (at + 1)}">${escapeHtml(line)}</text>`,
  );

const text = (label: string, x: number, y: number, anchor = "start"): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${escapeHtml(label)}</text>`;
