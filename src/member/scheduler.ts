// Runs the member's background tasks. In each turn, every task that is ready takes one step and
// gets an equal share of the remaining time budget. A step that asks for rows of a cold store is
// followed by the next when they are fetched.
//
// Downloads, snapshots and defragmentation share `backgroundBudgetMs`. The steps of other tasks
// have a fixed number of rows.

import type { Clock } from "../base/ports.ts";
import type { Task, Wait } from "../base/task.ts";
import type { RowFetches } from "./reads/rowFetches.ts";

/** Time for all tasks in one turn. A step always makes some progress, even after it. */
export const backgroundBudgetMs = 5;

/** A task that can be started repeatedly, and runs at most once at a time. */
export interface Job {
  /** Does nothing while the task runs. */
  start(): void;
  /** Ends the task: at once, or after its step if called from within. */
  cancel(): void;
}

interface Running {
  readonly task: Task;
  wait: Wait;
  isFetching: boolean;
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
}

/** Tasks belong to no client. */
const ownRequester = {};

export class Scheduler {
  readonly #ports: Ports;
  readonly #fetches: RowFetches | undefined;
  readonly #stepRowsMax: number;
  readonly #running = new Set<Running>();
  #current: Running | undefined;
  #deadlineMs = 0;
  #rows = 0;

  constructor(ports: Ports, { stepRowsMax, fetches }: SchedulerOptions = {}) {
    this.#ports = ports;
    this.#fetches = fetches;
    this.#stepRowsMax = stepRowsMax ?? Number.POSITIVE_INFINITY;
  }

  /** Called by a task after each row: whether its step may continue. */
  readonly hasTime = (): boolean => {
    this.#rows++;
    return this.#rows < this.#stepRowsMax && this.#ports.clock.nowMs() < this.#deadlineMs;
  };

  /** Whether any task is running or waiting. */
  get hasTasks(): boolean {
    return this.#running.size > 0;
  }

  job(create: () => Task): Job {
    let running: Running | undefined;
    return {
      start: () => {
        if (running !== undefined && this.#running.has(running)) return;
        running = this.#newRunning(create());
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

  /** @returns false if there was no task. */
  turn(): boolean {
    if (this.#running.size === 0) return false;
    const { clock, requestTurn, requestTurnIn = requestTurn } = this.#ports;

    const ready = [...this.#running].filter(isReady);
    const endMs = clock.nowMs() + backgroundBudgetMs;
    for (const [position, running] of ready.entries()) {
      const nowMs = clock.nowMs();
      this.#deadlineMs = nowMs + (endMs - nowMs) / (ready.length - position);
      // An earlier step may have taken what this task needs.
      if (isReady(running)) this.#step(running);
    }

    for (const { wait, isFetching } of this.#running) {
      if (isFetching) continue;
      if (typeof wait === "number") {
        if (Number.isFinite(wait)) requestTurnIn(wait);
      } else if (wait === undefined || wait()) {
        requestTurn();
      }
    }
    return true;
  }

  /** Cancels all tasks. */
  stop(): void {
    for (const running of this.#running) this.#cancel(running);
    this.#fetches?.stop();
  }

  #newRunning(task: Task): Running {
    const onFetched = (): void => {
      running.isFetching = false;
      if (this.#running.has(running)) this.#ports.requestTurn();
    };
    const running: Running = { task, wait: undefined, isFetching: false, onFetched };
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
