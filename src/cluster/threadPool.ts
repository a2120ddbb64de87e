// Keeps the threads of stopped members for later ones, which then need not load and compile their code.
// server/host/reusableThread.ts is the other side, and decides whether a thread may be reused.
//
// Piscina does not fit, because it hides which thread runs a task. A member needs its own thread's
// `unref`, exit event and resource limits, and the thread must be able to refuse further tasks.

import { EventEmitter } from "node:events";
import { cachedDataVersionTag } from "node:v8";
import { type MessagePort, Worker, type WorkerOptions } from "node:worker_threads";
import { afterTurn, realTime } from "../client/platform.ts";
import type { ToMember } from "../server/host/control.ts";
import type { FromReusableThread, ToReusableThread } from "../server/host/reusableThread.ts";

/** Enough for a cluster of five and one of three. Beyond it, the thread that has been idle longest ends. */
export const idleThreadsMax = 8;
const idleMsMax = 30_000;

type ThreadOptions = Pick<
  WorkerOptions,
  "workerData" | "resourceLimits" | "execArgv" | "transferList"
>;

/** A thread for the life of one member. It has the methods and events of a `Worker` that ends with that member. */
export class PooledThread extends EventEmitter {
  readonly #pool: Pool;
  readonly #conditions: string;
  /** Undefined after "exit", since another member may then have the thread. */
  #worker: Worker | undefined;
  #mustEnd = false;

  constructor(file: URL, { workerData, transferList, resourceLimits, execArgv }: ThreadOptions) {
    super();
    const options = { resourceLimits, execArgv };
    this.#pool = poolOf(file);
    // A thread copies the environment at its creation, and its compiled code depends on V8's flags.
    this.#conditions = JSON.stringify([options, process.env, cachedDataVersionTag()]);
    const worker = take(this.#pool, this.#conditions) ?? newWorker(file, options);
    try {
      worker.postMessage(
        { kind: "assign", data: workerData } satisfies ToReusableThread,
        transferList,
      );
    } catch (error) {
      void worker.terminate();
      throw error;
    }
    // Listeners must not run in the asynchronous context of the test that created the thread.
    const { AsyncResource } = process.getBuiltinModule("node:async_hooks");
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
  /** What was fixed when the thread was created. */
  readonly conditions: string;
  /** Removes the thread from the pool. */
  take(): Worker;
}

/** In the order in which the threads became idle. */
type Pool = Set<IdleThread>;

/**
 * Jest loads this module again for each test file. The copies share the pool through Node's own class,
 * so that the limit applies to all of them together.
 */
function poolOf(file: URL): Pool {
  const name = Symbol.for(`idle threads of ${file.href}`);
  if (!Object.hasOwn(Worker, name)) Object.defineProperty(Worker, name, { value: new Set() });
  return Reflect.get(Worker, name);
}

/**
 * If no idle thread fits, the caller's new thread replaces one. Otherwise tests that each change the
 * environment would fill the pool with threads that nothing can use.
 */
function take(pool: Pool, conditions: string): Worker | undefined {
  const fitting = [...pool].findLast((idle) => idle.conditions === conditions);
  if (fitting === undefined) endOldest(pool);
  return fitting?.take();
}

function endOldest([oldest]: Pool): void {
  void oldest?.take().on("error", ignore).terminate();
}

function keep(pool: Pool, worker: Worker, conditions: string): void {
  const end = (): void => void idle.take().on("error", ignore).terminate();
  const timer = realTime.start(end, idleMsMax).unref();
  const idle: IdleThread = {
    conditions,
    take: () => {
      pool.delete(idle);
      realTime.stop(timer);
      return worker.off("error", end).off("exit", end);
    },
  };
  worker.on("error", end).on("exit", end).unref();
  pool.add(idle);
  if (pool.size > idleThreadsMax) endOldest(pool);
}

/** No member depends on an idle thread. */
const ignore = (): void => {};

function newWorker(file: URL, options: WorkerOptions): Worker {
  const worker = new Worker(file, { ...options, name: "member" });
  // Node's pipes would leave listeners on the streams of the process while the thread is idle.
  for (const name of ["stdout", "stderr"] as const) {
    worker[name].unpipe();
    worker[name].on("data", (chunk: Buffer) => process[name].write(chunk)).resume();
  }
  return worker;
}
