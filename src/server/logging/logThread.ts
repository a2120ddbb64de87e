// The main thread's side of the log thread. A disk that hangs, or a pipe without a reader, blocks
// only that thread. It runs only while there are lines to write, because it needs about 9 MiB.
import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  Worker,
} from "node:worker_threads";
import { LogWriter } from "./logWriter.ts";
import {
  droppedLinesAt,
  hasStartedAt,
  hasStateAt,
  type LogFeed,
  type LogLine,
  type LogOutputs,
  waitingBytesAt,
} from "./outputs.ts";

/** Longest delay of the process's end for writing its last lines. */
const flushMsMax = 500;
/** Delay before the first start of the thread, so that it does not slow down server startup. */
const startDelayMs = 1_000;
/** Time without lines after which the thread ends. It doubles each time, so that regular lines keep the thread. */
const firstIdleMs = 5_000;

export class LogThread {
  readonly #gauge = new Int32Array(new SharedArrayBuffer(16));
  readonly #feeds = new Map<MessagePort, LogOutputs>();
  #timer = setTimeout(() => this.begin(), startDelayMs).unref();
  #idleMs: number;
  #worker: Worker | undefined;
  /** Writes in the main thread after the log thread has failed, for example because the package was replaced. */
  #fallback: LogWriter | undefined;
  /** Lines that wait for `begin`. */
  #linesBeforeStart: LogLine[] | undefined = [];
  /** Copies of the lines passed to a thread that is starting, since its start can fail. */
  #unconfirmed: LogLine[] = [];
  readonly #file: URL;

  constructor(idleMs = firstIdleMs, file = writerFile(import.meta.url)) {
    this.#file = file;
    this.#idleMs = idleMs;
  }

  get openFeeds(): number {
    return this.#feeds.size;
  }

  get isRunning(): boolean {
    return this.#worker !== undefined;
  }

  /** Passes the lines collected so far to the thread, and all later ones at once. */
  begin(): void {
    const early = this.#linesBeforeStart ?? [];
    this.#linesBeforeStart = undefined;
    for (const { outputs, text } of early) this.#pass(outputs, text);
  }

  /** A feed for one thread. Lines from several feeds to one file are never mixed. */
  feed(outputs: LogOutputs): LogFeed {
    const { port1, port2 } = new MessageChannel();
    this.#feeds.set(port2, outputs);
    port2.on("message", (text: string) => this.#pass(outputs, text));
    // Node crashes when it reads a closed port.
    port2.on("close", () => this.#feeds.delete(port2));
    port1.unref();
    port2.unref();
    return { port: port1, gauge: this.#gauge };
  }

  /** Waits until all lines are written, at most `flushMsMax`. Call it at the end of the process. */
  flush(): void {
    // It is too late to start the thread.
    if (this.#worker === undefined) this.#linesBeforeStart ??= [];
    for (const [port, outputs] of this.#feeds) {
      for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port))
        this.#pass(outputs, next.message);
    }
    const writer = new LogWriter();
    for (const line of this.#linesBeforeStart?.splice(0) ?? []) writer.write(line);
    const endMs = performance.now() + flushMsMax;
    for (;;) {
      const waiting = Atomics.load(this.#gauge, waitingBytesAt);
      const leftMs = endMs - performance.now();
      if (waiting <= 0 || leftMs <= 0) break;
      Atomics.wait(this.#gauge, waitingBytesAt, waiting, leftMs);
    }
    if (!this.#hasStarted) for (const line of this.#unconfirmed.splice(0)) writer.write(line);
  }

  get #hasStarted(): boolean {
    return Atomics.load(this.#gauge, hasStartedAt) === 1;
  }

  #pass(outputs: LogOutputs, text: string): void {
    const line = { outputs, text, gauge: this.#gauge };
    if (this.#linesBeforeStart !== undefined) this.#linesBeforeStart.push(line);
    else if (this.#fallback !== undefined) this.#fallback.write(line);
    else {
      if (this.#worker === undefined) Atomics.store(this.#gauge, hasStartedAt, 0);
      if (this.#worker === undefined || this.#hasStarted) this.#unconfirmed = [];
      if (!this.#hasStarted) this.#unconfirmed.push(line);
      try {
        this.#worker ??= this.#start();
        this.#worker.postMessage(line);
      } catch {
        // The process has reached its limit of threads.
        this.#onFailed();
      }
      this.#timer.refresh();
    }
  }

  #start(): Worker {
    const worker = new Worker(this.#file, { name: "log", execArgv: [] });
    worker.unref();
    worker.on("error", () => this.#onFailed());
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#onIdle(), this.#idleMs).unref();
    return worker;
  }

  #onFailed(): void {
    this.#worker = undefined;
    this.#fallback = new LogWriter();
    const lines = this.#unconfirmed.splice(0);
    if (this.#hasStarted) {
      Atomics.store(this.#gauge, waitingBytesAt, 0);
      Atomics.add(this.#gauge, droppedLinesAt, 1);
    } else for (const line of lines) this.#fallback.write(line);
  }

  #onIdle(): void {
    const gauge = this.#gauge;
    if (Atomics.load(gauge, waitingBytesAt) > 0) this.#timer.refresh();
    else if (Atomics.load(gauge, hasStateAt) === 0) {
      void this.#worker?.terminate();
      this.#worker = undefined;
      this.#idleMs *= 2;
    }
  }
}

function writerFile(here: string): URL {
  if (here.endsWith(".ts")) return new URL("../../../workers/logWriterSource.mjs", here);
  const isModule = here.endsWith("/src/server/logging/logThread.js");
  return new URL(isModule ? "../../../workers/logWriter.js" : "./logWriter.js", here);
}
