// The format "table", drawn in ASCII as by the official etcdctl 3.5, or with boxes as by Debian's.

import { Failure } from "../../admin/failure.ts";
import { maxOf } from "../../base/collections/extremes.ts";
import type { Report } from "./report.ts";

/** Every row is as wide as the widest, so a single long value can make a table very large. */
const tableCharactersMax = 1 << 28;

/** Width in a terminal if every character takes one column. */
const widthOf = (text: string): number => Array.from(text).length;

export function printTable({ table }: Report, isAscii: boolean): string | undefined {
  if (table === undefined) return undefined;

  const { head, rows } = table();
  const titles = head.map((title) => title.toUpperCase());
  const widths = titles.map((title, i) =>
    maxOf([widthOf(title), ...rows.map((row) => widthOf(row[i] ?? ""))]),
  );
  if (widths.reduce((sum, width) => sum + width + 3, 2) * rows.length > tableCharactersMax) {
    throw new Failure("the table is too large; use -w simple or -w json");
  }

  const rule = (left: string, cross: string, right: string): string =>
    isAscii
      ? `+${widths.map((width) => "-".repeat(width + 2)).join("+")}+`
      : left + widths.map((width) => "─".repeat(width + 2)).join(cross) + right;
  const bar = isAscii ? "|" : "│";
  const formatRow = (cells: readonly string[]): string =>
    bar + cells.map((cell) => ` ${cell} `).join(bar) + bar;

  const lines = [rule("┌", "┬", "┐")];
  lines.push(formatRow(titles.map((title, i) => centred(title, widths[i] ?? 0))));
  if (isAscii || rows.length > 0) lines.push(rule("├", "┼", "┤"));
  for (const row of rows) {
    lines.push(formatRow(widths.map((width, i) => rightAligned(row[i] ?? "", width))));
  }
  lines.push(rule("└", "┴", "┘"));
  return `${lines.join("\n")}\n`;
}

const rightAligned = (text: string, width: number): string =>
  " ".repeat(width - widthOf(text)) + text;

function centred(text: string, width: number): string {
  const spare = width - widthOf(text);
  const before = Math.floor(spare / 2);
  return " ".repeat(before) + text + " ".repeat(spare - before);
}
