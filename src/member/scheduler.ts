// Runs the member's background tasks. In each turn, every task that is ready takes one step and
// gets an equal share of the remaining time budget. A step that asks for rows of a cold store is
// followed by the next when they are fetched.
//
// backgroundPace.ts sets the budget. A task keeps to it with `hasTime`, `repeat` or `fill`.

import type { Clock } from "../base/ports.ts";
import type { Task, Wait } from "../base/task.ts";
import { BackgroundPace, type Demand } from "./backgroundPace.ts";
import type { RowFetches } from "./reads/rowFetches.ts";

/** The rows of one call by `repeat`. They take a small part of the step. */
const partRows = { short: 32, long: 256 } as const;
/** The rows of all calls in one step, which limits it if the clock stands still. */
const repeatedRowsMax = 4_096;
/** The same limit for the steps of `fill`. */
const filledStepsMax = 16;

/** A task that can be started repeatedly, and runs at most once at a time. */
export interface Job {
  /** Does nothing while the task runs. */
  start(): void;
  /** Ends the task: at once, or after its step if called from within. */
  cancel(): void;
}

export interface JobOptions {
  /** The task is itself a request or a stream of a client, so it does not pause for others. */
  readonly servesClients?: boolean;
}

interface Running {
  readonly task: Task;
  readonly servesClients: boolean;
  wait: Wait;
  isFetching: boolean;
  /** Whether it could not continue after the last turn. */
  wasBlocked: boolean;
  readonly onFetched: () => void;
}

/** See `MemberPorts`. */
interface Ports {
  readonly clock: Clock;
  readonly requestTurn: () => void;
  readonly requestTurnIn?: (ms: number) => void;
}

export interface SchedulerOptions {
  /** A step also ends after this many rows, for clocks that stand still during a turn. */
  readonly stepRowsMax?: number | undefined;
  readonly fetches?: RowFetches;
  readonly pace?: BackgroundPace;
}

/** Whether a task could continue after a turn, and whether only a pause prevents that. */
type Readiness = "none" | "ready" | "paused";

/** Tasks belong to no client. */
const ownRequester = {};

export class Scheduler {
  /** Reports whether requests need the member. It is called once in each turn that has tasks. */
  demand = (): Demand => "none";

  readonly pace: BackgroundPace;
  readonly #ports: Ports;
  readonly #fetches: RowFetches | undefined;
  readonly #stepRowsMax: number;
  readonly #running = new Set<Running>();
  #current: Running | undefined;
  #deadlineMs = 0;
  #rows = 0;

  constructor(ports: Ports, { stepRowsMax, fetches, pace }: SchedulerOptions = {}) {
    this.pace = pace ?? new BackgroundPace();
    this.#ports = ports;
    this.#fetches = fetches;
    this.#stepRowsMax = stepRowsMax ?? Number.POSITIVE_INFINITY;
  }

  /** Called by a task after each row: whether its step may continue. */
  readonly hasTime = (): boolean => {
    this.#rows++;
    return this.#rows < this.#stepRowsMax && this.#ports.clock.nowMs() < this.#deadlineMs;
  };

