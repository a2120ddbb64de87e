// Renders a table as text, Markdown or HTML.

import { maxOf } from "../../src/base/collections/extremes.ts";
import type { MachineFacts } from "../measure/machine.ts";
import type { Ratio } from "../ratio.ts";

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  /** A newline in a cell breaks the line in a terminal and in HTML. */
  readonly rows: readonly (readonly string[])[];
  readonly note?: string;
  /** Aligns all columns left. */
  readonly isText?: boolean;
  /** The number of leading columns that are aligned left otherwise. Default: 1. */
  readonly textColumns?: number;
}

export const columnsMax = 80;

export function machineLine({
  cpu,
  cores,
  memoryGiB,
  kernel,
  node,
  load,
  commit,
  version,
  date,
}: MachineFacts): string {
  const parts = [
    `${cores} × ${cpu}`,
    `${memoryGiB} GiB`,
    `kernel ${kernel}`,
    `Node ${node}`,
    `load ${load}`,
  ];

  const origin: string[] = [];
  if (version) origin.push(`quorlet bench ${version}`);
  if (commit) origin.push(`commit ${commit}`);
  if (date) origin.push(`${date.slice(0, 16).replace("T", " ")} UTC`);
  return [parts, origin].flatMap((line) => wrap(line.join(", "))).join("\n");
}

const textColumnsOf = ({ head, isText, textColumns = 1 }: Table): number =>
  isText ? head.length : textColumns;

export function textTable(table: Table): readonly string[] {
  const { title, head, rows, note = "" } = table;
  return ["", ...wrap(title), ...columns([head, ...rows], textColumnsOf(table)), ...wrap(note)];
}

/** Aligns cells, and wraps the headings and then the widest columns until the table fits. */
export function columns(rows: readonly (readonly string[])[], textColumns = 1): readonly string[] {
  const widthOf = (cell = ""): number => maxOf(cell.split("\n").map(({ length }) => length));
  const widths = (rows[0] ?? []).map((_, at) => maxOf([1, ...rows.map((row) => widthOf(row[at]))]));
  const [head = [], ...body] = rows;
  const bodyWidths = head.map((heading, at) =>
    maxOf([...heading.split(" "), ...body.map((row) => row[at] ?? "")].map(widthOf)),
  );

  while (widths.reduce((sum, width) => sum + width + 2, 0) > columnsMax) {
    const spare = widths.map((width, at) => width - (bodyWidths[at] ?? 0));
    const at = maxOf(spare) > 0 ? spare.indexOf(maxOf(spare)) : widths.indexOf(maxOf(widths));
    widths[at] = (widths[at] ?? 0) - 1;
  }

  return rows.flatMap((row) => {
    const cells = widths.map((width, at) => ({
      width,
      lines: (row[at] ?? "").split("\n").flatMap((line) => wrap(line, width)),
    }));
    const length = maxOf(cells.map(({ lines }) => lines.length));

    return Array.from({ length }, (_, i) => {
      const padded = cells.map(({ width, lines }, at) => {
        const text = lines[i] ?? "";
        return at < textColumns ? text.padEnd(width) : text.padStart(width);
      });
      return `  ${padded.join("  ")}`.trimEnd();
    });
  });
}

/** Breaks text at spaces and commas. Removes control characters, which servers' errors can have. */
export function wrap(text: string, width = columnsMax): readonly string[] {
  const line = new RegExp(`\\S.{0,${width - 1}}(?= |$|(?<=,))|\\S{1,${width}}`, "gu");
  return text.replace(/\p{Cc}+/gu, " ").match(line) ?? [];
}

export const escapeMarkdown = (text: string): string =>
  text
    .replace(/[\\|<&*_`[]/g, "\\$&")
    .replaceAll("\n", ", ")
    .replace(/\p{Cc}+/gu, " ");

export function markdownTable(table: Table): string {
  const { title, head, rows, note } = table;
  const rule = head.map((_, at) => (at < textColumnsOf(table) ? "---" : "---:"));
  const lines = [head, rule, ...rows].map((row) => `| ${row.map(escapeMarkdown).join(" | ")} |`);
  const footer = note ? `\n${escapeMarkdown(note)}\n` : "";
  return `### ${escapeMarkdown(title)}\n\n${lines.join("\n")}\n${footer}`;
}

export const htmlTable = (table: Table): string => styledHtmlTable(table, () => "");

/** @param styleOf returns the CSS of a cell of the body. */
export function styledHtmlTable(
  { title, head, rows, isText, textColumns = 1, note = "" }: Table,
  styleOf: (row: number, column: number) => string,
): string {
  const line = (tag: string, cells: readonly string[], row?: number): string => {
    const elements = cells.map((cell, at) => {
      const style = row === undefined ? "" : styleOf(row, at);
      const classAttribute = at > 0 && at < textColumns ? ' class="text"' : "";
      const styleAttribute = style && ` style="${style}"`;
      return `<${tag}${classAttribute}${styleAttribute}>${escapeHtml(cell)}</${tag}>`;
    });
    return `<tr>${elements.join("")}</tr>`;
  };

  return `<h3>${escapeHtml(title)}</h3><div class="table${isText ? " text" : ""}"><table><thead>${line("th", head)}</thead>
<tbody>${rows.map((cells, row) => line("td", cells, row)).join("\n")}</tbody></table></div><p>${escapeHtml(note)}</p>`;
}

export const escapeHtml = (text: string): string =>
  text.replace(/[&<>"]/g, (char) => `&#${char.charCodeAt(0)};`);

/** Formats a number with about three significant digits. */
export function digits(value: number | undefined): string {
  if (value === undefined) return "-";
  if (value >= 100) return value.toFixed(0);
  return value.toFixed(value >= 10 ? 1 : 2);
}

/** The units of each quantity, from the smallest, with their sizes. */
const unitScales: readonly Readonly<Record<string, number>>[] = [
  { µs: 1, ms: 1e3, s: 1e6 },
  { bytes: 1, B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 },
];

/** Formats a time or a size in the largest unit that it reaches. Other units remain as they are. */
export function quantityText(value: number | undefined, unit: string): string {
  const scale = unitScales.find((units) => Object.hasOwn(units, unit)) ?? {};
  const amount = (value ?? 0) * (scale[unit] ?? 0);
  const fitting = Object.entries(scale).findLast(([, size]) => size <= amount);
  if (fitting === undefined) return `${digits(value)} ${unit}`.trim();

  const [name, size] = fitting;
  return `${digits(amount / size)} ${name}`;
}

export function ratioText(ratio: Pick<Ratio, "estimate" | "interval"> | undefined): string {
  if (ratio === undefined) return "unknown";

  const { estimate, interval } = ratio;
  const range = interval ? ` (${interval.map(digits).join("-")})` : "";
  return `${digits(estimate)}×${range}`;
}

export const percentText = (share: number | undefined): string =>
  share === undefined ? "-" : `${(100 * share).toFixed(0)}%`;

export const integerText = (value: number | undefined): string => value?.toFixed(0) ?? "-";
