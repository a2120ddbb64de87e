import type { Point } from "../curve.ts";
import {
  comparisons,
  computeRatio,
  figures,
  formatMedian,
  type RowComparison,
  type RowMedians,
} from "../pairs.ts";
import { countsEvents, findCapacity, formatRowTitle, unitsOf } from "../result.ts";
import { groupBySide, type Side, serverOf, unique } from "../sides.ts";
import { counted, setupText } from "../targets/setup.ts";
import { experimentTables } from "./figures.ts";
import { operationLatencyTables, operationsTable } from "./operationTables.ts";
import { formatDoubt, spreadText } from "./overview.ts";
import type { Entry, Question } from "./question.ts";
import { isRelevant } from "./runConclusion.ts";
import {
  capacityNotes,
  capacityTable,
  capacityText,
  caveatOf,
  costTables,
} from "./summaryTables.ts";
import { digits, ratioText, type Table } from "./table.ts";

export function buildTables(results: Side, question: Question): readonly Table[] {
  const { loads, entries, pairs } = question;
  const section = (name: string): Side => results.filter((run) => run.section === name);
  const tables: Table[] = [];

  const [pair] = pairs;
  if (pair === undefined) {
    for (const table of pointsTables(question)) tables.push(table);
  } else if (entries.length === 2) {
    const note = describeBuilds(question);
    for (const row of comparisons(...pair)) tables.push({ ...pairTable(row, loads), note });
  } else {
    tables.push(peerTable(question));
  }

  for (const table of operationTables(question)) tables.push(table);
  for (const table of experimentTables(section("experiment"))) tables.push(table);

  const steps = section("capacity");
  tables.push(groupBySide(steps).length === 1 ? capacityTable(steps) : capacitiesTable(steps));

  const [costs] = costTables(section("cost"));
  if (costs !== undefined) tables.push(costs);

  return tables.filter(({ rows }) => rows.length > 0);
}

function operationTables({ entries }: Question): readonly Table[] {
  const points = entries
    .map(({ name, point }) => ({ name, runs: point.runs }))
    .filter(({ runs }) => runs[0]?.verb === "run");
  return points.length > 1
    ? operationLatencyTables(points)
    : points.map(({ runs }) => operationsTable(runs));
}

/** The names of two builds do not tell their versions, unlike the name of etcd. */
function describeBuilds({ pairs }: Question): string {
  const runs = pairs.flat(2);
  if (!runs.every(({ setup }) => setup?.version.startsWith("Quorlet"))) return "";

  const versions = unique(runs.map((run) => `${serverOf([run])} is ${run.setup?.version}`));
  return `Versions: ${versions.join("; ")}.`;
}

function nameLoad({ entries, curve }: Question): string {
  const rows = unique(entries.map(({ point }) => point.row));
  const runs = entries.flatMap(({ point }) => point.runs);
  return formatRowTitle(curve?.load ?? (rows.length === 1 ? rows.join() : "Loads"), runs);
}

function buildNote({ entries }: Question, hasRatios: boolean): string {
  const runs = entries.flatMap(({ point }) => point.runs);

  const notes: string[] = [];
  if (hasRatios && runs.length > entries.length) notes.push("Ratios have 95% intervals.");
  if (runs[0]?.verb === "apply") {
    notes.push(`Latency is per entry${runs[0].section ? " in the first two layers" : ""}.`);
  }
  if (!countsEvents(runs) && runs.some((run) => countsEvents([run]))) {
    notes.push("Watch loads count events.");
  }
  if (entries.some(({ point }) => point.isDoubtful && !point.hasFailed)) {
    notes.push("! marks a warning.");
  }
  return notes.join(" ");
}

function describeCluster(runs: Side): string {
  const [setup, ...others] = unique(runs.map((run) => run.setup && setupText(run.setup)));
  if (setup && others.length === 0 && runs[0]?.setup?.clusterId === undefined) {
    return ` on ${setup}`;
  }

  const areThreads = runs.every((run) => run.setup?.topology.includes("thread"));
  return areThreads ? ", with members as threads" : "";
}

/** All ratios of a table have one divisor, so loads with their own ratios get their own tables. */
function pointsTables(question: Question): readonly Table[] {
  const { groups } = question;
  if (!groups.some(findBaseline)) return [pointsTable(question, undefined)];
  return groups.map((entries) => pointsTable({ ...question, entries }, findBaseline(entries)));
}

/** The first point without failures, if there is another to compare with it. */
function findBaseline(entries: readonly Entry[]): Entry | undefined {
  const valid = entries.filter(({ point }) => !point.hasFailed && !point.runs[0]?.section);
  return valid.length > 1 ? valid[0] : undefined;
}

