// Evaluates the results of the rows, and formats them as a table of 80 columns.
import { wrap } from "../../../src/cli/flags/helpLayout.ts";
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

export interface ExpectedCells {
  readonly row: string;
  readonly cells: readonly Column[];
  readonly cause: string;
}

const marks = { passed: "ok", failed: "FAIL", known: "KF", notRun: "-" } as const;
type Verdict = keyof typeof marks;

export interface Report {
  readonly lines: readonly string[];
  /** False if a cell has failed that is not a known failure, or if no row has run. */
  readonly isAcceptable: boolean;
}

/** @param known the known failures of this budget. */
export function reportOf(
  title: string,
  results: readonly RowResult[],
  known: readonly ExpectedCells[],
): Report {
  const counts = { passed: 0, failed: 0, known: 0, notRun: 0 };
  const rows: string[] = [];
  const notes: string[] = [];
  const note = (text: string, indent = 0): void => {
    notes.push(
      " ".repeat(indent) + wrap(text.replace(/\s+/g, " ").replace(/\S{70}/g, "$& "), indent + 2),
    );
  };
  for (const { name, passed, failures, notRun } of results) {
    const entries = known.filter(({ row }) => row === name);
    const verdicts = columns.map((column): Verdict => {
      if (!failures.has(column)) return passed.has(column) ? "passed" : "notRun";
      return entries.some(({ cells }) => cells.includes(column)) ? "known" : "failed";
    });
    const worst = (["failed", "known", "notRun"] as const).find((one) => verdicts.includes(one));
    counts[worst ?? "passed"]++;
    rows.push(
      tableLine(
        name,
        verdicts.map((verdict) => marks[verdict]),
      ),
    );
    if (worst === undefined && entries.length === 0) continue;
    notes.push("", name);
    if (notRun !== undefined) note(`Not run: ${notRun}`, 2);
    for (const [at, column] of columns.entries()) {
      const reason = failures.get(column)?.slice(0, reasonLengthMax);
      if (reason !== undefined) note(`${marks[verdicts[at] ?? "failed"]} ${column}: ${reason}`, 2);
    }
    for (const { cells, cause } of entries) {
      if (cells.some((cell) => failures.has(cell))) note(`Known cause: ${cause}`, 2);
      else if (cells.every((cell) => passed.has(cell)))
        note(`This known failure did not occur: ${cause}`, 2);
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
    `${marks.known}: known failure. ${marks.notRun}: not run, or ended by the failure of another cell.`,
    ...notes,
    "",
    `Rows: ${counts.passed} passed, ${counts.failed} failed, ${counts.known} with known failures, ${counts.notRun} not run.`,
  ];
  return { lines, isAcceptable: counts.failed === 0 && counts.notRun < results.length };
}

const tableLine = (name: string, cells: readonly string[]): string =>
  (name.padEnd(nameWidth) + cells.map((cell) => cell.padEnd(cellWidth)).join("")).trimEnd();
