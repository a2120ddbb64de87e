// A self-contained HTML report: the answer and its charts, and then the details.

import { buildCurve } from "../curve.ts";
import type { MachineFacts } from "../measure/machine.ts";
import type { BenchOptions } from "../options.ts";
import { type BenchResult, countsEvents, formatRowTitle } from "../result.ts";
import { groupByRow, groupBySide, serverOf, unique } from "../sides.ts";
import { counted } from "../targets/setup.ts";
import { inconclusivePasses, type Limits, violations } from "../thresholds.ts";
import { buildAnswer } from "./answer.ts";
import { detailCharts, summaryCharts } from "./charts.ts";
import { explanationSections } from "./explanationHtml.ts";
import { operationsTable } from "./operationTables.ts";
import {
  failureTables,
  figureTables,
  runsTable,
  setupTables,
  warningTables,
} from "./summaryTables.ts";
import { type Chart, chartWidth } from "./svg.ts";
import { escapeHtml, htmlTable, machineLine, type Table } from "./table.ts";

interface Page {
  readonly title: string;
  readonly machine: MachineFacts | undefined;
  readonly commands: readonly string[];
  readonly conclusions: readonly string[];
  readonly failures: readonly Table[];
  /** HTML that follows the verdict. */
  readonly lead?: readonly string[];
  readonly body: readonly string[];
}

export function htmlReport(results: readonly BenchResult[], limits: Limits = {}): string {
  const runs = results.filter(({ buckets, step }) => buckets.length > 0 && step === undefined);
  const rows = unique(results.map(({ row }) => row));
  const sides = unique(results.map(({ name }) => name));
  const servers = unique(groupBySide(results).flatMap((side) => serverOf(side) ?? []));
  const isLayers = results.every(({ section }) => section === "layers");
  const names = isLayers ? "Layers" : servers.join(servers.length > 2 ? "; " : " compared with ");
  const { targetLines, tables, sentences } = buildAnswer(results, limits);
  const load = buildCurve(results)?.load ?? (rows.length === 1 ? rows[0] : undefined);

  return htmlPage({
    title: load ? `${names}: ${load}` : names,
    machine: results[0]?.machine,
    commands: unique(results.flatMap(({ command }) => command ?? [])),
    conclusions: [...targetLines, ...sentences],
    failures: failureTables(results),
    lead: [
      thresholdsHtml(results, limits),
      chartsHtml(summaryCharts(results)),
      ...tables.map(htmlTable),
    ],
    body: [
      ...warningTables(results).map((table) => `<div class="warning">${htmlTable(table)}</div>`),
      ...setupTables(results).map(htmlTable),
      ...figureTables(results).map(htmlTable),
      ...explanationSections(results),
      ...groupByRow(runs).map((rowRuns) => rowSection(rowRuns, sides)),
    ],
  });
}

export function chartsHtml(charts: readonly Chart[]): string {
  const pictures = charts.map(
    ({ height, body }) => `<svg viewBox="0 0 ${chartWidth} ${height}" role="img">\n${body}\n</svg>`,
  );
  return `<div class="charts${charts.length === 4 ? " four" : ""}">${pictures.join("")}</div>`;
}

/** Whether the results meet their thresholds. The target of a capacity search is not one. */
function thresholdsHtml(results: readonly BenchResult[], limits: Limits): string {
  const { p99, minRate, lossMax, workload } = limits;
  const given: string[] = [];
  if (p99 && !results[0]?.step) given.push(`p99 ≤ ${p99} ms`);
  if (minRate) given.push(`at least ${minRate}/s`);
  if (lossMax !== undefined) given.push(`a loss of at most ${lossMax}%`);
  for (const { name, p99Ms } of workload?.operations ?? []) {
    if (p99Ms) given.push(`${name} p99 ≤ ${p99Ms} ms`);
  }
  if (given.length === 0 || results.some(({ isPartial }) => isPartial)) return "";

  const missed = violations(results, limits);
  const value = missed.length > 0 ? "missed" : "met";
  const lines = missed.length > 0 ? missed : [...given, ...inconclusivePasses(results, limits)];
  const detail = escapeHtml([...new Set(lines)].join("\n"));
  return `<dl><dt>Thresholds</dt><dd><b>${value}</b>${detail}</dd></dl>`;
}

