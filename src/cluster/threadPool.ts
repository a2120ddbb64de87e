// Keeps the threads of stopped members for later ones, which then need not load and compile their
// code. In the thread, server/host/reusableThread.ts decides whether it may be reused.
//
// Piscina does not fit, because it hides which thread runs a task. A member needs its own thread's
// `unref`, exit event and resource limits, and the thread must be able to refuse further tasks.
//
// The pool outlives Jest's sandbox for a test file. Any function or object that this module creates
// belongs to that sandbox, and would keep all of it in memory. So the pool and its idle threads
// refer only to Node's own functions, bound with `bind`, and to values from `runInThisContext`.

import { AsyncResource } from "node:async_hooks";
import { EventEmitter } from "node:events";
import { cachedDataVersionTag } from "node:v8";
import { runInThisContext } from "node:vm";
import { type MessagePort, Worker, type WorkerOptions } from "node:worker_threads";
import { afterTurn, realTime } from "../client/platform.ts";
import type { ToMember } from "../server/host/control.ts";
import type { FromReusableThread, ToReusableThread } from "../server/host/reusableThread.ts";

/**
 * This is enough for a cluster of five and one of three. Beyond it, the thread that has been idle
 * longest ends.
 */
export const idleThreadsMax = 8;
export const idleMsMax = 30_000;

/**
 * The clock that ends idle threads. The pool belongs to the process and not to a cluster, so a test
 * injects its own clock here.
 */
export const idleClock = {
  start: (run: () => void, delayMs: number): NodeJS.Timeout => realTime.start(run, delayMs).unref(),
  stop: realTime.stop,
};

/**
 * A thread keeps the asynchronous context of its creation, in which Jest stores the current test.
 */
const outsideTests = new AsyncResource("quorlet.threadPool");

type ThreadOptions = Pick<
  WorkerOptions,
  "workerData" | "resourceLimits" | "execArgv" | "transferList"
>;

/**
 * A thread for the life of one member. It has the methods and events of a `Worker` that ends with
 * that member.
 */
export class PooledThread extends EventEmitter {
  readonly #pool: Pool;
  readonly #conditions: string;
  /** It is undefined after "exit", since another member may then have the thread. */
  #worker: Worker | undefined;
  #mustEnd = false;

  constructor(file: URL, { workerData, transferList, resourceLimits, execArgv }: ThreadOptions) {
    super();
    const options = { resourceLimits, execArgv };
    this.#pool = getSharedPool(file);
    // A thread copies the environment at its creation, and its compiled code depends on V8's flags.
    this.#conditions = JSON.stringify([options, process.env, cachedDataVersionTag()]);

    const worker =
      take(this.#pool, this.#conditions) ??
      outsideTests.runInAsyncScope(() => newWorker(this.#pool, file, options));
    try {
      worker.postMessage(
        { kind: "assign", data: workerData } satisfies ToReusableThread,
        transferList,
      );
    } catch (error) {
      void worker.terminate();
      throw error;
    }

    // Listeners must run in the caller's asynchronous context, and not in that of the thread.
    this.emit = AsyncResource.bind(this.emit);
    this.#worker = worker;
    worker.on("message", this.#onMessage).on("error", this.#onError).on("exit", this.#onExit).ref();
  }

  postMessage(message: ToMember, ports: MessagePort[]): void {
    if (message.kind === "crash") this.#mustEnd = true;
    this.#worker?.postMessage(message, ports);
  }

  unref(): void {
    this.#worker?.unref();
  }

  terminate(): void {
    this.#mustEnd = true;
    void this.#worker?.terminate();
  }

  readonly #onMessage = (message: FromReusableThread): void => {
    // The member's last log lines arrive on another port, possibly later in this turn.
    if (message.kind === "idle") afterTurn(this.#onIdle);
    else this.emit("message", message);
  };

  readonly #onIdle = (): void => {
    const worker = this.#worker;
    if (worker === undefined || this.#mustEnd) {
      this.terminate();
      return;
    }

    worker.off("message", this.#onMessage).off("error", this.#onError).off("exit", this.#onExit);
    keep(this.#pool, worker, this.#conditions);
    this.#onExit();
  };

  readonly #onError = (error: unknown): void => {
    this.#mustEnd = true;
    this.emit("error", error);
  };

  readonly #onExit = (): void => {
    this.#worker = undefined;
    this.emit("exit");
  };
}

interface IdleThread {
  /** The options, environment and V8 flags with which the thread was created. */
  readonly conditions: string;
  readonly timer: NodeJS.Timeout;
}

/** The idle threads, in the order in which they became idle. */
type Pool = Map<Worker, IdleThread>;

/** An event of an idle thread, which removes it from the pool and ends it. */
const evicted = "evicted";

/**
 * Jest loads this module again for each test file. The copies share the pool through Node's own
 * class, so that the limit applies to all of them together.
 */
function getSharedPool(file: URL): Pool {
  const name = Symbol.for(`idle threads of ${file.href}`);
  if (!Object.hasOwn(Worker, name)) {
    Object.defineProperty(Worker, name, { value: runInThisContext("new Map()") });
  }
  return Reflect.get(Worker, name);
}

/**
 * If no idle thread fits, the caller's new thread replaces one. Otherwise tests that each change
 * the environment would fill the pool with threads that nothing can use.
 */
function take(pool: Pool, conditions: string): Worker | undefined {
  const fitting = [...pool].findLast(([, idle]) => idle.conditions === conditions);
  if (fitting === undefined) {
    endOldest(pool);
    return undefined;
  }

  const [worker, { timer }] = fitting;
  pool.delete(worker);
  idleClock.stop(timer);
  return worker;
}

function endOldest([oldest]: Pool): void {
  if (oldest === undefined) return;

  const [worker, { timer }] = oldest;
  idleClock.stop(timer);
  worker.emit(evicted);
}

function keep(pool: Pool, worker: Worker, conditions: string): void {
  const timer = idleClock.start(worker.emit.bind(worker, evicted), idleMsMax);
  const idle: IdleThread = { conditions, timer };
  pool.set(worker, Object.assign(runInThisContext("({})"), idle));
  worker.unref();

  if (pool.size > idleThreadsMax) endOldest(pool);
}

function newWorker(pool: Pool, file: URL, options: WorkerOptions): Worker {
  const worker = new Worker(file, { ...options, name: "member" });
  for (const event of ["error", "exit", evicted]) worker.on(event, pool.delete.bind(pool, worker));
  worker.on(evicted, worker.terminate.bind(worker));

  // Node's pipes would leave listeners on the streams of the process while the thread is idle.
  for (const name of ["stdout", "stderr"] as const) {
    worker[name].unpipe();
    worker[name].on("data", runInThisContext(`(chunk) => process.${name}.write(chunk)`)).resume();
  }
  return worker;
}
