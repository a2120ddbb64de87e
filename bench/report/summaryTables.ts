// The tables that summarize results. The terminal, Markdown and HTML show the same ones.

import { maxOf } from "../../src/base/collections/extremes.ts";
import { sizeText } from "../../src/base/text/sizeText.ts";
import { classifyFailure, describeFailures } from "../failures.ts";
import {
  comparisons,
  figures,
  type RatioName,
  type RowComparison,
  type RowMedians,
} from "../pairs.ts";
import {
  type BenchResult,
  capacityResolution,
  chooseMemoryFigure,
  findCapacity,
  listWatchRows,
  type MemoryFigure,
  unitsOf,
} from "../result.ts";
import { type Difference, findDifferences } from "../settings.ts";
import { findOnlyPair, findPairs, groupByRow, groupBySide, type Pair } from "../sides.ts";
import { type Setup, setupText } from "../targets/setup.ts";
import { warmUpText } from "../warmUp.ts";
import { describeDisturbances, groupWarnings } from "../warnings.ts";
import { pointOperationTables } from "./operationTables.ts";
import { needsOverview, overviewTables } from "./overview.ts";
import { digits, integerText, ratioText, type Table } from "./table.ts";

/** Failures come first, because they invalidate the figures. */
export function summaryTables(results: readonly BenchResult[]): readonly Table[] {
  return [
    ...failureTables(results),
    ...setupTables(results),
    ...figureTables(results),
    ...pointOperationTables(results),
    ...warningTables(results),
  ];
}

const withRows = (tables: readonly Table[]) => tables.filter(({ rows }) => rows.length > 0);

/** A capacity search overloads the cluster on purpose, so most failures of its steps are normal. */
const reportedRuns = (results: readonly BenchResult[]): readonly BenchResult[] =>
  results.filter(({ step, stopped }) => !step || step.outcome === "met" || stopped);

function runName({ name, row, round, step }: BenchResult, all: readonly BenchResult[]): string {
  const title = `${name}: ${row}`;
  if (step) return `${title} at ${step.rate}/s`;

  const hasRounds = all.some((one) => one.row === row && one.round > 0);
  return hasRounds ? `${title}, run ${round + 1}` : title;
}

export function failureTables(results: readonly BenchResult[]): readonly Table[] {
  const rows = reportedRuns(results).flatMap((result) => {
    const verdict = classifyFailure(result);
    const text = [describeFailures(result).join("; "), ...errorLines(result)].join("\n");
    return verdict ? [[runName(result, results), `${verdict}: ${text}`]] : [];
  });

  const partial = results.filter(({ isPartial }) => isPartial).map(({ name }) => name);
  const names = partial.map((name) => (partial.length < results.length ? name : "all"));
  for (const name of new Set(names)) {
    rows.push([name, "PARTIAL: the command ended before it had completed every run"]);
  }

  const title = "Failed or incomplete: do not trust the figures of these runs";
  return withRows([{ title, head: ["run", "failure"], isText: true, rows }]);
}

/** A run that never began has no error lines, because its failure already gives the reason. */
export const errorLines = ({ errors, elapsedSec }: BenchResult): readonly string[] =>
  elapsedSec === 0 ? [] : Object.entries(errors).map(([reason, count]) => `${count} × ${reason}`);

/** The cost rows have their own clusters, which the title of their table describes. */
export function setupTables(results: readonly BenchResult[]): readonly Table[] {
  const others = results.filter(({ section }) => section !== "cost");
  const shown = others.length > 0 ? others : results;
  const clusters = results.some(({ setup }) => setup)
    ? groupBySide(shown).flatMap(listClusters)
    : [];
  const pairs = findPairs(shown.filter(({ section }) => section !== "layers"));
  return withRows([clustersTable(clusters), ...pairs.map(differencesTable)]);
}

/** If the rows of a side ran on different clusters, each is named by its rows. */
function listClusters(side: readonly BenchResult[]): readonly (readonly [string, Setup])[] {
  const known = side.flatMap(({ setup }) => (setup ? [[setupText(setup), setup] as const] : []));
  const setups = [...new Map(known)];
  const { name = "", mergedFrom } = side[0] ?? {};
  if (setups.length === 0) return [[name, { version: "not recorded", topology: "", settings: "" }]];

  const load = mergedFrom ? `\nload from ${mergedFrom} generators` : "";
  return setups.map(([text, setup]) => {
    const runs = side.filter((run) => run.setup && setupText(run.setup) === text);
    const rows = setups.length > 1 ? groupByRow(runs).map(([run]) => run?.row) : [];
    return [[name, ...rows].join("\n"), { ...setup, settings: setup.settings + load }];
  });
}

