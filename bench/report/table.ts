// Renders a table as text, Markdown or HTML.

import { maxOf } from "../../src/base/extremes.ts";
import type { MachineFacts } from "../measure/machine.ts";

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  readonly note?: string;
  /** Aligns all columns left. */
  readonly isText?: boolean;
}

const columnsMax = 100;

export function machineLine({
  cpu,
  cores,
  memoryGiB,
  kernel,
  node,
  load,
  commit,
}: MachineFacts): string {
  const parts = [
    `${cores} × ${cpu}`,
    `${memoryGiB} GiB`,
    `kernel ${kernel}`,
    `Node ${node}`,
    `load ${load}`,
  ];
  return wrap([...parts, ...(commit ? [`commit ${commit}`] : [])].join(", ")).join("\n");
}

export function textTable({ title, head, rows, isText, note = "" }: Table): readonly string[] {
  return ["", ...wrap(title), ...columns([head, ...rows], isText), ...wrap(note)];
}

/** Aligns cells, and wraps the widest columns until the table fits. */
export function columns(rows: readonly (readonly string[])[], isText = false): readonly string[] {
  const widths = (rows[0] ?? []).map((_, at) =>
    maxOf([1, ...rows.map((row) => row[at]?.length ?? 0)]),
  );
  while (widths.reduce((sum, width) => sum + width + 2, 0) > columnsMax) {
    const widest = maxOf(widths);
    widths[widths.indexOf(widest)] = widest - 1;
  }
  return rows.flatMap((row) => {
    const cells = widths.map((width, at) => ({ width, lines: wrap(row[at] ?? "", width) }));
    const length = maxOf(cells.map(({ lines }) => lines.length));
    return Array.from({ length }, (_, i) =>
      cells
        .map(
          ({ width, lines }, at) =>
            `  ${(lines[i] ?? "")[at === 0 || isText ? "padEnd" : "padStart"](width)}`,
        )
        .join("")
        .trimEnd(),
    );
  });
}

/** Breaks text at spaces, and removes control characters, which a server's error may contain. */
export function wrap(text: string, width = columnsMax): readonly string[] {
  const line = new RegExp(`\\S.{0,${width - 1}}(?= |$)|\\S{1,${width}}`, "gu");
  return text.replace(/\p{Cc}+/gu, " ").match(line) ?? [];
}

export function markdownTable({ title, head, rows, note }: Table): string {
  const plain = (text: string) => text.replace(/[\\|<&*_`[]/g, "\\$&").replace(/\p{Cc}+/gu, " ");
  const rule = head.map((_, at) => (at === 0 ? "---" : "---:"));
  const lines = [head, rule, ...rows].map((row) => `| ${row.map(plain).join(" | ")} |`);
  return `### ${plain(title)}\n\n${lines.join("\n")}\n${note ? `\n${plain(note)}\n` : ""}`;
}

export function htmlTable({ title, head, rows, note = "" }: Table): string {
  const line = (tag: string, row: readonly string[]) =>
    `<tr>${row.map((cell) => `<${tag}>${escapeHtml(cell)}</${tag}>`).join("")}</tr>`;
  return `<h3>${escapeHtml(title)}</h3><div class="table"><table><thead>${line("th", head)}</thead>
<tbody>${rows.map((row) => line("td", row)).join("\n")}</tbody></table></div><p>${escapeHtml(note)}</p>`;
}

export const escapeHtml = (text: string): string =>
  text.replace(/[&<>"]/g, (char) => `&#${char.charCodeAt(0)};`);

/** About three significant digits. */
export function digits(value: number | undefined): string {
  return value === undefined ? "-" : value.toFixed(value >= 100 ? 0 : value >= 10 ? 1 : 2);
}

export const integerText = (value: number | undefined): string => value?.toFixed(0) ?? "-";
