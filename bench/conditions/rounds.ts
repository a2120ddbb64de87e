// Decides which rounds of a cell are measured, within the time limit of the whole command.
import {
  type Cell,
  describeLosses,
  hasFailed,
  isInDoubt,
  roundToReplace,
  type Tolerances,
} from "./cells.ts";
import { confirmingSets, groupRoundsBySet, hasUnconfirmedDifference } from "./confirmation.ts";
import type { Condition, Load } from "./plan.ts";

/** The limit is per cell, so that one noisy cell does not use the time that earlier ones left. */
const furtherRoundsMax = 3;

/** Gives each cell a share of the time. What a cell does not use is left to the later ones. */
export class Schedule {
  readonly #loads: readonly Load[];
  readonly #shareMs: number;
  #deadlineMs: number;

  constructor(
    startMs: number,
    limitMs: number,
    loads: readonly Load[],
    conditions: readonly Condition[],
  ) {
    this.#loads = loads;
    const shares = conditions.flatMap((one) => loads.map((load) => this.#countShares(one, load)));
    this.#shareMs = limitMs / shares.reduce((sum, share) => sum + share);
    this.#deadlineMs = startMs;
  }

  /** @returns the time by which the next cell should end. */
  next(condition: Condition, load: Load): number {
    this.#deadlineMs += this.#countShares(condition, load) * this.#shareMs;
    return this.#deadlineMs;
  }

  /** The time by which the latest cell should end. */
  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  postpone(ms: number): void {
    this.#deadlineMs += ms;
  }

  /** Preparing clusters takes longer than the runs, especially with little CPU or no cache. */
  #countShares({ options }: Condition, load: Load): number {
    const firstWarm = this.#loads.find(({ needsNewCluster }) => !needsNewCluster);
    const conditionFactor = options.cpuLimit || options.uncached ? 1.3 : 1;

    if (load.needsNewCluster) return 1.5 * conditionFactor;
    if (load === firstWarm) return 2.25 * conditionFactor;
    return conditionFactor;
  }
}

interface RoundPlan {
  readonly rounds: number;
  readonly tolerances: Tolerances;
  readonly deadlineMs: number;
  nowMs(): number;
  /** Stores a run of each side at this index. */
  measure(round: number): Promise<void>;
}

/** Runs the planned rounds. If time is left, replaces disturbed rounds or adds some if in doubt. */
export async function measureRounds(cell: Cell, plan: RoundPlan): Promise<void> {
  const { tolerances, deadlineMs, nowMs } = plan;
  let rounds = 0;
  let roundMs = 0;
  const measure = async (round: number): Promise<void> => {
    const startMs = nowMs();
    await plan.measure(round);
    roundMs = nowMs() - startMs;
  };

  for (; rounds < plan.rounds; rounds++) await measure(rounds);

  for (let i = 0; i < furtherRoundsMax && nowMs() + roundMs <= deadlineMs; i++) {
    if (cell.sides[0] && hasFailed(cell.sides[0])) return;

    const disturbed = roundToReplace(cell);
    if (disturbed !== undefined) {
      cell.replacedRounds = (cell.replacedRounds ?? 0) + 1;
      await measure(disturbed);
    } else if (isInDoubt(cell, tolerances)) {
      await measure(rounds);
      rounds++;
    } else {
      return;
    }
  }
}

export interface MeasuredCell {
  readonly cell: Cell;
  readonly load: Load;
}

/**
 * Selects the cells of a condition that get a round on new clusters. A loss that would fail the
 * command gets one even if no time is left.
 */
export function selectForConfirmation(
  measured: readonly MeasuredCell[],
  tolerances: Tolerances,
  hasTime: boolean,
): readonly MeasuredCell[] {
  const needsRound = ({ cell }: MeasuredCell): boolean => {
    if (groupRoundsBySet(cell).length >= confirmingSets) return false;
    return (
      describeLosses(cell, tolerances).length > 0 || (hasTime && hasUnconfirmedDifference(cell))
    );
  };

  // The memory of a shared cluster includes what the earlier loads left, so they run again too.
  const last = measured.findLastIndex(needsRound);
  return measured.filter((one, at) => {
    const precedes = at < last && !one.load.needsNewCluster && !one.cell.sides.some(hasFailed);
    return precedes || needsRound(one);
  });
}
