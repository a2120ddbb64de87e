// A cell is one load under one condition. This file compares its rounds with those of each peer.
import { failedCount, verdictOf } from "../failures.ts";
import { type Spread, spreadOf } from "../pairs.ts";
import { type BenchResult, generatorBusyMax, wasDisturbed } from "../result.ts";

export interface Cell {
  readonly condition: string;
  readonly load: string;
  /** Whether the load has a fixed rate, so that its figure is the mean latency. */
  readonly isFixedRate: boolean;
  /** Quorlet, followed by the peers. */
  readonly sides: readonly Side[];
}

export interface Side {
  readonly name: string;
  /** Whether it is another build of Quorlet, to which the tolerances apply. */
  readonly isBaseline: boolean;
  readonly runs: BenchResult[];
  /** Why this machine cannot create the condition for this side. */
  unavailable?: string;
  /** What prevented a run, such as a failed warm-up. */
  error?: string;
}

/** The losses against another build of Quorlet that fail the command, in percent. */
export interface Tolerances {
  readonly lossMax?: number | undefined;
  readonly memoryGrowthMax?: number | undefined;
}

export const hasTolerance = ({ lossMax, memoryGrowthMax }: Tolerances): boolean =>
  (lossMax ?? memoryGrowthMax) !== undefined;

/** Rounds disagree if the highest ratio is more than this factor above the lowest. */
const agreementFactorMax = 1.25;

export const hasFailed = ({ error, runs }: Side): boolean =>
  error !== undefined || runs.some((run) => failedCount(run) > 0);

const figureOf = ({ isFixedRate }: Cell, run: BenchResult): number =>
  isFixedRate ? run.latencyMs.mean : run.perSec;

export const medianOf = (cell: Cell, { runs }: Side): number | undefined =>
  spreadOf(runs.filter(({ done }) => done > 0).map((run) => figureOf(cell, run)))?.median;

export const peakMemoryOf = ({ runs }: Side): number | undefined =>
  spreadOf(runs.flatMap(({ peakMemoryMiB }) => peakMemoryMiB ?? []))?.max;

/** Quorlet's speed divided by the peer's, round by round. Undefined if either side failed. */
export const ratioOf = (cell: Cell, peer: Side): Spread | undefined =>
  compareRounds(cell, peer, (run) => (cell.isFixedRate ? 1 / run.latencyMs.mean : run.perSec));

/** The same for the peak memory. */
export const memoryRatioOf = (cell: Cell, peer: Side): Spread | undefined =>
  compareRounds(cell, peer, (run) => run.peakMemoryMiB);

function compareRounds(
  { sides: [own] }: Cell,
  peer: Side,
  figure: (run: BenchResult) => number | undefined,
): Spread | undefined {
  if (own === undefined || hasFailed(own) || hasFailed(peer)) return undefined;
  return spreadOf(
    own.runs.flatMap((run, round) => {
      const other = peer.runs[round];
      if (other === undefined || run.done === 0 || other.done === 0) return [];
      const [dividend, divisor] = [figure(run), figure(other)];
      return dividend === undefined || divisor === undefined ? [] : [dividend / divisor];
    }),
  );
}

const disagrees = (ratio: Spread | undefined): boolean =>
  ratio !== undefined && ratio.max > agreementFactorMax * ratio.min;

/** The reasons to distrust a ratio, by their mark in the table. */
export const marks = {
  "~": `the ratios of the rounds differ by more than ${Math.round(100 * (agreementFactorMax - 1))}%`,
  "!": "the hypervisor or another process took CPU time",
  g: "the load generator was saturated",
  s: "a run stalled for a second or more",
} as const;

export function marksOf(cell: Cell, peer: Side): readonly (keyof typeof marks)[] {
  const runs = [...(cell.sides[0]?.runs ?? []), ...peer.runs];
  const applies = {
    "~": disagrees(ratioOf(cell, peer)),
    "!": runs.some(wasDisturbed),
    g: runs.some(({ load }) => load.busy > generatorBusyMax),
    s: runs.some((run) => verdictOf(run) === "STALLED"),
  };
  return (Object.keys(marks) as (keyof typeof marks)[]).filter((mark) => applies[mark]);
}

/** Quorlet's failures, then the lowest ratio to any peer, then the cells without a ratio. */
export function worstFirst(cells: readonly Cell[]): readonly Cell[] {
  const rankOf = (cell: Cell): number => {
    const [own, ...peers] = cell.sides;
    if (own && hasFailed(own)) return -1;
    const ratios = peers.flatMap((peer) => ratioOf(cell, peer)?.median ?? []);
    return spreadOf(ratios)?.min ?? Number.MAX_VALUE;
  };
  return cells.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/** A loss counts only if every round has it, because one slow round among so many is to be expected. */
function lossesOf(cell: Cell, { lossMax, memoryGrowthMax }: Tolerances): readonly string[] {
  const losses: string[] = [];
  for (const peer of cell.sides.filter(({ isBaseline }) => isBaseline)) {
    const [speed, memory] = [ratioOf(cell, peer), memoryRatioOf(cell, peer)];
    if (speed && lossMax !== undefined && speed.max < 1 - lossMax / 100)
      losses.push(`${(100 * (1 - speed.median)).toFixed(0)}% slower than ${peer.name}`);
    if (memory && memoryGrowthMax !== undefined && memory.min > 1 + memoryGrowthMax / 100)
      losses.push(`${(100 * (memory.median - 1)).toFixed(0)}% more memory than ${peer.name}`);
  }
  return losses;
}

/** Whether another round could change the conclusion. */
export const isInDoubt = (cell: Cell, tolerances: Tolerances): boolean =>
  lossesOf(cell, tolerances).length > 0 ||
  cell.sides.slice(1).some((peer) => disagrees(ratioOf(cell, peer)));

export const failureOf = ({ error, runs }: Side): string | undefined =>
  error ?? runs.flatMap(({ errors }) => Object.keys(errors))[0];

/** The reasons for exit code 1. A peer's failure is not one: it may be the defect that was fixed. */
export function violationsOf(cells: readonly Cell[], tolerances: Tolerances): readonly string[] {
  const found = worstFirst(cells).flatMap((cell) => {
    const [own] = cell.sides;
    const reasons = own && hasFailed(own) ? [failureOf(own)] : lossesOf(cell, tolerances);
    return reasons.map((reason) => `${cell.load}, ${cell.condition}: ${reason}`);
  });
  const isCompared = (cell: Cell): boolean =>
    cell.sides.some(
      (side, at) => at > 0 && (side.isBaseline || !hasTolerance(tolerances)) && ratioOf(cell, side),
    );
  return found.length > 0 || cells.some(isCompared) ? found : ["no cell could be compared"];
}