export function differencesOfPair([first, second]: Pair): readonly Difference[] {
  // The rate and the clients of a capacity search are its result.
  const differences = first[0]?.step
    ? findDifferences(first, second).filter(({ name }) => !/^--(rate|clients)$/.test(name))
    : comparisons(first, second).flatMap((row) => row.differences);
  return [...new Map(differences.map((one) => [JSON.stringify(one), one])).values()];
}

function differencesTable(pair: Pair): Table {
  const differences = differencesOfPair(pair);
  return {
    title: "Warning: the settings differ",
    head: ["setting", ...pair.map(([run]) => run?.name ?? "")],
    isText: true,
    rows: differences.map(({ name, first, second }) => [name, first, second]),
    ...(differences.some(({ name }) => name === "harness") && {
      note: "Each build ran its own harness, so the ratios include the change of the benchmark. To compare only the servers, use `bench put --peer`.",
    }),
  };
}

export const clustersTable = (clusters: readonly (readonly [name: string, Setup])[]): Table => ({
  title: "Clusters",
  head: ["name", "version", "topology and settings"],
  isText: true,
  rows: clusters.map(([name, { version, topology, settings }]) => [
    name,
    version,
    `${topology}\n${settings}`.trim(),
  ]),
});

export function figureTables(results: readonly BenchResult[]): readonly Table[] {
  const section = (name: BenchResult["section"]) => results.filter((one) => one.section === name);
  const loads = [...section(undefined), ...section("layers")];
  const loadTables = needsOverview(loads) ? overviewTables(loads) : pairTables(loads);
  return withRows([
    ...loadTables,
    ...costTables(section("cost")),
    ...groupBySide(section("capacity")).map(capacityTable),
    warmUpTable(results),
  ]);
}

function pairTables(results: readonly BenchResult[]): readonly Table[] {
  const [first, second] = findOnlyPair(results) ?? [[], []];
  const compared = comparisons(first, second);
  const isCompared = (run: BenchResult): boolean =>
    [first, second].some((side) => side.includes(run)) &&
    compared.some(({ row }) => row === run.row);
  const single = runsTable(results.filter((run) => !isCompared(run)));

  return [
    ...comparisonTables(compared, chooseMemoryFigure([...first, ...second]), latencyName(results)),
    { ...single, ...(groupBySide(results).length > 1 && { title: "Runs without a counterpart" }) },
  ];
}

const latencyName = (results: readonly BenchResult[]): string =>
  results.every(({ verb }) => verb === "apply") ? "Latency per entry" : "Latency";

/** How many of the first intervals of a warm-up are shown. */
export const firstIntervals = 3;

function warmUpTable(results: readonly BenchResult[]): Table {
  const warmUps = [
    ...new Map(
      results.flatMap(({ name, row, warmUp }) => (warmUp ? [[`${name}: ${row}`, warmUp]] : [])),
    ),
  ];

  return {
    title: "First and last seconds of the warm-up, which the other figures exclude",
    head: [
      "load × clients",
      "second",
      unitsOf(results).rate,
      "p50 ms",
      "p99 ms",
      unitsOf(results).cpu,
    ],
    rows: warmUps.flatMap(([name, { intervals }]) =>
      intervals
        .map(({ perSec, latencyMs: { p50, p99 }, cpuUs }, at) => [
          at === 0 ? name : "",
          `${at + 1}`,
          ...[perSec, p50, p99, cpuUs].map(digits),
        ])
        .filter((_, at) => at < firstIntervals || at === intervals.length - 1),
    ),
    note: warmUps.map(([name, warmUp]) => `${name} was ${warmUpText(warmUp)}.`).join(" "),
  };
}

const namedRunsMax = 3;

export function collectWarnings(results: readonly BenchResult[]): ReturnType<typeof groupWarnings> {
  const reported = new Set(reportedRuns(results));
  // A disturbance can be the reason why a step of a capacity search failed.
  const warningsFor = (result: BenchResult): readonly string[] =>
    reported.has(result) ? otherWarnings(result) : describeDisturbances(result);
  const warnings = results.flatMap((result) =>
    warningsFor(result).map((text) => ({ run: runName(result, results), text })),
  );
  return groupWarnings(warnings);
}

export function warningTables(results: readonly BenchResult[]): readonly Table[] {
  const rows = collectWarnings(results).map(({ runs, text }) => [
    runs.length > namedRunsMax ? `${runs.length} of ${results.length} runs` : runs.join("\n"),
    text,
  ]);
  const title = "Warnings: do not trust the figures of these runs";
  return withRows([{ title, head: ["run", "warning"], isText: true, rows }]);
}