  /**
   * Fills a step with work that is done a number of rows at a time.
   * @param work returns whether it can continue at once.
   * @returns its last result.
   */
  repeat(work: (rows: number) => boolean): boolean {
    const stepRows = Math.min(this.#stepRowsMax, repeatedRowsMax);
    const rows = Math.min(this.pace.isShort ? partRows.short : partRows.long, stepRows);

    for (let done = rows; work(rows); done += rows) {
      if (done >= stepRows || this.#fetches?.hasWanted === true) return true;
      if (this.#ports.clock.nowMs() >= this.#deadlineMs) return true;
    }
    return false;
  }

  /** Like `repeat`, for work that returns undefined until it has a result. */
  untilResult<T>(work: (rows: number) => T | undefined): T | undefined {
    let result: T | undefined;
    this.repeat((rows) => {
      result = work(rows);
      return result === undefined;
    });
    return result;
  }

  /** Wraps a task with very short steps, so that it takes several per turn while there is time. */
  *fill<T>(task: Task<T>): Task<T> {
    try {
      for (;;) {
        let step = task.next();
        for (let count = 1; !step.done && step.value === undefined; count++) {
          if (count >= filledStepsMax || !this.hasTime() || this.#fetches?.hasWanted) break;
          step = task.next();
        }

        if (step.done) return step.value;
        yield step.value;
      }
    } finally {
      (task as Task<unknown>).return(undefined);
    }
  }

  /** Whether the steps of this turn are shorter than those of an idle member. */
  get isShort(): boolean {
    return this.pace.isShort;
  }

  /** Whether any task is running or waiting. */
  get hasTasks(): boolean {
    return this.#running.size > 0;
  }

  job(create: () => Task, { servesClients = false }: JobOptions = {}): Job {
    let running: Running | undefined;
    return {
      start: () => {
        if (running !== undefined && this.#running.has(running)) return;
        running = this.#newRunning(create(), servesClients);
        this.#running.add(running);
        this.#ports.requestTurn();
      },
      cancel: () => {
        if (running !== undefined) this.#cancel(running);
      },
    };
  }

  /** Starts an asynchronous operation and waits for its callback. */
  *callback<T>(begin: (done: (result: T) => void) => void): Task<T | undefined> {
    let isDone = false;
    let result: T | undefined;
    begin((value) => {
      isDone = true;
      result = value;
      this.#ports.requestTurn();
    });

    yield () => isDone;
    return result;
  }

  /** Waits for that long, also if other turns come first. Meanwhile, the task is owed no time. */
  *sleep(ms: number): Task {
    const { clock, requestTurnIn } = this.#ports;
    if (requestTurnIn === undefined) return yield;

    const endMs = clock.nowMs() + ms;
    yield () => {
      const leftMs = endMs - clock.nowMs();
      // Timers have a resolution of one millisecond, and each turn must request its own.
      if (leftMs >= 1) requestTurnIn(leftMs);
      return leftMs < 1;
    };
  }

  /** @returns false if there was no task. */
  turn(): boolean {
    if (this.#running.size === 0) return false;

    const { clock, requestTurnIn } = this.#ports;
    const startMs = clock.nowMs();
    const budgetMs = this.pace.beginSteps(startMs, this.demand());
    // Without a timer, nothing would end a pause.
    const isPaused = this.pace.isPaused && requestTurnIn !== undefined;

    const ready = [...this.#running].filter((each) => mayStep(each, isPaused) && isReady(each));

    let nowMs = startMs;
    let clientsMs = 0;
    for (const [position, running] of ready.entries()) {
      this.#deadlineMs = nowMs + (startMs + budgetMs - nowMs) / (ready.length - position);
      // An earlier step may have taken what this task needs.
      if (isReady(running)) this.#step(running);

      const endMs = clock.nowMs();
      if (running.servesClients) clientsMs += endMs - nowMs;
      nowMs = endMs;
    }

    const next = this.#requestNextTurn(isPaused, nowMs);
    const hasMaintenance = next === "paused" || ready.some((each) => !each.servesClients);
    // Large reads must not use up the share of maintenance, which waits for their steps.
    const waitedMs = hasMaintenance ? clientsMs : 0;
    const tookMs = ready.length > 0 && next !== "paused" ? nowMs - startMs - waitedMs : undefined;
    this.pace.endSteps(nowMs, { tookMs, waitedMs, hasReady: next !== "none" });
    return true;
  }

  #requestNextTurn(isPaused: boolean, nowMs: number): Readiness {
    const { requestTurn, requestTurnIn = requestTurn } = this.#ports;
    let hasReady = false;
    let hasPaused = false;

    for (const running of this.#running) {
      running.wasBlocked = !isReady(running);
      if (running.wasBlocked) continue;

      const { wait } = running;
      if (!mayStep(running, isPaused)) {
        // Also for `nextEvent`, since this turn may have brought that event.
        hasPaused = true;
        requestTurnIn(Math.max(1, this.pace.pauseLeftMs(nowMs)));
      } else if (typeof wait !== "number") {
        hasReady = true;
        requestTurn();
      } else if (Number.isFinite(wait)) {
        requestTurnIn(wait);
      }
    }

    if (hasPaused) return "paused";
    return hasReady ? "ready" : "none";
  }

  /** Cancels all tasks. */
  stop(): void {
    for (const running of this.#running) this.#cancel(running);
    this.#fetches?.stop();
  }

  #newRunning(task: Task, servesClients: boolean): Running {
    const onFetched = (): void => {
      running.isFetching = false;
      if (this.#running.has(running)) this.#ports.requestTurn();
    };
    const running: Running = {
      task,
      servesClients,
      wait: undefined,
      isFetching: false,
      wasBlocked: false,
      onFetched,
    };
    return running;
  }

  #step(running: Running): void {
    this.#rows = 0;
    this.#current = running;
    const step = running.task.next();
    this.#current = undefined;

    running.isFetching = this.#fetches?.begin(ownRequester, running.onFetched) === true;
    if (step.done || !this.#running.has(running)) this.#cancel(running);
    else running.wait = step.value;
  }

  #cancel(running: Running): void {
    this.#running.delete(running);
    if (running !== this.#current) running.task.return();
  }
}

const isReady = ({ wait, isFetching }: Running): boolean =>
  !isFetching && (typeof wait !== "function" || wait());

/** A task whose condition has just become true does not pause, since that may last only a turn. */
const mayStep = ({ servesClients, wasBlocked }: Running, isPaused: boolean): boolean =>
  !isPaused || servesClients || wasBlocked;