export function htmlPage(page: Page): string {
  const { title, machine, commands, conclusions, failures, lead = [], body } = page;
  const verdicts = conclusions.map((text) => `<p class="verdict">${escapeHtml(text)}</p>`);
  const alerts = failures.map(
    (table) => `<div class="failure" role="alert">${htmlTable(table)}</div>`,
  );
  const commandLines = commands.map((command) => `<p><code>${escapeHtml(command)}</code></p>`);

  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Benchmark of ${escapeHtml(title)}</title>
<style>${style}</style>
<main>
<h1>${escapeHtml(title)}</h1>
${verdicts.join("")}
${alerts.join("")}
${lead.join("\n")}
<p class="lines">${machine ? escapeHtml(machineLine(machine)) : ""}</p>
${commandLines.join("\n")}
${body.join("\n")}
</main>
</html>
`;
}

/** @param names lists all sides of the report. Their order selects the colours. */
function rowSection(runs: readonly BenchResult[], names: readonly string[]): string {
  const sides = groupBySide(runs.toSorted((a, b) => names.indexOf(a.name) - names.indexOf(b.name)));

  // The summary has the medians of a comparison, and every run otherwise.
  const hasMedians = sides.length > 1 && runs.length > 2;
  const candidates = runs.map((run) => operationsTable([run]));
  if (hasMedians) candidates.unshift(runsTable(runs));
  const tables = candidates.filter(({ rows }) => rows.length > 0).map(htmlTable);

  const details = `<details${runs.length === 1 ? " open" : ""}><summary>Details of each run</summary>
${tables.join("\n")}</details>`;
  const title = formatRowTitle(runs[0]?.row ?? "", runs);
  return `<section><h2>${escapeHtml(title)}</h2><p>${escapeHtml(loadText(runs))}</p>
${chartsHtml(detailCharts(sides))}
${tables.length > 0 ? details : ""}</section>`;
}

function loadText([run]: readonly BenchResult[]): string {
  if (run === undefined || run.conns === 0) return "";

  const { rate, givenRange, workload, keySize, valSize, keySpace }: Partial<BenchOptions> =
    run.options;
  const usesKeySpace = /put|range|mixed|stm/.test(run.verb) && !givenRange && !run.figures;
  const keys = `${keySpace} keys of ${keySize} bytes, values of ${valSize} bytes`;

  const parts = [
    `${counted(run.clients, "client")} on ${counted(Math.min(run.conns, run.clients), "connection")}`,
    rate ? `${rate} ${countsEvents([run]) ? "writes" : "operations"} per second` : "no rate limit",
  ];
  if (countsEvents([run])) parts.push("the results count the events of all watchers");
  if (workload?.description) parts.push(workload.description);
  if (usesKeySpace && keySpace) parts.push(keys);
  return parts.join("; ");
}

const style = `
:root { color-scheme: light dark; --ink: #1b1f24; --soft: #59636e; --line: #d8dce2; --paper: #fff; --card: #f4f6f8; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e6e8eb; --soft: #9aa3af; --line: #343a42; --paper: #14171b; --card: #1e2329; }
}
body { margin: 0; background: var(--paper); color: var(--ink); font: 14px/1.5 system-ui, sans-serif; }
main { max-width: 1120px; margin: 0 auto; padding: 24px min(24px, 3vw); }
h1 { font-size: 24px; margin-top: 0; overflow-wrap: anywhere; }
h2 { font-size: 18px; margin: 36px 0 0; } h3 { margin: 28px 0 0; font-size: 15px; }
p { margin: 4px 0 8px; color: var(--soft); } code { font-size: 12px; overflow-wrap: anywhere; }
.verdict { max-width: 90ch; font-size: 16px; color: var(--ink); white-space: pre-line; }
dl { padding: 14px 16px; border-radius: 8px; background: var(--card); color: var(--soft); }
dd { margin: 0; } dd b { display: block; font-size: 22px; color: var(--ink); }
dd, td, .lines { white-space: pre-line; }
.failure, .warning { margin: 16px 0; padding: 10px 16px 2px; border-left: 4px solid; border-radius: 4px; }
.failure { border-color: #ef4444; background: #ef44441f; } .warning { border-color: #d97706; background: #d977061a; }
.failure h3, .warning h3 { margin: 0; } .failure ~ dl b { color: var(--soft); }
.failure thead, .warning thead { display: none; } .failure td, .warning td { border: 0; padding: 2px 16px 2px 0; }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; font-size: 13px; }
th, td { padding: 4px 8px; border-bottom: 1px solid var(--line); text-align: right; vertical-align: top; }
th:first-child, td:first-child, .text th, .text td, td.text { text-align: left; } th { font-weight: 600; }
td:first-child { width: 28%; } .table { overflow-x: auto; } summary { cursor: pointer; }
.heat table { width: auto; } .heat :is(th, td) { width: 116px; padding: 7px 8px; border: 2px solid var(--paper); white-space: nowrap; }
.heat :is(th, td):not(:first-child) { text-align: center; } .heat td + td { background: var(--card); }
figure { margin: 28px 0 0; }
@media (max-width: 480px) { table { font-size: 11px; } th, td { padding: 4px 3px; } }
.charts { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(320px, 100%), 1fr)); gap: 16px; align-items: start; }
@media (min-width: 1100px) { .four { grid-template-columns: repeat(4, 1fr); } .four svg text { font-size: 14px; } }
svg { max-width: 100%; height: auto; } svg text { fill: var(--soft); font: 12px system-ui, sans-serif; }
svg .title { fill: var(--ink); font-weight: 600; } svg .axis { stroke: var(--line); stroke-width: 1; }
`;