export function otherWarnings(result: BenchResult): readonly string[] {
  const failures = describeFailures(result);
  return result.warnings.filter((text) => !failures.includes(text));
}

/** Equal clusters can differ by these factors in every round. */
const clusterFactorMax = { memory: 1.15, other: 1.05 };

/** Why a ratio must not be taken at face value; empty if there is no reason. */
export function caveatOf(row: RowComparison, ratio: RatioName): string {
  if (row.verdict) return `${row.verdict.toLowerCase()} run`;
  if (row.differences.length > 0) return "settings differ";
  if (row[ratio]?.isNoise) return "within noise";

  const { estimate = 1, interval } = row[ratio] ?? {};
  const factorMax = ratio === "memory" ? clusterFactorMax.memory : clusterFactorMax.other;
  const isSmall = Math.max(estimate, 1 / estimate) < factorMax;
  if (row.hasOneCluster && isSmall && (interval || ratio === "memory")) return "unconfirmed";

  return row.hasWarnings ? "see warnings" : "";
}

function comparisonTables(
  rows: readonly RowComparison[],
  memory: MemoryFigure,
  latency: string,
): readonly Table[] {
  const { first, second, pairs } = rows[0] ?? {};
  const table = (
    title: string,
    ratio: RatioName,
    cell: (side: RowMedians) => string,
    shown = rows,
  ): Table => {
    const caveats = shown.map((row) => caveatOf(row, ratio));
    const ratioHeading = `${ratio === "p99" ? "p99 ratio" : "ratio"} of ${first?.name} to ${second?.name}`;
    return {
      title,
      head: ["load × clients", first?.name ?? "", second?.name ?? "", ratioHeading],
      rows: shown.map((row, i) => [
        row.row,
        cell(row.first),
        cell(row.second),
        [ratioText(row[ratio]), caveats[i]].filter(Boolean).join("\n"),
      ]),
    };
  };

  const noise =
    pairs === 1
      ? "One run each, so the noise is unknown. Use --rounds for more."
      : `From ${pairs} runs each, with the ratio's 95% confidence interval in parentheses.`;
  const note = `Each ratio is ${first?.name} divided by ${second?.name}. ${noise}`;
  const throughput = ({ perSec, rateUnit }: RowMedians): string =>
    rateUnit === "ops/s" ? integerText(perSec) : `${integerText(perSec)} events`;

  const tables: Table[] = [
    { ...table("Throughput, operations per second", "perSec", throughput), note },
    table(
      `${latency}, p50 / p99 in ms`,
      "p99",
      ({ p50, p99 }) => `${digits(p50)} / ${digits(p99)}`,
    ),
  ];
  if (rows.some(({ cpu }) => cpu)) {
    tables.push(table("Server CPU per operation, µs", "cpu", ({ cpuUs }) => digits(cpuUs)));
  }
  tables.push(
    table(
      `${memory === "anonMiB" ? "Anonymous" : "Resident"} memory after the run, MiB`,
      "memory",
      ({ memoryMiB }) => integerText(memoryMiB),
      rows.filter((row) => row.memory),
    ),
    table(
      "Bytes written to the disk per operation, by all processes",
      "written",
      ({ writtenBytes }) => integerText(writtenBytes),
      rows.filter(({ written }) => written),
    ),
  );
  return tables;
}

export function runsTable(results: readonly BenchResult[]): Table {
  const memory = chooseMemoryFigure(results);
  return {
    title: "Runs",
    head: [
      "load × clients",
      "seconds",
      unitsOf(results).rate,
      "p50 ms",
      "p99 ms",
      unitsOf(results).cpu,
      memory === "anonMiB" ? "anon. MiB" : "RSS MiB",
    ],
    rows: results.map((run) => [
      `${run.name}: ${run.row}`,
      ...[run.elapsedSec, run.perSec, figures.p50(run), figures.p99(run), run.server?.cpuUs].map(
        digits,
      ),
      integerText(run.server?.[memory]),
    ]),
    ...(results.some(({ verb }) => verb === "apply") && {
      note: "The latency of apply is that of an entry with all its operations.",
    }),
  };
}

export function cpuText({ verb, server, perSec }: BenchResult): string {
  if (server === undefined) return "-";
  return verb === "start"
    ? `${digits(server.cpuUs / 1e6)} s`
    : `${((server.cpuUs * perSec) / 1e4).toFixed(1)}%`;
}

const writtenText = ({ server, perSec }: BenchResult): string =>
  server?.writtenBytes === undefined ? "-" : `${sizeText(server.writtenBytes * perSec)}/s`;

