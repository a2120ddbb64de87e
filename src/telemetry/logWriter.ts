// Writes the lines of all threads to the log's files and streams, in order. The writes run one at a
// time in libuv's thread pool, so a hung disk or a stopped terminal blocks only one thread.
import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import { type Attempt, type Attempts, attemptSync, lineAttempts } from "../base/lineWriter.ts";
import { formatLine, type LogFormat } from "../base/system.ts";
import { type AsyncOutput, createLogOutput } from "./logFile.ts";
import { droppedLinesAt, type LogFeed, type LogOutputs, waitingBytesAt } from "./outputs.ts";

/**
 * How long a write to a full pipe is retried. After that, each line gets one attempt until the pipe
 * accepts data again.
 */
const readerWaitMsMax = 1_000;
/**
 * Longest time that `stop` and `flush` each delay the end of the process. A write that the kernel
 * blocks delays it until that write returns, because Node waits for its threads.
 */
const flushMsMax = 500;

export class LogWriter {
  readonly #gauge = new Int32Array(new SharedArrayBuffer(8));
  readonly #ports = new Set<MessagePort>();
  readonly #outputs: readonly AsyncOutput[];
  readonly #sinks: readonly Sink[];
  readonly #lines: string[] = [];
  #attempts = this.#writeLines();
  #step = this.#attempts.next();
  /** The write that is in the thread pool. */
  #writing: Promise<void> | undefined;
  #isStopped = false;

  constructor({ targets, format }: LogOutputs) {
    this.#outputs = targets.map(createLogOutput);
    this.#sinks = this.#outputs.map((output) => new Sink(output, format));
  }

  get openFeeds(): number {
    return this.#ports.size;
  }

  /** Creates a feed for one thread. */
  feed(): LogFeed {
    const { port1, port2 } = new MessageChannel();
    this.#ports.add(port2);
    port2.on("message", (line: string) => this.#add(line));
    // Node crashes when it reads a closed port.
    port2.on("close", () => this.#ports.delete(port2));
    port1.unref();
    port2.unref();
    return { port: port1, gauge: this.#gauge };
  }

  reopenFiles(): void {
    for (const output of this.#outputs) output.reopen?.();
  }

  /**
   * Waits for the current write and starts no other. Call it before `process.exit`, which would
   * hide that write's result.
   */
  stop(): Promise<void> {
    this.#isStopped = true;
    return new Promise((resolve) => {
      setTimeout(resolve, flushMsMax).unref();
      void Promise.resolve(this.#writing).then(resolve);
    });
  }

  /** Writes the remaining lines in this thread. Call it when the process exits. */
  flush(): void {
    this.#isStopped = true;
    // After an uncaught error, the pool still completes its write.
    if (this.#writing && this.#step.value) {
      this.#step = this.#attempts.next(this.#step.value.bytes.length);
    }

    for (const port of this.#ports) {
      for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port)) {
        this.#add(next.message);
      }
    }

    const endMs = Date.now() + flushMsMax;
    while (!this.#step.done && Date.now() < endMs) {
      this.#step = attemptSync(this.#attempts, this.#step.value);
    }
  }

  #add(line: string): void {
    this.#lines.push(line);
    if (!this.#step.done) return;

    this.#attempts = this.#writeLines();
    this.#step = this.#attempts.next();
    this.#continue();
  }

  *#writeLines(): Attempts<AsyncOutput, void> {
    while (this.#lines.length > 0) {
      for (const line of this.#lines.splice(0)) {
        const dropped = Atomics.exchange(this.#gauge, droppedLinesAt, 0);
        for (const sink of this.#sinks) yield* sink.write(line, dropped);
        Atomics.sub(this.#gauge, waitingBytesAt, line.length);
      }
    }
  }

  /** Starts the next attempt, if there is one. */
  #continue(): void {
    const { value: attempt } = this.#step;
    if (attempt === undefined) return;
    if (attempt.delayMs === 0) this.#start(attempt);
    // A stuck reader does not keep the process alive.
    else setTimeout(() => this.#start(attempt), attempt.delayMs).unref();
  }

  #start({ output, bytes }: Attempt<AsyncOutput>): void {
    if (this.#isStopped) return;

    const advance = (step: IteratorResult<Attempt<AsyncOutput>, void>): void => {
      this.#step = step;
      this.#writing = undefined;
      this.#continue();
    };
    this.#writing = output.write(bytes).then(
      (written) => advance(this.#attempts.next(written)),
      (error) => advance(this.#attempts.throw(error)),
    );
  }
}

/** One target. Before the next line that it accepts, it logs how many were lost. */
class Sink {
  readonly #attemptsFor: (line: string) => Attempts<AsyncOutput, boolean>;
  readonly #format: LogFormat;
  #lostLines = 0;

  constructor(output: AsyncOutput, format: LogFormat) {
    this.#attemptsFor = lineAttempts(output, readerWaitMsMax);
    this.#format = format;
  }

  *write(line: string, droppedBefore: number): Attempts<AsyncOutput, void> {
    this.#lostLines += droppedBefore;
    if (this.#lostLines > 0) {
      const isReported = yield* this.#attemptsFor(this.#lossReport());
      if (isReported) this.#lostLines = 0;
    }

    // A line must not overtake the report of earlier losses.
    const isWritten = this.#lostLines === 0 && (yield* this.#attemptsFor(line));
    if (!isWritten) this.#lostLines++;
  }

  #lossReport(): string {
    return formatLine[this.#format]({
      time: new Date(),
      level: "warn",
      caller: "log",
      message: "log lines were lost because their target did not accept them",
      fields: { lines: this.#lostLines },
    });
  }
}
