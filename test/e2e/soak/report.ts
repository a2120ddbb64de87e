// Evaluates the results of the rows, and formats them as a table of 80 columns.
import { wrap } from "../../../src/commandLine/flags/helpLayout.ts";
import { type ClientName, clientNames } from "./ordinaryClients.ts";

/** `members`: all stay alive and within their memory. `own`: the disturbance's own clients. */
export type Column = ClientName | "members" | "own";
const columns: readonly Column[] = [...clientNames, "members", "own"];
const nameWidth = 25;
const cellWidth = 5;
const reasonLengthMax = 300;

export interface RowResult {
  readonly name: string;
  /** The cells that were checked to the end. A failure takes precedence. */
  readonly passed: ReadonlySet<Column>;
  readonly failures: ReadonlyMap<Column, string>;
  /** Why this machine cannot run the row. */
  readonly notRun?: string | undefined;
}

const marks = { passed: "ok", failed: "FAIL", notRun: "-" } as const;
type Verdict = keyof typeof marks;

export interface Report {
  readonly lines: readonly string[];
  /** False if a cell has failed, or if no row has run. */
  readonly isAcceptable: boolean;
}

export function reportOf(title: string, results: readonly RowResult[]): Report {
  const counts = { passed: 0, failed: 0, notRun: 0 };
  const rows: string[] = [];
  const notes: string[] = [];
  const note = (text: string, indent = 0): void => {
    notes.push(
      " ".repeat(indent) + wrap(text.replace(/\s+/g, " ").replace(/\S{70}/g, "$& "), indent + 2),
    );
  };
  for (const { name, passed, failures, notRun } of results) {
    const verdicts = columns.map((column): Verdict => {
      if (!failures.has(column)) return passed.has(column) ? "passed" : "notRun";
      return "failed";
    });
    const worst = (["failed", "notRun"] as const).find((one) => verdicts.includes(one));
    counts[worst ?? "passed"]++;
    rows.push(
      tableLine(
        name,
        verdicts.map((verdict) => marks[verdict]),
      ),
    );
    if (worst === undefined) continue;
    notes.push("", name);
    if (notRun !== undefined) note(`Not run: ${notRun}`, 2);
    for (const column of columns) {
      const reason = failures.get(column)?.slice(0, reasonLengthMax);
      if (reason !== undefined) note(`${marks.failed} ${column}: ${reason}`, 2);
    }
  }
  // The names are wider than the cells, so they alternate between two lines.
  const head = (parity: number): string =>
    columns
      .filter((_, at) => at % 2 === parity)
      .map((column) => column.padEnd(2 * cellWidth))
      .join("")
      .trimEnd();
  const lines = [
    wrap(title),
    "",
    " ".repeat(nameWidth) + head(0),
    "ROW".padEnd(nameWidth + cellWidth) + head(1),
    ...rows,
    "",
    `${marks.notRun}: not run, or ended by the failure of another cell.`,
    ...notes,
    "",
    `Rows: ${counts.passed} passed, ${counts.failed} failed, ${counts.notRun} not run.`,
  ];
  return { lines, isAcceptable: counts.failed === 0 && counts.notRun < results.length };
}

const tableLine = (name: string, cells: readonly string[]): string =>
  (name.padEnd(nameWidth) + cells.map((cell) => cell.padEnd(cellWidth)).join("")).trimEnd();
