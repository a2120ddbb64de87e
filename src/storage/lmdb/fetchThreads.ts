// The threads that read pages of a store into the page cache. They are not libuv's, which the log
// needs. They start one after the other, since each start takes a processor for tens of
// milliseconds, and end when idle. Piscina would double that time, and block the member's thread
// while it loads.
import { Worker } from "node:worker_threads";
import { systemClock } from "../../base/system.ts";
import { workerFile, workerFlags } from "../../base/workerFile.ts";
import { parallelFetchesMax } from "../engine.ts";
import type { FetchResult, FetchTask } from "./fetchPages.ts";

/** The idle time after which threads end. After a failure, no thread starts for as long. */
const idleMs = 30_000;
/**
 * A thread takes 9 MiB. Beyond this number, only one starts per interval, since a preload may soon
 * make them unnecessary.
 */
const threadsMin = 2;
const startIntervalMs = 2_000;
const memoryBytesPerThread = 128 << 20;

type Done = (result: FetchResult) => void;

export class FetchThreads {
  readonly #storeFile: string;
  readonly #script: URL;

  /** The callers limit its length: `parallelFetchesMax`, plus one for each sequential reader. */
  readonly #waiting: { readonly task: FetchTask; readonly done: Done }[] = [];
  /** Each thread, and the callback of its task. */
  readonly #threads = new Map<Worker, Done | undefined>();
  #starting: Worker | undefined;
  readonly #threadsMax: number;
  #nextStartMs = 0;
  #hasFailed = false;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(storeFile: string, memoryBytes: number, script = workerFile("fetchRows")) {
    this.#threadsMax = Math.min(parallelFetchesMax, Math.floor(memoryBytes / memoryBytesPerThread));
    this.#storeFile = storeFile;
    this.#script = script;
  }

  /** `done` is always called, in a later turn. After a failure, its result is undefined. */
  run(task: FetchTask, done: Done): void {
    this.#waiting.push({ task, done });
    if (this.#idleTimer === undefined) this.#idleTimer = setTimeout(this.#onIdle, idleMs).unref();
    else if (!this.#hasFailed) this.#idleTimer.refresh();
    this.#dispatch();
  }

  /** A later `run` starts new threads. */
  close(): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = undefined;
    this.#hasFailed = false;
    this.#failWaiting();
    for (const thread of this.#threads.keys()) this.#end(thread);
  }

  readonly #onIdle = (): void => {
    this.#hasFailed = false;
    const isBusy = this.#waiting.length > 0 || this.#threads.values().some(Boolean);
    if (isBusy) this.#idleTimer?.refresh();
    else this.close();
  };

  #dispatch(): void {
    for (const [thread, done] of this.#threads) {
      if (done !== undefined || thread === this.#starting) continue;
      const next = this.#waiting.shift();
      this.#threads.set(thread, next?.done);
      if (next === undefined) {
        thread.unref();
      } else {
        thread.ref();
        thread.postMessage(next.task);
      }
    }

    if (this.#waiting.length === 0 || this.#starting !== undefined) return;
    const { size } = this.#threads;
    const mayStart =
      size < threadsMin || (size < this.#threadsMax && systemClock.nowMs() >= this.#nextStartMs);
    if (mayStart && !this.#hasFailed) this.#start();
    if (this.#threads.size === 0) this.#failWaiting();
  }

  #start(): void {
    this.#nextStartMs = systemClock.nowMs() + startIntervalMs;
    try {
      const resourceLimits = { maxYoungGenerationSizeMb: 1 };
      const thread = new Worker(this.#script, {
        name: "fetch",
        execArgv: workerFlags(),
        resourceLimits,
        workerData: this.#storeFile,
      });

      this.#starting = thread;
      this.#threads.set(thread, undefined);
      thread.on("message", (result: FetchResult) => this.#onMessage(thread, result));
      thread.on("error", () => this.#onFailed(thread));
      thread.on("exit", () => this.#onFailed(thread));
    } catch {
      // The process has reached its limit of threads.
      this.#hasFailed = true;
    }
  }

  /** The first message of a thread says that it has started. */
  #onMessage(thread: Worker, result: FetchResult): void {
    if (!this.#threads.has(thread)) return;
    const done = this.#threads.get(thread);
    this.#threads.set(thread, undefined);
    if (thread === this.#starting) this.#starting = undefined;
    this.#dispatch();
    done?.(result);
  }

  #onFailed(thread: Worker): void {
    if (!this.#threads.has(thread)) return;
    this.#hasFailed = true;
    this.#end(thread);
    this.#dispatch();
  }

  #end(thread: Worker): void {
    const done = this.#threads.get(thread);
    if (done !== undefined) setImmediate(done, undefined);
    this.#threads.delete(thread);
    if (thread === this.#starting) this.#starting = undefined;
    void thread.terminate();
  }

  #failWaiting(): void {
    for (const { done } of this.#waiting.splice(0)) setImmediate(done, undefined);
  }
}
