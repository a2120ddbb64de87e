// Schedules a member's work: one turn after the events of each event-loop iteration, and the ticks.
import { systemClock } from "../../base/system.ts";

interface LoopWork {
  readonly turn: () => void;
  /** Sends the waiting responses. It follows every turn. */
  readonly flush: () => void;
}

export class EventLoop {
  readonly #work: LoopWork;
  #ticker: NodeJS.Timeout | undefined;
  #turnTimer: NodeJS.Timeout | undefined;
  #timerDueMs = Number.POSITIVE_INFINITY;
  /** The earliest request since the last turn began. */
  #requestedMs = Number.POSITIVE_INFINITY;

  #isTurnDue = false;
  #isInTurn = false;
  #isScheduled = false;
  #isStopped = false;

  constructor(work: LoopWork) {
    this.#work = work;
  }

  /** Several requests within one iteration lead to one turn. */
  readonly requestTurn = (): void => {
    this.#isTurnDue = true;
    this.#schedule();
  };

  readonly requestFlush = (): void => {
    if (!this.#isInTurn) this.#schedule();
  };

  /** Only the earliest request is kept, and each turn repeats those that still apply. */
  readonly requestTurnIn = (ms: number): void => {
    const dueMs = systemClock.nowMs() + ms;
    this.#requestedMs = Math.min(this.#requestedMs, dueMs);
    if (dueMs <= this.#timerDueMs - 1) this.#setTimer(dueMs, ms);
  };

  startTicks(tickMs: number, onTick: () => void): void {
    this.#ticker = setInterval(onTick, tickMs);
  }

  stop(): void {
    this.#isStopped = true;
    clearInterval(this.#ticker);
    clearTimeout(this.#turnTimer);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#run);
  }

  readonly #run = (): void => {
    this.#isScheduled = false;
    if (this.#isStopped) return;

    if (this.#isTurnDue) {
      this.#isTurnDue = false;
      this.#requestedMs = Number.POSITIVE_INFINITY;
      this.#isInTurn = true;
      this.#work.turn();
      this.#isInTurn = false;
    }
    this.#work.flush();
  };

  #setTimer(dueMs: number, ms: number): void {
    if (this.#turnTimer !== undefined) clearTimeout(this.#turnTimer);
    this.#timerDueMs = dueMs;
    // Timers have a resolution of one millisecond, and Node warns about a negative delay.
    this.#turnTimer = setTimeout(this.#onTimer, Math.max(1, Math.ceil(ms)));
  }

  /**
   * A timer whose request was postponed or withdrawn is left running, since Node would wake the
   * thread for it anyway.
   */
  readonly #onTimer = (): void => {
    const dueMs = this.#requestedMs;
    this.#turnTimer = undefined;
    this.#timerDueMs = Number.POSITIVE_INFINITY;

    const leftMs = dueMs - systemClock.nowMs();
    if (leftMs < 1) this.requestTurn();
    else if (Number.isFinite(leftMs)) this.#setTimer(dueMs, leftMs);
  };
}