/** Each point has a line. */
function pointsTable(question: Question, baseline: Entry | undefined): Table {
  const { entries } = question;
  const figure = question.figure === "p99" ? "p99" : "perSec";
  const runs = entries.flatMap(({ point }) => point.runs);
  const hasSpread = !baseline && runs.length > entries.length;

  const head = ["", unitsOf(runs).rate, "p50 ms", "p99 ms", "CPU µs"];
  if (baseline) {
    const name = figure === "p99" ? "p99 ratio" : "ratio";
    head.push(`${name} to ${formatMedian(baseline.point, figure)} for ${baseline.label}`);
  }
  if (hasSpread) head.push("spread");

  const formatRatio = (point: Point, divisor: Point): string => {
    if (point === divisor) return "1";
    if (point.hasFailed) return "-";
    return ratioText(computeRatio(point.runs, divisor.runs, figures[figure]));
  };
  const rows = entries.map(({ point, label }) => {
    const cells = [point.perSec, point.p50, point.p99, point.cpuUs].map(digits);
    if (baseline) cells.push(formatRatio(point, baseline.point));
    if (hasSpread) cells.push(spreadText(point));
    return [label + formatDoubt(point), ...cells];
  });
  return {
    title: nameLoad(question) + describeCluster(runs),
    head,
    rows,
    note: buildNote(question, baseline !== undefined),
  };
}

/** The points of a peer are columns beside the points that they are compared with. */
function peerTable(question: Question): Table {
  const { entries, pairs, figure } = question;
  const compared = pairs.flatMap((pair) => comparisons(...pair));
  const cells = ({ cpuUs, perSec, p99 }: RowMedians): readonly string[] =>
    [figure === "cpu" ? cpuUs : perSec, p99].map(digits);

  const ownNames = unique(pairs.map(([side]) => serverOf(side)));
  const peerNames = unique(pairs.map(([, side]) => serverOf(side)));

  const rows = entries.flatMap(({ point, label }) => {
    const rowComparisons = compared.filter(({ row }) => row === point.row);
    // A compared peer has no line of its own.
    if (rowComparisons.some(({ second }) => second.name === point.name)) return [];

    const pointComparisons = rowComparisons.filter(({ first }) => first.name === point.name);
    if (pointComparisons.length === 0) {
      const name = point.isPeer ? `${point.name}: ${point.row}` : label;
      return [[name + formatDoubt(point), ...cells(point), "-", "-", "-"]];
    }

    return pointComparisons.map((row) => {
      const namesPeer = peerNames.length > 1 || pointComparisons.length > 1;
      const name = namesPeer ? `${label} / ${row.second.name}` : label;
      const peer = entries.find(
        (one) => one.point.row === row.row && one.point.name === row.second.name,
      );
      const medians = [...cells(row.first), ...cells(row.second)];
      if (point.hasFailed) {
        return [name, ...medians, peer?.point.hasFailed ? "both FAILED" : "FAILED"];
      }
      if (peer?.point.hasFailed) return [name, ...medians, "peer FAILED"];

      const mark = row.hasWarnings || row.verdict ? " !" : "";
      return [name + mark, ...medians, ratioText(row[figure])];
    });
  });

  // Several servers are named in the lines instead.
  const own = ownNames.length === 1 ? ownNames.join() : "own";
  const peer = peerNames.length === 1 ? peerNames.join() : "peer";
  const { rate } = unitsOf(question.loads);
  const unit = figure === "cpu" ? "CPU µs" : rate;
  const compares = { perSec: rate, p99: "p99", cpu: "CPU" }[figure];
  const headings = [own, peer].flatMap((name) => [`${name} ${unit}`, `${name} p99 ms`]);
  return {
    title: `${nameLoad(question)}: ${ownNames.join(", ")} relative to ${peerNames.join(", ")}`,
    head: ["", ...headings, `${compares} ratio of ${own} to ${peer}`],
    rows,
    note: `${buildNote(question, true)} ${describeBuilds(question)}`.trim(),
  };
}

function pairTable(row: RowComparison, runs: Side): Table {
  const { first, second, pairs } = row;
  const units = unitsOf(runs);
  // Each line has a heading, the name of its median, and the name of its ratio.
  const lines = [
    [units.rate, "perSec", "perSec"],
    ["p50 ms", "p50", "p50"],
    [`p99 ms${row.row.startsWith("apply") ? " per entry" : ""}`, "p99", "p99"],
    [units.cpu, "cpuUs", "cpu"],
    ["memory MiB", "memoryMiB", "memory"],
  ] as const;

  return {
    title: `${formatRowTitle(row.row, runs)}, ${counted(pairs, "run")} each${pairs > 1 ? ", with 95% intervals" : ""}`,
    head: ["", first.name, second.name, `ratio of ${first.name} to ${second.name}`, ""],
    rows: lines
      .filter(([, , ratio]) => row[ratio] && (ratio !== "p50" || isRelevant(ratio, runs)))
      .map(([name, figure, ratio]) => [
        name,
        digits(first[figure]),
        digits(second[figure]),
        ratioText(row[ratio]),
        caveatOf(row, ratio),
      ]),
  };
}

const capacitiesTable = (steps: Side): Table => ({
  title: `Capacity for ${formatRowTitle(steps[0]?.row ?? "", steps)} at p99 ≤ ${steps[0]?.step?.targetMs} ms`,
  head: ["", "capacity", "p50 ms", "p99 ms"],
  rows: groupBySide(steps).map((side) => {
    const { p50, p99 } =
      side.findLast(({ step }) => step?.rate === findCapacity(side))?.latencyMs ?? {};
    return [side[0]?.name ?? "", capacityText(side), digits(p50), digits(p99)];
  }),
  note: [...new Set(groupBySide(steps).flatMap(capacityNotes))].join(" "),
});
