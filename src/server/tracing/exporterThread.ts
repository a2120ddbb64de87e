// The member's side of the thread that exports traces. OpenTelemetry is loaded only in that thread,
// so a slow collector or a failure of the library cannot delay or stop the member.

import { Worker } from "node:worker_threads";
import type { Log } from "../../base/ports.ts";
import { workerFile, workerFlags } from "../../base/workerFile.ts";
import type { ExporterData, FromExporter, ToExporter, TraceRecord } from "./traceRecord.ts";

/** The limit of records that the thread has not received yet. Further requests are not traced. */
export const pendingRecordsMax = 4_096;
const postIntervalMs = 50;
/** Longest delay of a shutdown for exporting the last spans. */
const flushMsMax = 500;

export class ExporterThread {
  readonly #log: Log;
  readonly #url: string;
  #worker: Worker | undefined;
  #records: TraceRecord[] = [];
  #pendingCount = 0;
  #isFailing = false;
  #onFlushed = (): void => {};

  constructor(data: ExporterData, log: Log, file = workerFile("traceExporter")) {
    this.#log = log;
    this.#url = data.url;

    try {
      const options = { name: "tracing", execArgv: workerFlags(), workerData: data };
      this.#worker = new Worker(file, options);
      this.#worker.on("message", (message: FromExporter) => this.#onMessage(message));
      this.#worker.on("error", (error) => this.#onFailed(error));
      this.#worker.unref();
    } catch (error) {
      // The process has reached its limit of threads.
      this.#onFailed(error);
    }
  }

  get hasCapacity(): boolean {
    return this.#worker !== undefined && this.#pendingCount < pendingRecordsMax;
  }

  add(record: TraceRecord): void {
    if (!this.hasCapacity) return;
    this.#pendingCount++;
    this.#records.push(record);
    if (this.#records.length === 1) setTimeout(() => this.#postRecords(), postIntervalMs);
  }

  async close(): Promise<void> {
    if (this.#worker !== undefined && !this.#isFailing) {
      this.#postRecords();
      this.#post({ kind: "flush" });
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, flushMsMax);
        this.#onFlushed = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }

    void this.#worker?.terminate();
    this.#worker = undefined;
  }

  #postRecords(): void {
    this.#post({ kind: "records", records: this.#records });
    this.#records = [];
  }

  #post(message: ToExporter): void {
    this.#worker?.postMessage(message);
  }

  #onMessage(message: FromExporter): void {
    if (message.kind === "received") this.#pendingCount -= message.count;
    else if (message.kind === "flushed") this.#onFlushed();
    else this.#onExported(message.error);
  }

  /** Logs only changes, since a collector may be down for days. */
  #onExported(error: string | undefined): void {
    if (this.#isFailing === (error !== undefined)) return;
    this.#isFailing = error !== undefined;

    const collector = this.#url;
    if (error === undefined) this.#log.info("exporting traces again", { collector });
    else this.#log.warn("failed to export traces; dropping them", { collector, error });
  }

  #onFailed(error: unknown): void {
    this.#worker = undefined;
    this.#log.error("the trace exporter failed; tracing is off until the member restarts", {
      error: String(error),
    });
  }
}
