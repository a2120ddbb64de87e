// The verdict of `bench conditions` against each peer.
import { type CaseRatio, conclusionOf, singleRunsDoubt } from "../report/conclusion.ts";
import { type Cell, hasFailed, marksOf, memoryRatioOf, ratioOf } from "./cells.ts";

export function conclusionOfCells(cells: readonly Cell[], isPartial: boolean): readonly string[] {
  const [first = "", ...peers] = cells[0]?.sides.map(({ name }) => name) ?? [];
  return peers.map((second, at) => {
    const pairs = cells.flatMap((cell) => {
      const [own, peer] = [cell.sides[0], cell.sides[at + 1]];
      return own && peer ? { cell, own, peer, name: `${cell.load} with ${cell.condition}` } : [];
    });
    const ratios = (of: typeof ratioOf): readonly CaseRatio[] =>
      pairs.flatMap(({ cell, peer, name }) => {
        const ratio = of(cell, peer);
        // The marks concern the speed.
        const isInconclusive = of === ratioOf && marksOf(cell, peer).length > 0;
        return ratio ? { ...ratio, name, ratio: ratio.estimate, isInconclusive } : [];
      });
    const marked = pairs.filter(({ cell, peer }) => marksOf(cell, peer).length > 0).length;
    const missing = new Set(
      pairs.flatMap(({ cell, own, peer }) =>
        own.unavailable || peer.unavailable ? cell.condition : [],
      ),
    );
    return conclusionOf({
      first,
      second,
      measures: [
        { name: "speed", better: "higher", ratios: ratios(ratioOf) },
        { name: "peak memory", better: "lower", ratios: ratios(memoryRatioOf) },
      ],
      failures: pairs.flatMap(({ own, peer, name }) =>
        [own, peer].filter(hasFailed).map((side) => ({ side: side.name, name })),
      ),
      doubts: [
        isPartial && "the command ended early",
        missing.size > 0 && `${[...missing].join(", ")} could not be applied on this machine`,
        marked > 0 && `see the marks of ${marked} of ${cells.length} cells`,
        pairs.every(({ own }) => own.runs.length === 1) && singleRunsDoubt,
      ],
    });
  });
}
