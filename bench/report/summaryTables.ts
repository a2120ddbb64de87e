// The tables that summarize results. The terminal, Markdown and HTML show the same ones.

import { maxOf } from "../../src/base/extremes.ts";
import {
  comparisons,
  type RowComparison,
  type RowMedians,
  type Spread,
  sidesOf,
} from "../pairs.ts";
import { type BenchResult, capacityOf } from "../result.ts";
import { digits, integerText, type Table } from "./table.ts";

export function summaryTables(results: readonly BenchResult[]): readonly Table[] {
  const section = (name: BenchResult["section"]) => results.filter((one) => one.section === name);
  const [first = [], second = []] = sidesOf(section(undefined));
  const tables = [
    ...(second.length > 0 ? comparisonTables(comparisons(first, second)) : [runsTable(first)]),
    costTable(section("cost")),
    ...sidesOf(section("capacity")).map(capacityTable),
    warningsTable(results.filter(({ step }) => !step || step.outcome === "met")),
  ];
  return tables.filter(({ rows }) => rows.length > 0);
}

export function comparisonTables(rows: readonly RowComparison[]): readonly Table[] {
  const { first, second, pairs } = rows[0] ?? {};
  const table = (
    title: string,
    ratio: "perSec" | "p99" | "cpu",
    cell: (side: RowMedians) => string,
  ): Table => ({
    title,
    head: [
      "load × clients",
      first?.name ?? "",
      second?.name ?? "",
      ratio === "p99" ? "p99 ratio" : "ratio",
    ],
    rows: rows.map((row) => [row.row, cell(row.first), cell(row.second), spreadText(row[ratio])]),
  });
  const note =
    pairs === 1
      ? "One run each."
      : `Medians of ${pairs} alternating runs each, with the range of the ratios in parentheses.`;
  return [
    {
      ...table("Throughput, operations per second", "perSec", ({ perSec }) => integerText(perSec)),
      note,
    },
    table("Latency, p50 / p99 in ms", "p99", ({ p50, p99 }) => `${digits(p50)} / ${digits(p99)}`),
    table("Server CPU per operation, µs", "cpu", ({ cpuUs }) => digits(cpuUs)),
  ];
}

export function runsTable(results: readonly BenchResult[]): Table {
  return {
    title: "Runs",
    head: ["load × clients", "seconds", "ops/s", "p50 ms", "p99 ms", "CPU µs/op", "RSS MiB"],
    rows: results.map(({ name, row, elapsedSec, perSec, latencyMs: { p50, p99 }, server }) => [
      `${name}: ${row}`,
      ...[elapsedSec, perSec, p50, p99, server?.cpuUs].map(digits),
      integerText(server?.rssMiB),
    ]),
  };
}

export function operationsTable({ name, round, operations = [], elapsedSec }: BenchResult): Table {
  return {
    title: `${name}, run ${round + 1}`,
    head: ["operation", "count", "per second", "p50 ms", "p90 ms", "p99 ms", "p99.9 ms", "max ms"],
    rows: operations.map(({ name, done, latencyMs: { p50, p90, p99, p999, max } }) => [
      name,
      `${done}`,
      ...[done / elapsedSec, p50, p90, p99, p999, max].map(digits),
    ]),
  };
}

export function cpuText({ verb, server, perSec }: BenchResult): string {
  if (server === undefined) return "-";
  return verb === "start"
    ? `${digits(server.cpuUs / 1e6)} s`
    : `${((server.cpuUs * perSec) / 1e4).toFixed(1)}%`;
}

function costTable(results: readonly BenchResult[]): Table {
  const names = [...new Set(results.map(({ name }) => name))];
  return {
    title: "Cost with separate processes, TLS and authentication",
    head: ["state", ...["CPU", "MiB"].flatMap((unit) => names.map((name) => `${name} ${unit}`))],
    rows: [...new Set(results.map(({ row }) => row))].map((row) => {
      const sides = names.map((name) =>
        results.find((one) => one.row === row && one.name === name),
      );
      return [
        row,
        ...sides.map((one) => (one ? cpuText(one) : "-")),
        ...sides.map((one) => integerText(one?.server?.rssMiB)),
      ];
    }),
    note: "Totals of all members. 100% is one core. Memory is the resident set size.",
  };
}

export const byRate = (steps: readonly BenchResult[]): readonly BenchResult[] =>
  steps.toSorted((a, b) => (a.step?.rate ?? 0) - (b.step?.rate ?? 0));

function capacityTable(results: readonly BenchResult[]): Table {
  const steps = byRate(results);
  const { name, row, step } = steps[0] ?? {};
  const capacity = capacityOf(steps);
  const limit = steps.find((one) => (one.step?.rate ?? 0) > capacity)?.step?.outcome;
  const isLowerBound = limit === undefined || limit === "generator limit";
  const rate =
    capacity === 0
      ? "no rate found"
      : `${isLowerBound ? "at least " : ""}${capacity} operations per second`;
  const slowest = maxOf([1, ...steps.map(({ latencyMs }) => latencyMs.p99)]);
  const bar = (ms: number) =>
    "█".repeat(Math.round((20 * Math.log1p(ms)) / Math.log1p(slowest))).padEnd(20, "░");
  return {
    title: `Capacity of ${name} for ${row} at p99 ≤ ${step?.targetMs} ms: ${rate}`,
    head: [
      "offered/s",
      "achieved/s",
      "p50 ms",
      "p99 ms",
      "p99, log scale",
      "generator CPU",
      "target",
    ],
    rows: steps.map(({ step, perSec, latencyMs: { p50, p99 }, load }) => [
      `${step?.rate}`,
      integerText(perSec),
      digits(p50),
      digits(p99),
      bar(p99),
      `${integerText(100 * load.busy)}%`,
      step?.outcome ?? "",
    ]),
    ...(limit === undefined && { note: "Every rate met the target. Increase --steps." }),
    ...(limit === "generator limit" && {
      note: "The load generator was the limit. Increase --generators or run it on another machine.",
    }),
  };
}

function warningsTable(results: readonly BenchResult[]): Table {
  const rows = results.flatMap(({ name, row, warnings }) =>
    warnings.map((text) => [`${name}: ${row}`, text]),
  );
  return { title: "Warnings", head: ["run", "warning"], isText: true, rows };
}

function spreadText(spread: Spread | undefined): string {
  if (spread === undefined) return "unknown";
  const { median, min, max } = spread;
  return min === max ? `${digits(median)}×` : `${digits(median)}× (${digits(min)}-${digits(max)})`;
}
