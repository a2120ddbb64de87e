// The results as CSV, with one row for each point.
import { collectPoints } from "../curve.ts";
import { failedCount } from "../failures.ts";
import { settings } from "../lists.ts";
import { comparisons } from "../pairs.ts";
import { computeSpread } from "../ratio.ts";
import { findPeerPairs, groupBy, type Side, serverOf } from "../sides.ts";
import { computeOperationMedians, listOperations } from "./operationTables.ts";

export function formatCsv(results: Side): string {
  const compared = findPeerPairs(results).flatMap((pair) => comparisons(...pair));
  // Each rate of a capacity search is a point.
  const points = groupBy(results, ({ step }) => step?.rate).flatMap(collectPoints);
  const names = [...new Set(results.flatMap(({ figures = {} }) => Object.keys(figures)))];
  const operations = listOperations(results);

  const records = points.map(({ name, row, runs, values, ...medians }) => {
    const rates = computeSpread(runs.map(({ perSec }) => perSec));
    const rowComparisons = compared.filter((one) => one.row === row && !runs[0]?.step);
    const peer = rowComparisons.find(({ first }) => first.name === name);
    // The rates of two compared points must agree with their ratio.
    const side = peer?.first ?? rowComparisons.find(({ second }) => second.name === name)?.second;
    const warnings = runs.flatMap((run) =>
      run.isPartial ? ["PARTIAL", ...run.warnings] : run.warnings,
    );

    return {
      cluster: serverOf(runs),
      variant: runs[0]?.varied?.text,
      row: row.replace("×", "x"),
      ...Object.fromEntries(settings.map((setting) => [setting, values[setting]])),
      runs: runs.length,
      perSec: side?.perSec ?? rates?.median,
      perSecMin: rates?.min,
      perSecMax: rates?.max,
      p50Ms: medians.p50,
      p99Ms: medians.p99,
      cpuUs: medians.cpuUs,
      memoryMiB: medians.memoryMiB,
      failed: runs.reduce((sum, run) => sum + failedCount(run), 0),
      ratio: peer?.perSec?.estimate,
      ratioLow: peer?.perSec?.interval?.[0],
      ratioHigh: peer?.perSec?.interval?.[1],
      warnings: [...new Set(warnings)].join("; "),
      ...Object.fromEntries(names.map((name) => [name, medians.figures[name]])),
      ...Object.fromEntries(operations.flatMap((operation) => listCells(runs, operation))),
    };
  });

  const lines = [
    Object.keys(records[0] ?? {}).map((name) =>
      /^\w+$/.test(name) && !names.includes(name) ? name : formatCell(name),
    ),
    ...records.map((one) => Object.values(one).map(formatCell)),
  ];
  const text = lines.map((cells) => `${cells.join()}\r\n`).join("");
  // Excel reads UTF-8 only after a byte order mark.
  return /\P{ASCII}/u.test(text) ? `\uFEFF${text}` : text;
}

function listCells(runs: Side, operation: string): readonly [string, number | undefined][] {
  const { perSec, p50, p99 } = computeOperationMedians(runs, operation);
  return [
    [`${operation} perSec`, perSec],
    [`${operation} p50Ms`, p50],
    [`${operation} p99Ms`, p99],
  ];
}

/**
 * Without the apostrophe, a spreadsheet would read `=1+1` as a formula, `1.10` as a number and
 * `3-5` as a date.
 */
function formatCell(value: string | number | undefined): string {
  if (typeof value === "number") return `${Number(value.toFixed(4))}`;
  if (!value) return "";

  const isText = /^\p{L}|^\d+ \p{L}{4}/u.test(value);
  return `"${isText ? "" : "'"}${value.replaceAll('"', '""')}"`;
}
