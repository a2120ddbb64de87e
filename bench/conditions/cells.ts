// A cell is one load under one condition. This file compares its rounds with those of each peer.
import { minOf } from "../../src/base/collections/extremes.ts";
import { classifyFailure, failedCount } from "../failures.ts";
import { computeSpread, computeStandardError, type Ratio, unpairedRatio } from "../ratio.ts";
import { type BenchResult, generatorBusyMax } from "../result.ts";
import { wasDisturbed } from "../warnings.ts";

export interface Cell {
  readonly condition: string;
  readonly load: string;
  /** Whether the load has a fixed rate, so that its figure is the mean latency. */
  readonly isFixedRate: boolean;
  /** Quorlet, followed by the peers. */
  readonly sides: readonly Side[];
  /** How many disturbed rounds were measured again. */
  replacedRounds?: number;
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

/** This limit applies to the logarithm of a ratio. Two rounds reach it if they differ by 25%. */
const standardErrorMax = Math.log(1.25) / 2;
/** Large writes to a virtual disk alone caused this share of steal time on two cores. */
const ownStealShareMax = 0.12;

export const hasFailed = ({ error, runs }: Side): boolean =>
  error !== undefined || runs.some((run) => failedCount(run) > 0);

const listFigures = ({ isFixedRate }: Cell, { runs }: Side): readonly number[] =>
  runs.filter(({ done }) => done > 0).map((run) => (isFixedRate ? run.latencyMs.mean : run.perSec));

const peaksOf = ({ runs }: Side): readonly number[] =>
  runs.flatMap(({ peakMemoryMiB }) => peakMemoryMiB ?? []);

export const computeMedianFigure = (cell: Cell, side: Side): number | undefined =>
  computeSpread(listFigures(cell, side))?.median;

export const computePeakMemory = (side: Side): number | undefined =>
  computeSpread(peaksOf(side))?.median;

/** Quorlet's speed divided by the peer's. Undefined if either side failed. */
export const computeSpeedRatio = (cell: Cell, peer: Side): Ratio | undefined =>
  unpairedRatio(...speedOperands(cell, peer));

/** Quorlet's peak memory divided by the peer's. Undefined if either side failed. */
export const computeMemoryRatio = (cell: Cell, peer: Side): Ratio | undefined =>
  unpairedRatio(...memoryOperands(cell, peer));

type Operands = readonly [dividends: readonly number[], divisors: readonly number[]];

/** The n-th value of one side divided by the n-th of the other. */
const pairedRatios = (...[dividends, divisors]: Operands): readonly number[] =>
  dividends.slice(0, divisors.length).map((dividend, at) => dividend / (divisors[at] ?? 0));

function operands(cell: Cell, peer: Side, select: (side: Side) => readonly number[]): Operands {
  const [own] = cell.sides;
  if (own === undefined || hasFailed(own) || hasFailed(peer)) return [[], []];
  return [select(own), select(peer)];
}

export const memoryOperands = (cell: Cell, peer: Side): Operands => operands(cell, peer, peaksOf);

export function speedOperands(cell: Cell, peer: Side): Operands {
  const [own, other] = operands(cell, peer, (side) => listFigures(cell, side));
  return cell.isFixedRate ? [other, own] : [own, other];
}

/** Unlike the range of the rounds, the standard error falls when further rounds agree. */
function disagrees(cell: Cell, peer: Side): boolean {
  const logs = pairedRatios(...speedOperands(cell, peer)).map(Math.log);
  return computeStandardError(logs) > standardErrorMax;
}

/** Up to a limit, steal time that occurs in all rounds is attributed to the server's own I/O. */
function disturbedRounds({ runs }: Side): readonly number[] {
  const common = runs.length > 1 ? minOf(runs.map(({ stealCores = 0 }) => stealCores)) : 0;
  return runs.flatMap((run, round) => {
    const own = Math.min(common, ownStealShareMax * run.machine.cores);
    return wasDisturbed({ ...run, stealCores: (run.stealCores ?? 0) - own }) ? [round] : [];
  });
}

/** Returns the first disturbed round, whatever its figures, that neither failed nor stalled. */
export function roundToReplace({ sides }: Cell): number | undefined {
  const hasFailedOrStalled = (round: number): boolean =>
    sides.some(({ runs }) => runs[round] && classifyFailure(runs[round]));
  return sides.flatMap(disturbedRounds).find((round) => !hasFailedOrStalled(round));
}

/** The reasons to distrust a ratio, by their mark in the table. */
export const marks = {
  "~": `the rounds disagree, with a standard error above ${Math.round(100 * standardErrorMax)}%`,
  "!": "the hypervisor or another process took CPU time",
  g: "the load generator was saturated",
  s: "a run stalled for a second or more",
} as const;

export function findMarks(cell: Cell, peer: Side): readonly (keyof typeof marks)[] {
  const sides = [...cell.sides.slice(0, 1), peer];
  const runs = sides.flatMap((side) => side.runs);
  const applies = {
    "~": disagrees(cell, peer),
    "!": sides.flatMap(disturbedRounds).length > 0,
    g: runs.some(({ load }) => load.busy > generatorBusyMax),
    s: runs.some((run) => classifyFailure(run) === "STALLED"),
  };
  return (Object.keys(marks) as (keyof typeof marks)[]).filter((mark) => applies[mark]);
}

/** Sorts Quorlet's failures first, then by the lowest ratio, and cells without a ratio last. */
export function worstFirst(cells: readonly Cell[]): readonly Cell[] {
  const computeRank = (cell: Cell): number => {
    const [own, ...peers] = cell.sides;
    if (own && hasFailed(own)) return -1;
    const ratios = peers.flatMap((peer) => computeSpeedRatio(cell, peer)?.estimate ?? []);
    return computeSpread(ratios)?.min ?? Number.MAX_VALUE;
  };
  return cells.toSorted((a, b) => computeRank(a) - computeRank(b));
}

/** A loss counts only if every round has it, because one slow round among many is expected. */
export function describeLosses(
  cell: Cell,
  { lossMax, memoryGrowthMax }: Tolerances,
): readonly string[] {
  const losses: string[] = [];
  for (const peer of cell.sides.filter(({ isBaseline }) => isBaseline)) {
    const speed = computeSpeedRatio(cell, peer);
    const memory = computeMemoryRatio(cell, peer);
    const speeds = pairedRatios(...speedOperands(cell, peer));
    const peaks = pairedRatios(...memoryOperands(cell, peer));

    if (speed && lossMax !== undefined && speeds.every((ratio) => ratio < 1 - lossMax / 100)) {
      losses.push(`${(100 * (1 - speed.estimate)).toFixed(0)}% slower than ${peer.name}`);
    }
    if (memory && peaks.every((ratio) => ratio > 1 + (memoryGrowthMax ?? Infinity) / 100)) {
      losses.push(`${(100 * (memory.estimate - 1)).toFixed(0)}% more memory than ${peer.name}`);
    }
  }
  return losses;
}

/** Whether another round could change the conclusion. */
export const isInDoubt = (cell: Cell, tolerances: Tolerances): boolean =>
  describeLosses(cell, tolerances).length > 0 ||
  cell.sides.slice(1).some((peer) => disagrees(cell, peer));

export const failureOf = ({ error, runs }: Side): string | undefined =>
  error ?? runs.flatMap(({ errors }) => Object.keys(errors))[0];

/** Lists the reasons for exit code 1. A peer may fail, since it can have a defect now fixed. */
export function findCellViolations(
  cells: readonly Cell[],
  tolerances: Tolerances,
): readonly string[] {
  const found = worstFirst(cells).flatMap((cell) => {
    const [own] = cell.sides;
    const reasons = own && hasFailed(own) ? [failureOf(own)] : describeLosses(cell, tolerances);
    return reasons.map((reason) => `${cell.load}, ${cell.condition}: ${reason}`);
  });
  if (found.length > 0) return found;

  const isRelevant = (peer: Side): boolean => peer.isBaseline || !hasTolerance(tolerances);
  const isCompared = (cell: Cell): boolean =>
    cell.sides.slice(1).some((peer) => isRelevant(peer) && computeSpeedRatio(cell, peer));
  return cells.some(isCompared) ? [] : ["no cell could be compared"];
}
