// The verdict of `bench conditions` against each peer.
import {
  type CaseRatio,
  formatCase,
  formatConclusion,
  singleRunsDoubt,
} from "../report/conclusion.ts";
import {
  type Cell,
  computeMemoryRatio,
  computeSpeedRatio,
  findMarks,
  hasFailed,
  type Side,
} from "./cells.ts";
import { type Figure, findDifference, hasUnconfirmedDifference } from "./confirmation.ts";
import { figureText, memoryText } from "./table.ts";

export function concludeFromCells(cells: readonly Cell[], isPartial: boolean): readonly string[] {
  const [first = "", ...peers] = cells[0]?.sides.map(({ name }) => name) ?? [];
  return peers.map((second, at) => {
    const pairs = cells.flatMap((cell) => {
      const own = cell.sides[0];
      const peer = cell.sides[at + 1];
      return own && peer ? { cell, own, peer, name: `${cell.load} with ${cell.condition}` } : [];
    });

    const ratios = (figure: Figure): readonly CaseRatio[] =>
      pairs.flatMap(({ cell, own, peer, name }) => {
        const ratio =
          figure === "speed" ? computeSpeedRatio(cell, peer) : computeMemoryRatio(cell, peer);
        if (ratio === undefined) return [];

        const finding = findDifference(cell, peer, figure);
        const isMarked = figure === "speed" && findMarks(cell, peer).length > 0;
        const formatFigure = (side: Side): string =>
          figure === "speed" ? figureText(cell, side) : memoryText(side);
        return {
          name,
          text: formatCase(ratio.estimate, formatFigure(own), formatFigure(peer)),
          ratio: ratio.estimate,
          isNoise: finding === "none",
          isInconclusive: isMarked || finding === "unconfirmed",
        };
      });

    const isUnconfirmed = pairs.some(({ cell, peer }) => hasUnconfirmedDifference(cell, [peer]));
    const marked = pairs.filter(({ cell, peer }) => findMarks(cell, peer).length > 0).length;
    const missing = new Set(
      pairs.flatMap(({ cell, own, peer }) =>
        own.unavailable || peer.unavailable ? cell.condition : [],
      ),
    );

    return formatConclusion({
      first,
      second,
      measures: [
        { name: "speed", better: "higher", ratios: ratios("speed") },
        { name: "peak memory", better: "lower", ratios: ratios("memory") },
      ],
      failures: pairs.flatMap(({ own, peer, name }) =>
        [own, peer].filter(hasFailed).map((side) => ({ side: side.name, name })),
      ),
      doubts: [
        isPartial && "the command ended early",
        missing.size > 0 && `${[...missing].join(", ")} could not be applied on this machine`,
        isUnconfirmed && "no time was left to confirm differences on new clusters",
        marked > 0 && `see the marks of ${marked} of ${cells.length} cells`,
        pairs.every(({ own }) => own.runs.length === 1) && singleRunsDoubt,
      ],
    });
  });
}
