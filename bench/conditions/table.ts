// The table of `bench conditions`.
import { digits, type Table } from "../report/table.ts";
import {
  type Cell,
  failureOf,
  hasFailed,
  marks,
  marksOf,
  medianOf,
  ratioOf,
  type Side,
  worstFirst,
} from "./cells.ts";

/** The ratios, followed by the reasons for the missing ones. */
export function conditionTables(cells: readonly Cell[], isPartial = false): readonly Table[] {
  const [own, ...peers] = cells[0]?.sides ?? [];
  // Further peers leave no room for their own figures.
  const hasDetails = peers.length === 1;
  const rows = worstFirst(cells).map((cell) => [
    cell.condition,
    cell.load,
    ...cell.sides.slice(0, hasDetails ? 2 : 1).map((side) => figureText(cell, side)),
    ...cell.sides.slice(1).map((peer) => ratioText(cell, peer)),
  ]);
  const used = new Set<string>(
    cells.flatMap((cell) =>
      cell.sides.slice(1).flatMap((peer) => (ratioOf(cell, peer) ? marksOf(cell, peer) : [])),
    ),
  );
  const legend = Object.entries(marks).flatMap(([mark, text]) =>
    used.has(mark) ? [`(${mark}) ${text}`] : [],
  );
  const ratios: Table = {
    title: `${isPartial ? "PARTIAL: " : ""}Speed under each condition, worst first`,
    head: [
      "condition",
      "load",
      own?.name ?? "",
      ...peers.flatMap(({ name }) => (hasDetails ? [name, "ratio"] : [`ratio to ${name}`])),
    ],
    rows,
    isText: true,
    note: [
      `Above 1, ${own?.name} is faster. Each ratio is the median of those of the rounds. The steady loads compare the mean latency, and the others the throughput.`,
      ...(legend.length > 0 ? [`Marks: ${legend.join("; ")}.`] : []),
    ].join(" "),
  };
  const reasons = reasonRows(cells);
  const head = ["where", "server", "reason"];
  return reasons.length === 0
    ? [ratios]
    : [ratios, { title: "Failed or not measured", head, rows: reasons, isText: true }];
}

/** One sentence about a finished cell. With --json, nothing else says why figures are missing. */
export function cellText(cell: Cell): string {
  const sides = cell.sides[0]?.unavailable ? cell.sides.slice(0, 1) : cell.sides;
  const texts = sides.map((side) => {
    if (side.unavailable) return `not measured (${side.unavailable})`;
    return hasFailed(side) ? `FAILED (${failureOf(side)})` : figureText(cell, side);
  });
  return `${cell.load}, ${cell.condition}: ${texts.join(" against ")}`;
}

function figureText(cell: Cell, side: Side): string {
  if (hasFailed(side)) return "FAILED";
  const median = medianOf(cell, side);
  if (median === undefined) return "-";
  return `${digits(median)}${cell.isFixedRate ? " ms" : "/s"}`;
}

function ratioText(cell: Cell, peer: Side): string {
  const ratio = ratioOf(cell, peer);
  if (ratio !== undefined) return [digits(ratio.median), ...marksOf(cell, peer)].join(" ");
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
  return [...new Map(rows.map((row) => [row.join(), row])).values()];
}
