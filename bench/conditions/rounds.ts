// Decides which rounds of a cell are measured, within the time limit of the whole command.
import { type Cell, hasFailed, isInDoubt, roundToReplace, type Tolerances } from "./cells.ts";
import type { Load } from "./plan.ts";

/** Of each cell, so that one noisy cell does not use the time that earlier ones left. */
const furtherRoundsMax = 3;

/** Gives each cell a share of the time. What a cell does not use is left to the later ones. */
export class Schedule {
  readonly #loads: readonly Load[];
  readonly #shareMs: number;
  #deadlineMs: number;

  constructor(startMs: number, limitMs: number, loads: readonly Load[], conditions: number) {
    this.#loads = loads;
    this.#shareMs =
      limitMs / conditions / loads.reduce((sum, load) => sum + this.#sharesOf(load), 0);
    this.#deadlineMs = startMs;
  }

  /** @returns the time by which the next cell should end. */
  next(load: Load): number {
    this.#deadlineMs += this.#sharesOf(load) * this.#shareMs;
    return this.#deadlineMs;
  }

  /** Starting and warming up clusters takes longer than the runs. */
  #sharesOf(load: Load): number {
    if (load.needsNewCluster) return 2;
    return load === this.#loads.find(({ needsNewCluster }) => !needsNewCluster) ? 2.5 : 1;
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

/** The planned rounds always run. Then a disturbed round is replaced, or a round is added if in doubt. */
export async function measureRounds(cell: Cell, plan: RoundPlan): Promise<void> {
  const { tolerances, deadlineMs, nowMs } = plan;
  let [rounds, roundMs] = [0, 0];
  const measure = async (round: number): Promise<void> => {
    const startMs = nowMs();
    await plan.measure(round);
    roundMs = nowMs() - startMs;
  };
  while (rounds < plan.rounds) await measure(rounds++);
  for (let i = 0; i < furtherRoundsMax && nowMs() + roundMs <= deadlineMs; i++) {
    if (cell.sides[0] && hasFailed(cell.sides[0])) return;
    const disturbed = roundToReplace(cell);
    if (disturbed !== undefined) cell.replacedRounds = (cell.replacedRounds ?? 0) + 1;
    else if (!isInDoubt(cell, tolerances)) return;
    await measure(disturbed ?? rounds++);
  }
}
