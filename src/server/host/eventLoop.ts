// Schedules a member's work: one turn after the events of each event-loop iteration, and the ticks.

export class EventLoop {
  readonly #work: () => void;
  #ticker: NodeJS.Timeout | undefined;
  #turnTimer: NodeJS.Timeout | undefined;
  #turnDueMs = Number.POSITIVE_INFINITY;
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

  /** Only the earliest request is kept; its turn repeats the others. */
  readonly requestTurnIn = (ms: number): void => {
    // Timers have a resolution of one millisecond, and Node warns about a negative delay.
    const delayMs = Math.max(1, Math.ceil(ms));
    const dueMs = performance.now() + ms;
    if (dueMs > this.#turnDueMs - 1) return;
    this.#turnDueMs = dueMs;
    clearTimeout(this.#turnTimer);
    this.#turnTimer = setTimeout(() => {
      this.#turnDueMs = Number.POSITIVE_INFINITY;
      this.requestTurn();
    }, delayMs);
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
    this.#work();
  };
}
