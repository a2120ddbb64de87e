// Decides how much time the background tasks get in a turn. All tasks follow this one rule:
//
// - An idle member takes long steps, which cost least. So does one with a heavy load, whose
//   requests mostly wait for each other.
// - Any other member takes short steps, because a request needs several turns and waits for a step
//   in each. When a request or a round begins, maintenance also pauses briefly, which leaves the
//   processors to the other threads that the request needs.
// - Background work keeps `backgroundShare` of the time. The time that it is owed is its credit,
//   and it normally receives that time between two requests. If the credit exceeds `deferredMsMax`,
//   the load leaves too few such gaps. Then nothing pauses, and the steps grow.
// - Beside maintenance, the steps of tasks that serve clients do not count towards that share.

/** The time for all tasks in one turn. A step always makes some progress, even after it. */
export const shortStepMs = 0.5;
export const longStepMs = 5;

/** A longer pause gains nothing: the request then waits for a disk, a peer or a paused task. */
export const pauseMsMax = 8;

/** The share of the time that tasks get while they are ready. */
const backgroundShare = 0.4;
/** The credit that may wait for a gap between requests. */
const deferredMsMax = 30;

/** If other work makes the turns very long, a step may take this share of the wait before it. */
const overloadShare = 0.25;
export const stepMsMax = 20;

/** A load counts for this long after it was seen, since the next request cannot interrupt a step. */
export const activeMs = 100;
/** The least that the steps of a turn are charged, also if the clock has not advanced. */
const chargedMsMin = 1 / 32;

/**
 * - "heavy": many requests are in progress.
 * - "waiting": a few requests are in progress, or a round of Raft is.
 * - "served": none is, but one has ended since the last turn.
 */
export type Demand = "none" | "served" | "waiting" | "heavy";

interface StepsReport {
  /** The time of the steps that count towards the share; undefined if there were none. */
  readonly tookMs: number | undefined;
  /** The time of the other steps. */
  readonly waitedMs: number;
  /** Whether a task could continue after the turn. */
  readonly hasReady: boolean;
}

export class BackgroundPace {
  /** Whether the steps of this turn are shorter than those of an idle member. */
  isShort = false;
  /** Whether maintenance takes no step in this turn. */
  isPaused = false;
  /** See `ReadBounds.shouldYield`. The member sets it. */
  shouldReadsYield = (): boolean => false;

  #creditMs = 0;
  #activeUntilMs = Number.NEGATIVE_INFINITY;
  #heavyUntilMs = Number.NEGATIVE_INFINITY;
  /** When the pause for the requests in progress ends; undefined if there are none. */
  #pauseEndMs: number | undefined;
  /** The end of the last turn, if it left a task ready. */
  #readySinceMs: number | undefined;

  /** @returns the time for the steps of this turn. */
  beginSteps(nowMs: number, demand: Demand): number {
    const waitedMs = nowMs - (this.#readySinceMs ?? nowMs);
    this.#addCredit(backgroundShare * waitedMs);
    if (demand !== "none") this.#activeUntilMs = nowMs + activeMs;
    if (demand === "heavy") this.#heavyUntilMs = nowMs + activeMs;
    const isLightLoad = nowMs < this.#activeUntilMs && nowMs >= this.#heavyUntilMs;

    // A step earns credit too, so it may last longer than the credit.
    const owedMs = (this.#creditMs - deferredMsMax) / (1 - backgroundShare);
    const shortestMs = isLightLoad ? shortStepMs : longStepMs;
    const longestMs = Math.min(Math.max(longStepMs, overloadShare * waitedMs), stepMsMax);
    const budgetMs = Math.min(Math.max(shortestMs, owedMs), longestMs);

    this.isShort = budgetMs < longStepMs;
    this.#pauseEndMs = demand === "waiting" ? (this.#pauseEndMs ?? nowMs + pauseMsMax) : undefined;
    this.isPaused = isLightLoad && owedMs < 0 && this.pauseLeftMs(nowMs) > 0;
    return budgetMs;
  }

  endSteps(nowMs: number, { tookMs, waitedMs, hasReady }: StepsReport): void {
    const chargedMs = tookMs === undefined ? 0 : Math.max(tookMs, chargedMsMin);
    this.#addCredit(backgroundShare * waitedMs - (1 - backgroundShare) * chargedMs);
    this.#readySinceMs = hasReady ? nowMs : undefined;
  }

  /** The time until a pause ends, if the request does not end first. */
  pauseLeftMs(nowMs: number): number {
    return (this.#pauseEndMs ?? nowMs) - nowMs;
  }

  #addCredit(ms: number): void {
    this.#creditMs = Math.min(Math.max(this.#creditMs + ms, 0), deferredMsMax + stepMsMax);
  }
}
