// Schedules a member's work: one turn after the events of each event-loop iteration, and the ticks.
import { performance } from "node:perf_hooks";
import { systemClock } from "../../base/system.ts";

/** A run with more requests than this shows that events arrive together and are worth collecting ... */
export const lightRequestsMax = 4;
/** ... which is then assumed for this many runs. */
export const busyRuns = 32;

const resolved = Promise.resolve();

interface LoopWork {
  readonly turn: () => void;
  /** Sends the waiting responses. It follows every turn. */
  readonly flush: () => void;
  /** Receives their exceptions. In a microtask they would be rejections, which Node can be told to ignore. */
  readonly onError: (error: unknown) => void;
}

export class EventLoop {
  readonly #work: LoopWork;
  readonly #timing: { readonly idleTime?: number };
  #ticker: NodeJS.Timeout | undefined;
  #turnTimer: NodeJS.Timeout | undefined;
  #timerDueMs = Number.POSITIVE_INFINITY;
  /** The earliest request since the last turn began. */
  #requestedMs = Number.POSITIVE_INFINITY;
  #isTurnDue = false;
  #isInTurn = false;
  /** Requests since the last run began. */
  #requestCount = 0;
  #busyRunsLeft = 0;
  #idleTime: number | undefined;
  #isStopped = false;

  /** @param timing its `idleTime` grows whenever the thread sleeps. Some runtimes lack it. */
  constructor(work: LoopWork, timing: { readonly idleTime?: number } = performance.nodeTiming) {
    this.#work = work;
    this.#timing = timing;
  }

  /** Several requests within one iteration lead to one turn. */
  readonly requestTurn = (): void => {
    this.#isTurnDue = true;
    if (this.#requestCount++ === 0) this.#schedule();
  };

  readonly requestFlush = (): void => {
    if (!this.#isInTurn && this.#requestCount++ === 0) this.#schedule();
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

  /**
   * Under a light load, the event that woke the thread is usually alone, so the run follows it directly, which is
   * cheaper than `setImmediate`. That happens at most once per sleep: further events are collected as usual.
   */
  #schedule(): void {
    if (this.#busyRunsLeft === 0 && this.#hasSlept()) void resolved.then(this.#run);
    else setImmediate(this.#run);
  }

  #hasSlept(): boolean {
    const before = this.#idleTime;
    this.#idleTime = this.#timing.idleTime;
    return this.#idleTime !== before;
  }

  readonly #run = (): void => {
    if (this.#requestCount > lightRequestsMax) this.#busyRunsLeft = busyRuns;
    else if (this.#busyRunsLeft > 0) this.#busyRunsLeft--;
    this.#requestCount = 0;
    if (this.#isStopped) return;
    try {
      if (this.#isTurnDue) {
        this.#isTurnDue = false;
        this.#requestedMs = Number.POSITIVE_INFINITY;
        this.#isInTurn = true;
        this.#work.turn();
        this.#isInTurn = false;
      }
      this.#work.flush();
    } catch (error) {
      this.#work.onError(error);
    }
  };

  #setTimer(dueMs: number, ms: number): void {
    if (this.#turnTimer !== undefined) clearTimeout(this.#turnTimer);
    this.#timerDueMs = dueMs;
    // Timers have a resolution of one millisecond, and Node warns about a negative delay.
    this.#turnTimer = setTimeout(this.#onTimer, Math.max(1, Math.ceil(ms)));
  }

  /** A timer whose request was postponed or withdrawn is left running, since Node would wake the thread for it anyway. */
  readonly #onTimer = (): void => {
    const dueMs = this.#requestedMs;
    this.#turnTimer = undefined;
    this.#timerDueMs = Number.POSITIVE_INFINITY;
    const leftMs = dueMs - systemClock.nowMs();
    if (leftMs < 1) this.requestTurn();
    else if (Number.isFinite(leftMs)) this.#setTimer(dueMs, leftMs);
  };
}
