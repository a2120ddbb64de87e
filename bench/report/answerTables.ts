import { comparisons, type RowComparison, type RowMedians } from "../pairs.ts";
import { findCapacity } from "../result.ts";
import { groupBySide, type Side, serverOf, unique } from "../sides.ts";
import { counted, setupText } from "../targets/setup.ts";
import { experimentTables } from "./figures.ts";
import { formatDoubt, spreadText } from "./overview.ts";
import type { Question } from "./question.ts";
import { isRelevant } from "./runConclusion.ts";
import {
  capacityLimit,
  capacityTable,
  capacityText,
  caveatOf,
  costTables,
  operationsTable,
} from "./summaryTables.ts";
import { digits, ratioText, type Table } from "./table.ts";

const ratioHeadings = { perSec: "ops/s ratio", p99: "p99 ratio", cpu: "CPU µs ratio" };

export function buildTables(results: Side, question: Question): readonly Table[] {
  const { loads, entries, pairs } = question;
  const section = (name: string): Side => results.filter((run) => run.section === name);
  const tables: Table[] = [];

  const [pair] = pairs;
  if (pair === undefined) {
    tables.push(pointsTable(question));
  } else if (entries.length === 2) {
    for (const row of comparisons(...pair)) tables.push(pairTable(row, loads));
  } else {
    tables.push(peerTable(question));
  }

  const [run] = loads;
  if (loads.length === 1 && run?.verb === "run") tables.push(operationsTable(run));
  for (const table of experimentTables(section("experiment"))) tables.push(table);

  const steps = section("capacity");
  tables.push(groupBySide(steps).length === 1 ? capacityTable(steps) : capacitiesTable(steps));

  const [costs] = costTables(section("cost"));
  if (costs !== undefined) tables.push(costs);

  return tables.filter(({ rows }) => rows.length > 0);
}

function nameLoad({ entries, curve }: Question): string {
  const rows = unique(entries.map(({ point }) => point.row));
  return curve?.load ?? (rows.length === 1 ? rows.join() : "Loads");
}

function buildNote({ entries, pairs }: Question): string {
  const runs = entries.flatMap(({ point }) => point.runs);
  const hasRatios = pairs.length > 0 || entries.some(({ ratio }) => ratio);

  const notes: string[] = [];
  if (hasRatios && runs.length > entries.length) notes.push("Ratios have 95% intervals.");
  if (runs[0]?.verb === "apply") {
    notes.push(`Latency is per entry${runs[0].section ? " in the first two layers" : ""}.`);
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

/** Each point has a line. */
function pointsTable(question: Question): Table {
  const { entries, figure } = question;
  const runs = entries.flatMap(({ point }) => point.runs);
  const hasRatios = entries.some(({ ratio }) => ratio);
  const hasSpread = !hasRatios && runs.length > entries.length;

  const head = ["", "ops/s", "p50 ms", "p99 ms", "CPU µs"];
  if (hasRatios) head.push(ratioHeadings[figure]);
  if (hasSpread) head.push("spread");

  const rows = entries.map(({ point, label, ratio, isFirst }) => {
    const cells = [point.perSec, point.p50, point.p99, point.cpuUs].map(digits);
    if (ratio) cells.push(ratioText(ratio));
    else if (hasRatios) cells.push(isFirst && !point.hasFailed ? "1" : "-");
    if (hasSpread) cells.push(spreadText(point));
    return [label + formatDoubt(point), ...cells];
  });
  return {
    title: nameLoad(question) + describeCluster(runs),
    head,
    rows,
    note: buildNote(question),
  };
}

/** The points of a peer are columns beside the points that they are compared with. */
function peerTable(question: Question): Table {
  const { entries, pairs, figure } = question;
  const compared = pairs.flatMap((pair) => comparisons(...pair));
  const cells = ({ cpuUs, perSec, p99 }: RowMedians): readonly string[] =>
    [figure === "cpu" ? cpuUs : perSec, p99].map(digits);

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
      const name = pointComparisons.length > 1 ? `${label} / ${row.second.name}` : label;
      const peer = entries.find(
        (one) => one.point.row === row.row && one.point.name === row.second.name,
      );
      const figures = [...cells(point), ...cells(row.second)];
      if (point.hasFailed) {
        return [name, ...figures, peer?.point.hasFailed ? "both FAILED" : "FAILED"];
      }
      if (peer?.point.hasFailed) return [name, ...figures, "peer FAILED"];

      const mark = row.hasWarnings || row.verdict ? " !" : "";
      return [name + mark, ...figures, ratioText(row[figure])];
    });
  });

  const own = unique(pairs.map(([side]) => serverOf(side))).join(", ");
  const peers = unique(pairs.map(([, side]) => serverOf(side))).join(", ");
  const unit = figure === "cpu" ? "CPU µs" : "ops/s";
  return {
    title: `${nameLoad(question)}: ${own} relative to its peer, ${peers}`,
    head: ["", unit, "p99 ms", `peer ${unit}`, "peer p99", ratioHeadings[figure]],
    rows,
    note: buildNote(question),
  };
}

function pairTable(row: RowComparison, runs: Side): Table {
  const { first, second, pairs } = row;
  // Each line has a heading, the name of its median, and the name of its ratio.
  const figures = [
    ["ops/s", "perSec", "perSec"],
    ["p50 ms", "p50", "p50"],
    [`p99 ms${row.row.startsWith("apply") ? " per entry" : ""}`, "p99", "p99"],
    ["CPU µs/op", "cpuUs", "cpu"],
    ["memory MiB", "memoryMiB", "memory"],
  ] as const;

  return {
    title: `${row.row}, ${counted(pairs, "run")} each`,
    head: ["", first.name, second.name, pairs > 1 ? "ratio (95% interval)" : "ratio", ""],
    rows: figures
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
  title: `Capacity for ${steps[0]?.row} at p99 ≤ ${steps[0]?.step?.targetMs} ms`,
  head: ["", "capacity", "p50 ms", "p99 ms"],
  rows: groupBySide(steps).map((side) => {
    const { p50, p99 } =
      side.findLast(({ step }) => step?.rate === findCapacity(side))?.latencyMs ?? {};
    return [side[0]?.name ?? "", capacityText(side), digits(p50), digits(p99)];
  }),
  note: [...new Set(groupBySide(steps).flatMap((side) => capacityLimit(side).note ?? []))].join(
    " ",
  ),
});
