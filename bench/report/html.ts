// A self-contained HTML report: the environment, the summary, and charts for every row.
import type { MachineFacts } from "../measure/machine.ts";
import { sidesOf } from "../pairs.ts";
import type { BenchResult } from "../result.ts";
import { latencyChart, rateChart, summaryChart } from "./charts.ts";
import { operationsTable, runsTable, summaryTables } from "./summaryTables.ts";
import { escapeHtml, htmlTable, machineLine } from "./table.ts";

export function htmlReport(results: readonly BenchResult[], command: string): string {
  const runs = results.filter(({ buckets, step }) => buckets.length > 0 && step === undefined);
  const rows = [...new Set(runs.map(({ row }) => row))];
  return htmlPage(results[0]?.machine, command, [
    `<h2>${escapeHtml([...new Set(results.map(({ name }) => name))].join(" compared with "))}</h2>`,
    summaryChart(results),
    ...summaryTables(results).map(htmlTable),
    ...rows.map((row) =>
      rowSection(
        row,
        runs.filter((run) => run.row === row),
      ),
    ),
  ]);
}

export function htmlPage(
  machine: MachineFacts | undefined,
  command: string,
  body: readonly string[],
): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Quorlet benchmark</title>
<style>${style}</style>
<main>
<h1>Quorlet benchmark</h1>
<p>${machine ? escapeHtml(machineLine(machine)) : ""}</p>
<p><code>${escapeHtml(command)}</code></p>
${body.join("\n")}
</main>
</html>
`;
}

function rowSection(row: string, runs: readonly BenchResult[]): string {
  const sides = sidesOf(runs);
  const tables = [
    runsTable(runs),
    ...runs.map(operationsTable).filter(({ rows }) => rows.length > 0),
  ];
  return `<section><h2>${escapeHtml(row)}</h2>
<div class="pair">${latencyChart(sides)}${rateChart(sides)}</div>
<details${runs.length === 1 ? " open" : ""}><summary>Runs and operations</summary>
${tables.map(htmlTable).join("\n")}</details></section>`;
}

const style = `
:root { color-scheme: light dark; --ink: #1b1f24; --soft: #6b7280; --line: #d8dce2; --paper: #fff; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e6e8eb; --soft: #9aa3af; --line: #343a42; --paper: #14171b; }
}
body { margin: 0; background: var(--paper); color: var(--ink); font: 14px/1.5 system-ui, sans-serif; }
main { max-width: 1120px; margin: 0 auto; padding: 24px; }
h1 { font-size: 24px; } h2 { font-size: 18px; margin-top: 32px; } h3 { margin: 28px 0 0; font-size: 15px; }
p { margin: 4px 0 8px; color: var(--soft); } code { font-size: 12px; }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; font-size: 12.5px; }
th, td { padding: 4px 8px; border-bottom: 1px solid var(--line); text-align: right; vertical-align: bottom; }
th:first-child, td:first-child { text-align: left; } th { font-weight: 600; }
.table { overflow-x: auto; } summary { cursor: pointer; } code { overflow-wrap: anywhere; }
.pair { display: flex; flex-wrap: wrap; gap: 16px; } .pair svg { flex: 1 1 480px; }
svg { max-width: 100%; height: auto; } svg text { fill: var(--soft); font: 11px system-ui, sans-serif; }
svg .title { fill: var(--ink); font-weight: 600; } svg .axis { stroke: var(--line); stroke-width: 1; }
`;
