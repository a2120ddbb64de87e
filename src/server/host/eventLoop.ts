// Schedules a member's work: one turn after the events of each event-loop iteration, and the ticks.

export class EventLoop {
  readonly #work: () => void;
  #ticker: NodeJS.Timeout | undefined;
  #turnTimer: NodeJS.Timeout | undefined;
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

  readonly requestTurnIn = (ms: number): void => {
    this.#turnTimer ??= setTimeout(() => {
      this.#turnTimer = undefined;
      this.requestTurn();
    }, ms);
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