export function costTables(results: readonly BenchResult[]): readonly Table[] {
  const names = [...new Set(results.map(({ name }) => name))];
  const memory = chooseMemoryFigure(results);
  const buildRows = (...columns: readonly ((result: BenchResult) => string)[]): Table["rows"] =>
    [...new Set(results.map(({ row }) => row))].map((row) => {
      const sides = names.map((name) =>
        results.find((one) => one.row === row && one.name === name),
      );
      return [row, ...columns.flatMap((text) => sides.map((one) => (one ? text(one) : "-")))];
    });

  return [
    {
      title: "Cost with separate processes, TLS and authentication",
      head: ["state", ...["CPU", "MiB"].flatMap((unit) => names.map((name) => `${name} ${unit}`))],
      rows: buildRows(cpuText, ({ server }) => integerText(server?.[memory])),
      note: `Totals of all members. 100% is one core. Memory is ${memory === "anonMiB" ? "anonymous, without the mapped store and program" : "the resident set size"}.`,
    },
    {
      title: "Bytes written to the disk, by all processes",
      head: ["state", ...names],
      rows: buildRows(writtenText).filter(([, ...cells]) => cells.some((cell) => cell !== "-")),
    },
  ];
}

export const byRate = (steps: readonly BenchResult[]): readonly BenchResult[] =>
  steps.toSorted((a, b) => (a.step?.rate ?? 0) - (b.step?.rate ?? 0));

/** What ended the search above the capacity. */
export function capacityLimit(results: readonly BenchResult[]): {
  readonly isLowerBound: boolean;
  readonly note?: string;
} {
  if (results.some(({ isPartial }) => isPartial)) {
    return { isLowerBound: true, note: "The search is incomplete." };
  }

  const capacity = findCapacity(results);
  const limit = byRate(results).find((one) => (one.step?.rate ?? 0) > capacity)?.step;
  if (limit === undefined) {
    return { isLowerBound: true, note: "Every rate met the target. Increase --steps." };
  }
  if (limit.outcome === "generator limit") {
    return {
      isLowerBound: true,
      note: "The load generator was the limit. Increase --generators or run it on another machine.",
    };
  }
  if (limit.outcome === "stream limit") {
    return { isLowerBound: true, note: "The connections had no free stream. Increase --conns." };
  }

  // Rates are integers.
  if (capacity > 0 && limit.rate > Math.max(capacity + 1, capacity * capacityResolution)) {
    return { isLowerBound: true, note: `The capacity is below ${limit.rate}. Increase --steps.` };
  }
  return { isLowerBound: false };
}

/** What qualifies the result of a capacity search. */
export function capacityNotes(steps: readonly BenchResult[]): readonly string[] {
  const { note } = capacityLimit(steps);
  const notes = note === undefined ? [] : [note];

  const { name, step } = steps[0] ?? {};
  if (step?.permanent !== undefined && step.permanent.perSec < findCapacity(steps)) {
    const { perSec, minimum } = step.permanent;
    notes.push(
      `Permanently, ${name} has space for only about ${perSec} operations per second, or fewer beside other data, because it keeps ${minimum} of history. Raise its limits, or lower retention-min.`,
    );
  }
  return notes;
}

export function capacityText(steps: readonly BenchResult[]): string {
  const capacity = findCapacity(steps);
  if (capacity === 0) return "no rate found";
  return `${capacityLimit(steps).isLowerBound ? "at least " : ""}${capacity} operations per second`;
}

export function capacityTable(results: readonly BenchResult[]): Table {
  const steps = byRate(results);
  const { name, row, step } = steps[0] ?? {};
  const hasWatchers = steps.some((run) => listWatchRows(run).length > 0);

  const latencyHeadings = hasWatchers ? ["p50 ms", "p99 ms", "watch p99 ms"] : ["p50 ms", "p99 ms"];
  const listLatencies = (run: BenchResult): readonly number[] => {
    const { p50, p99 } = run.latencyMs;
    if (!hasWatchers) return [p50, p99];
    return [p50, p99, maxOf([0, ...listWatchRows(run).map(({ latencyMs }) => latencyMs.p99)])];
  };

  return {
    title: `Capacity of ${name} for ${row} at p99 ≤ ${step?.targetMs} ms: ${capacityText(steps)}`,
    head: ["offered/s", "achieved/s", ...latencyHeadings, "generator CPU", "target"],
    rows: steps.map((run) => [
      `${run.step?.rate}`,
      integerText(run.perSec),
      ...listLatencies(run).map(digits),
      `${integerText(100 * run.load.busy)}%`,
      run.step?.outcome ?? "",
    ]),
    note: capacityNotes(steps).join(" "),
  };
}
