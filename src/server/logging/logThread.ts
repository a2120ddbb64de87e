// The main thread's side of the log thread. A disk that hangs, or a pipe without a reader, blocks
// only that thread.
import { MessageChannel, type MessagePort, Worker } from "node:worker_threads";
import { LogWriter } from "./logWriter.ts";
import { type LogFeed, type LogOutputs, waitingBytesAt } from "./outputs.ts";

/** Longest delay of the process's end for writing its last lines. */
const flushMsMax = 500;

/** Message to the log thread. */
export interface NewFeed extends Pick<LogFeed, "gauge"> {
  readonly outputs: LogOutputs;
  /** Lines that arrived before the thread started. */
  readonly lines: readonly string[];
  /** undefined: the sender has ended. */
  readonly port: MessagePort | undefined;
}

/** A feed that waits for the thread. */
interface EarlyFeed extends Pick<LogFeed, "gauge" | "port"> {
  readonly outputs: LogOutputs;
  readonly lines: string[];
  isClosed: boolean;
}

/**
 * Delay before the thread starts automatically, so that it does not slow down server startup.
 */
const startDelayMs = 1_000;

export class LogThread {
  readonly #gauge = new Int32Array(new SharedArrayBuffer(8));
  readonly #timer = setTimeout(() => this.begin(), startDelayMs).unref();
  #worker: Worker | undefined;
  /** Feeds opened before the thread has started. */
  #early: EarlyFeed[] = [];

  /** Feeds whose sender ended before the thread has started. */
  get endedFeeds(): number {
    return this.#early.filter(({ isClosed }) => isClosed).length;
  }

  /** Starts the thread, which then writes the lines collected so far. */
  begin(): void {
    if (this.#worker !== undefined) return;
    clearTimeout(this.#timer);
    this.#worker = new Worker(writerFile(import.meta.url), { name: "log", execArgv: [] });
    this.#worker.unref();
    for (const { port, isClosed, ...feed } of this.#early) {
      port.removeAllListeners();
      if (isClosed) this.#worker.postMessage({ ...feed, port: undefined });
      else this.#worker.postMessage({ ...feed, port }, [port]);
    }
    this.#early = [];
  }

  /** A feed for one thread. Lines from several feeds to one file are never mixed. */
  feed(outputs: LogOutputs): LogFeed {
    const { port1, port2 } = new MessageChannel();
    const gauge = this.#gauge;
    if (this.#worker === undefined) this.#early.push(collect({ port: port2, gauge, outputs }));
    else this.#worker.postMessage({ port: port2, gauge, outputs, lines: [] }, [port2]);
    port1.unref();
    return { port: port1, gauge };
  }

  /** Waits until all lines are written, at most `flushMsMax`. Call it at the end of the process. */
  flush(): void {
    const writer = new LogWriter();
    // Node crashes when it reads a closed port.
    for (const { port, isClosed, ...feed } of this.#early)
      writer.drain({ ...feed, port: isClosed ? undefined : port });
    const endMs = performance.now() + flushMsMax;
    for (;;) {
      const waiting = Atomics.load(this.#gauge, waitingBytesAt);
      const leftMs = endMs - performance.now();
      if (waiting <= 0 || leftMs <= 0) return;
      Atomics.wait(this.#gauge, waitingBytesAt, waiting, leftMs);
    }
  }
}

/** Keeps the lines, since closing a port drops its unread messages. */
function collect(feed: Pick<EarlyFeed, "port" | "gauge" | "outputs">): EarlyFeed {
  const early: EarlyFeed = { ...feed, lines: [], isClosed: false };
  feed.port.on("message", (line: string) => early.lines.push(line));
  feed.port.on("close", () => {
    early.isClosed = true;
  });
  feed.port.unref();
  return early;
}

function writerFile(here: string): URL {
  if (here.endsWith(".ts")) return new URL("../../../workers/logWriterSource.mjs", here);
  const isModule = here.endsWith("/src/server/logging/logThread.js");
  return new URL(isModule ? "../../../workers/logWriter.js" : "./logWriter.js", here);
}
