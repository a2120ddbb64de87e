// Decides whether a difference in a cell is clear. Equal clusters differ in speed and memory for as
// long as they run, so more rounds on the same clusters cannot show that.
import { unpairedRatio } from "../ratio.ts";
import { groupBy } from "../sides.ts";
import { type Cell, memoryOperands, type Side, speedOperands } from "./cells.ts";

export type Figure = "speed" | "memory";
export type Finding = "none" | "unconfirmed" | "confirmed";

/** The number of clusters of each server that must show a difference. */
export const confirmingSets = 3;
/** Two clusters suffice for a difference of this factor. */
const largeFactor = 1.5;
/** Equal clusters often differ by less than this several times in a row. */
const factorMin: Readonly<Record<Figure, number>> = { speed: 1.05, memory: 1.1 };

/** The indexes of the rounds, grouped by the clusters that served them. */
export function groupRoundsBySet({ sides }: Cell): readonly (readonly number[])[] {
  const runs = sides[0]?.runs ?? [];
  return groupBy([...runs.keys()], (round) => runs[round]?.set);
}

export function findDifference(cell: Cell, peer: Side, figure: Figure): Finding {
  const [dividends, divisors] =
    figure === "speed" ? speedOperands(cell, peer) : memoryOperands(cell, peer);
  const ratios = groupRoundsBySet(cell).flatMap((rounds) => {
    const select = (values: readonly number[]) => rounds.flatMap((round) => values[round] ?? []);
    return unpairedRatio(select(dividends), select(divisors)) ?? [];
  });
  const allDifferBy = (factor: number): boolean =>
    ratios.every(({ estimate }) => estimate >= factor) ||
    ratios.every(({ estimate }) => estimate <= 1 / factor);

  if (ratios.length === 0 || !allDifferBy(factorMin[figure])) return "none";
  if (ratios.length > 1 && allDifferBy(largeFactor)) return "confirmed";

  // Memory also grows from round to round, which is not noise.
  if (figure === "speed" && unpairedRatio(dividends, divisors)?.isNoise) return "none";
  return ratios.length >= confirmingSets ? "confirmed" : "unconfirmed";
}

export function hasUnconfirmedDifference(cell: Cell, peers = cell.sides.slice(1)): boolean {
  const figures: readonly Figure[] = ["speed", "memory"];
  return peers.some((peer) =>
    figures.some((figure) => findDifference(cell, peer, figure) === "unconfirmed"),
  );
}
