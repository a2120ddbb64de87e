// The tables of `bench conditions`.
import { digits, integerText, type Table } from "../report/table.ts";
import {
  type Cell,
  computeMedianFigure,
  computeMemoryRatio,
  computePeakMemory,
  computeSpeedRatio,
  failureOf,
  findMarks,
  hasFailed,
  marks,
  type Side,
  worstFirst,
} from "./cells.ts";

const briefRowsMax = 8;
const memoryTitle = "Peak memory under each condition, worst first";

/** Keeps only the worst speed ratios and the reasons for missing ones, to fit a terminal. */
export function briefTables(cells: readonly Cell[], isPartial: boolean): readonly Table[] {
  const tables = conditionTables(cells, isPartial).filter(({ title }) => title !== memoryTitle);
  return tables.map(({ rows, ...table }) => ({
    ...table,
    rows: rows.slice(0, briefRowsMax),
    ...(rows.length > briefRowsMax && {
      title: `${table.title} (${briefRowsMax} of ${rows.length}; --verbose prints all)`,
    }),
  }));
}

/** The ratios of speed and of memory, followed by the reasons for the missing ones. */
export function conditionTables(cells: readonly Cell[], isPartial = false): readonly Table[] {
  const [own, ...peers] = cells[0]?.sides ?? [];
  const rows = worstFirst(cells).map((cell) => [
    cell.condition,
    cell.load,
    ...cell.sides.map((side) => figureText(cell, side)),
    ...cell.sides.slice(1).map((peer) => ratioText(cell, peer)),
  ]);

  const replaced = cells.reduce((sum, { replacedRounds = 0 }) => sum + replacedRounds, 0);
  const notes = [
    `Above 1, ${own?.name} is faster. Each figure is the median of the rounds, and each ratio that of two figures. The steady loads compare the mean latency, and the others the throughput.`,
  ];
  if (replaced > 0) notes.push(`Disturbed rounds that were replaced: ${replaced}.`);
  notes.push(...explainMarks(cells));

  const ratios: Table = {
    title: `${isPartial ? "PARTIAL: " : ""}Speed under each condition, worst first`,
    head: [
      "condition",
      "load",
      own?.name ?? "",
      ...peers.map(({ name }) => name),
      ...peers.map(({ name }) => `ratio of ${own?.name} to ${name}`),
    ],
    rows,
    isText: true,
    note: notes.join(" "),
  };

  const reasons = reasonRows(cells);
  const head = ["where", "server", "reason"];
  const missing = { title: "Failed or not measured", head, rows: reasons, isText: true };
  return [ratios, memoryTable(cells, ratios.head), missing].filter(({ rows }) => rows.length > 0);
}

/** A sentence that explains the marks in these cells, if they have any. */
export function explainMarks(cells: readonly Cell[]): readonly string[] {
  const used = new Set<string>(
    cells.flatMap((cell) =>
      cell.sides
        .slice(1)
        .flatMap((peer) => (computeSpeedRatio(cell, peer) ? findMarks(cell, peer) : [])),
    ),
  );
  const legend = Object.entries(marks).flatMap(([mark, text]) =>
    used.has(mark) ? [`(${mark}) ${text}`] : [],
  );
  return legend.length > 0 ? [`Marks: ${legend.join("; ")}.`] : [];
}

function memoryTable(cells: readonly Cell[], head: Table["head"]): Table {
  const computeRatios = (cell: Cell): readonly (number | undefined)[] =>
    cell.sides.slice(1).map((peer) => computeMemoryRatio(cell, peer)?.estimate);
  const findHighestRatio = (cell: Cell): number =>
    Math.max(0, ...computeRatios(cell).map((ratio) => ratio ?? 0));

  const rows = cells
    .filter(({ sides }) => sides.some((side) => computePeakMemory(side) !== undefined))
    .toSorted((a, b) => findHighestRatio(b) - findHighestRatio(a))
    .map((cell) => [
      cell.condition,
      cell.load,
      ...cell.sides.map(memoryText),
      ...computeRatios(cell).map((ratio) => (ratio === undefined ? "-" : digits(ratio))),
    ]);

  return {
    title: memoryTitle,
    head,
    rows,
    isText: true,
    note: `The anonymous memory of the largest member, including what earlier loads left. Below 1, ${cells[0]?.sides[0]?.name} uses less.`,
  };
}

export function memoryText(side: Side): string {
  const peak = computePeakMemory(side);
  return peak === undefined ? "-" : `${integerText(peak)} MiB`;
}

/** One sentence about a finished cell. With --json, nothing else says why figures are missing. */
export function cellText(cell: Cell): string {
  const sides = cell.sides[0]?.unavailable ? cell.sides.slice(0, 1) : cell.sides;
  const texts = sides.map((side) => {
    if (side.unavailable) return `not measured (${side.unavailable})`;
    if (hasFailed(side)) return `FAILED (${failureOf(side)})`;
    const memory = computePeakMemory(side) === undefined ? "" : ` in ${memoryText(side)}`;
    return figureText(cell, side) + memory;
  });
  return `${cell.load}, ${cell.condition}: ${texts.join(" against ")}`;
}

export function figureText(cell: Cell, side: Side): string {
  if (hasFailed(side)) return "FAILED";
  const median = computeMedianFigure(cell, side);
  if (median === undefined) return "-";
  return `${digits(median)}${cell.isFixedRate ? " ms" : "/s"}`;
}

export function ratioText(cell: Cell, peer: Side): string {
  const ratio = computeSpeedRatio(cell, peer);
  if (ratio !== undefined) return [digits(ratio.estimate), ...findMarks(cell, peer)].join(" ");
  if (hasFailed(peer)) return "peer failed";
  return cell.sides[0] && hasFailed(cell.sides[0]) ? "-" : "not measured";
}

function reasonRows(cells: readonly Cell[]): readonly (readonly string[])[] {
  const rows = cells.flatMap(({ condition, load, sides }) =>
    sides.flatMap((side) => {
      if (side.unavailable) return [[condition, side.name, `not measured: ${side.unavailable}`]];
      return hasFailed(side) ? [[`${condition}\n${load}`, side.name, failureOf(side) ?? ""]] : [];
    }),
  );

  const distinctRows = new Map(rows.map((row) => [row.join(), row]));
  return [...distinctRows.values()];
}
