// The speed and memory ratios of `bench conditions`, as matrices of loads and conditions.
import { digits, styledHtmlTable, type Table } from "../report/table.ts";
import { type Cell, computeMemoryRatio, computeSpeedRatio, hasFailed, type Side } from "./cells.ts";
import { explainMarks, ratioText } from "./table.ts";

interface HeatMap extends Table {
  /** The factor by which Quorlet is better, indexed by row and condition. */
  readonly advantages: readonly (readonly (number | undefined)[])[];
}

interface Entry {
  readonly text: string;
  readonly advantage?: number | undefined;
}

/** A ratio within this factor of 1 has no colour and no symbol. */
const evenFactorMax = 1 / 0.95;
const fullColourFactor = 3;

export function heatMaps(cells: readonly Cell[], isPartial = false): readonly HeatMap[] {
  const [own, ...peers] = cells[0]?.sides ?? [];
  return peers.flatMap(({ name }, at) => {
    const pairs = cells.map((cell) => ({
      ...cell,
      sides: cell.sides.filter((_, i) => i === 0 || i === at + 1),
    }));
    const title = (figure: string): string =>
      `${isPartial ? "PARTIAL: " : ""}${figure} of ${own?.name} divided by that of ${name}`;
    const symbol = `▼: ${own?.name} measured more than 5% worse; the verdict says whether that is clear.`;

    return [
      {
        title: title("Speed"),
        ...buildMatrix(pairs, speedEntry),
        note: ["Higher is better.", symbol, ...explainMarks(pairs)].join(" "),
      },
      {
        title: title("Peak memory"),
        ...buildMatrix(pairs, memoryEntry),
        note: `Lower is better. ${symbol}`,
      },
    ];
  });
}

const speedEntry = (cell: Cell, peer: Side): Entry => ({
  text: ratioText(cell, peer),
  advantage: computeSpeedRatio(cell, peer)?.estimate,
});

function memoryEntry(cell: Cell, peer: Side): Entry {
  const ratio = computeMemoryRatio(cell, peer)?.estimate;
  return { text: digits(ratio), advantage: ratio && 1 / ratio };
}

const isWorse = (advantage = 1): boolean => advantage < 1 / evenFactorMax;

function buildMatrix(
  cells: readonly Cell[],
  buildEntry: (cell: Cell, peer: Side) => Entry,
): Omit<HeatMap, "title"> {
  const loads = [...new Set(cells.map(({ load }) => load))];
  const conditions = [...new Set(cells.map(({ condition }) => condition))];
  const entries = loads.map((load) =>
    conditions.map((condition): Entry => {
      const cell = cells.find((one) => one.load === load && one.condition === condition);
      const [own, peer] = cell?.sides ?? [];
      if (!cell || !own || !peer) return { text: "-" };
      return hasFailed(own) ? { text: "FAILED", advantage: 0 } : buildEntry(cell, peer);
    }),
  );

  return {
    head: ["load", ...conditions],
    rows: entries.map((row, at) => [
      loads[at] ?? "",
      ...row.map(({ text, advantage }) => (isWorse(advantage) ? `▼ ${text}` : text)),
    ]),
    advantages: entries.map((row) => row.map(({ advantage }) => advantage)),
  };
}

export function heatMapsHtml(maps: readonly HeatMap[]): string {
  const tables = maps.map((map) =>
    styledHtmlTable(map, (row, column) => chooseStyle(map.advantages[row]?.[column - 1])),
  );
  return `<div class="heat">${tables.join("\n")}</div>`;
}

/** Most colour-blind readers can tell blue from orange. Losses are also bold and have a symbol. */
function chooseStyle(advantage = 1): string {
  if (!isWorse(advantage) && advantage <= evenFactorMax) return "";

  const strength = Math.min(1, Math.abs(Math.log(advantage)) / Math.log(fullColourFactor));
  const alpha = (0.12 + 0.48 * strength).toFixed(2);
  return isWorse(advantage)
    ? `background: rgb(230 110 0 / ${alpha}); font-weight: 700`
    : `background: rgb(40 120 220 / ${alpha})`;
}
