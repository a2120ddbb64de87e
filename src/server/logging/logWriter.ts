// The work of the log thread: writes the lines of all feeds to files and streams. A failing target
// does not affect the others.
import { writeSync } from "node:fs";
import { lineWriter } from "../../base/lineWriter.ts";
import type { Log } from "../../base/ports.ts";
import { type LogFormat, systemLog } from "../../base/system.ts";
import { RotatedFile } from "./logFile.ts";
import {
  droppedLinesAt,
  hasStartedAt,
  hasStateAt,
  type LogLine,
  type LogTarget,
  waitingBytesAt,
} from "./outputs.ts";

/**
 * How long to wait for a reader that is stuck. After a dropped line, the following ones do not
 * wait.
 */
const readerWaitMsMax = 1_000;

export class LogWriter {
  /** By path, or by the name of the stream. */
  readonly #sinks = new Map<string, Sink>();
  readonly #files: RotatedFile[] = [];

  write({ gauge, outputs, text }: LogLine): void {
    Atomics.store(gauge, hasStartedAt, 1);
    const dropped = Atomics.exchange(gauge, droppedLinesAt, 0);
    for (const target of outputs.targets) {
      const isWritten = this.#sinkOf(target, outputs.format).write(text, dropped);
      if (!isWritten || "path" in target) Atomics.store(gauge, hasStateAt, 1);
    }
    Atomics.sub(gauge, waitingBytesAt, text.length);
    Atomics.notify(gauge, waitingBytesAt);
  }

  reopenFiles(): void {
    for (const file of this.#files) file.reopen();
  }

  #writerTo(target: LogTarget): (bytes: Uint8Array) => number {
    if ("stream" in target) {
      const fd = target.stream === "stdout" ? 1 : 2;
      return (bytes) => writeSync(fd, bytes);
    }
    const file = new RotatedFile(target.path, target.rotation);
    this.#files.push(file);
    return (bytes) => file.write(bytes);
  }

  #sinkOf(target: LogTarget, format: LogFormat): Sink {
    const name = "path" in target ? target.path : target.stream;
    const sink = this.#sinks.get(name) ?? new Sink(this.#writerTo(target), format);
    this.#sinks.set(name, sink);
    return sink;
  }
}

/** One target. Before the next line that it accepts, it logs how many were lost. */
class Sink {
  readonly #write: (line: string) => boolean;
  readonly #log: Log;
  #lostLines = 0;

  constructor(write: (bytes: Uint8Array) => number, format: LogFormat) {
    this.#write = lineWriter(write, readerWaitMsMax);
    const sayLost = (line: string): void => {
      if (this.#write(line)) this.#lostLines = 0;
    };
    this.#log = systemLog({ level: "warn", caller: "log", format, write: sayLost });
  }

  /** @returns whether the line was written. */
  write(line: string, droppedBefore: number): boolean {
    this.#lostLines += droppedBefore;
    if (this.#lostLines > 0) {
      this.#log.warn("log lines were lost because their target did not accept them", {
        lines: this.#lostLines,
      });
    }
    if (this.#lostLines > 0 || !this.#write(line)) this.#lostLines++;
    return this.#lostLines === 0;
  }
}
