// A light load for the charts of a development cluster. It sends one write at a time.
import { signal } from "@preact/signals";
import { errorMessage } from "../../base/builtins.ts";
import type { Client } from "../../client/client.ts";
import { Backoff, pause } from "../../client/connection/retry.ts";
import { type History, nowMs } from "./history.ts";
import { SampleWriter } from "./sampleWriter.ts";

export const sampleWritesPerSec = 40;
/** By default a cluster keeps all history, so a forgotten tab would fill its store. */
const runMinutesMax = 10;
/** A shorter interruption appears only in the charts, since nobody could read its message. */
const reportAfterMs = 500;

export class SampleLoad {
  readonly isRunning = signal(false);
  /** Why the writes fail, or why the load has stopped by itself. */
  readonly problem = signal("");

  readonly #client: Client;
  readonly #history: History;
  #stopping = new AbortController();

  constructor(client: Client, history: History) {
    this.#client = client;
    this.#history = history;
  }

  start(): void {
    if (this.isRunning.value) return;

    this.isRunning.value = true;
    this.problem.value = "";
    this.#stopping = new AbortController();
    void this.#run(this.#stopping.signal);
  }

  /** @param explanation is shown if it was not the user who stopped the load. */
  stop(explanation = ""): void {
    if (!this.isRunning.value) return;

    this.#stopping.abort();
    this.isRunning.value = false;
    this.problem.value = explanation;
  }

  async #run(stopped: AbortSignal): Promise<void> {
    const writer = new SampleWriter(this.#client);
    const backoff = new Backoff();
    const endMs = nowMs() + runMinutesMax * 60_000;
    let firstAttemptMs: number | undefined;

    while (!stopped.aborted && nowMs() < endMs) {
      firstAttemptMs ??= performance.now();
      const failure = await writer.write().then(() => undefined, errorMessage);
      const elapsedMs = performance.now() - firstAttemptMs;
      if (stopped.aborted) break;

      // Every error is retried, since the user may heal the fault or raise the quota.
      if (failure !== undefined) {
        if (elapsedMs >= reportAfterMs) {
          this.problem.value = `The sample load cannot write and is retrying: ${failure}`;
        }
        await pause(backoff.failed(), stopped);
        continue;
      }

      firstAttemptMs = undefined;
      backoff.succeeded();
      this.problem.value = "";
      this.#history.onSampleWrite(elapsedMs);
      await pause(Math.max(0, 1000 / sampleWritesPerSec - elapsedMs), stopped);
    }

    if (!stopped.aborted) {
      this.stop(`The sample load stopped after ${runMinutesMax} minutes to limit history growth.`);
    }
    await writer.removeKeys();
  }
}
