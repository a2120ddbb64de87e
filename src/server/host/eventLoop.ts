// Schedules a member's work: one turn after the events of each event-loop iteration, and the ticks.

/** A turn timer that would fire this much too early is set again, which costs less than the turn. */
const earlyMsMax = 5;

export class EventLoop {
  readonly #work: () => void;
  #ticker: NodeJS.Timeout | undefined;
  #turnTimer: NodeJS.Timeout | undefined;
  #turnDueMs = Number.POSITIVE_INFINITY;
  /** The earliest request since the last turn began. */
  #requestedMs = Number.POSITIVE_INFINITY;
  #isTurnRequested = false;
  #isStopped = false;

  /** @param work runs the member's turn and flushes the responses. */
  constructor(work: () => void) {
    this.#work = work;
  }

  /** Several requests within one iteration lead to one turn. */
  readonly requestTurn = (): void => {
    if (this.#isTurnRequested) return;
    this.#isTurnRequested = true;
    setImmediate(this.#turn);
  };

  /** Only the earliest request is kept, and each turn repeats those that still apply. */
  readonly requestTurnIn = (ms: number): void => {
    const dueMs = performance.now() + ms;
    this.#requestedMs = Math.min(this.#requestedMs, dueMs);
    if (dueMs <= this.#turnDueMs - 1) this.#setTimer(dueMs, ms);
  };

  startTicks(tickMs: number, onTick: () => void): void {
    this.#ticker = setInterval(onTick, tickMs);
  }

  stop(): void {
    this.#isStopped = true;
    clearInterval(this.#ticker);
    clearTimeout(this.#turnTimer);
  }

  readonly #turn = (): void => {
    this.#isTurnRequested = false;
    if (this.#isStopped) return;
    this.#requestedMs = Number.POSITIVE_INFINITY;
    this.#work();
    const dueMs = this.#requestedMs;
    if (Number.isFinite(dueMs) && dueMs > this.#turnDueMs + earlyMsMax)
      this.#setTimer(dueMs, dueMs - performance.now());
  };

  #setTimer(dueMs: number, ms: number): void {
    this.#turnDueMs = dueMs;
    clearTimeout(this.#turnTimer);
    // Timers have a resolution of one millisecond, and Node warns about a negative delay.
    this.#turnTimer = setTimeout(this.#onTimer, Math.max(1, Math.ceil(ms)));
  }

  readonly #onTimer = (): void => {
    this.#turnDueMs = Number.POSITIVE_INFINITY;
    this.requestTurn();
  };
}
