// Runs a backup command in a process of its own, and observes its time and memory.

import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { findArchive } from "../../src/backup/archive.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import { snapshotStoredText } from "../../src/backup/runner.ts";
import { Child } from "../harness/child.ts";
import { quorlet } from "../harness/programs.ts";

const timeoutMs = 1_800_000;
const sampleIntervalMs = 20;

export interface Usage {
  readonly ms: number;
  /** Peak resident memory; 0 on systems without /proc. */
  readonly peakMiB: number;
}

export class BackupProcess implements AsyncDisposable {
  readonly #child: Child;
  readonly #startMs = performance.now();
  readonly #timer = setInterval(() => this.#sample(), sampleIntervalMs);
  #peakMiB = 0;

  constructor(args: readonly string[]) {
    this.#child = new Child({ command: process.execPath, args: [quorlet.path, "backup", ...args] });
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** @returns the usage from the start until the first snapshot is stored. */
  async snapshotStored(): Promise<Usage> {
    await this.#child.line({ pattern: new RegExp(snapshotStoredText), timeoutMs });
    return this.#usage();
  }

  /** Waits until all earlier writes are in `directory`. @throws if the backup has a gap. */
  async caughtUp(directory: string): Promise<Usage> {
    const nowMs = Date.now();
    const destination = await openDestination(directory);

    while (this.#child.running) {
      const archive = await findArchive(destination);
      const [period, periodAfterGap] = archive?.manifest.periods ?? [];
      if (periodAfterGap !== undefined) break;
      if ((period?.end.confirmedMs ?? 0) >= nowMs) return this.#usage();
      await delay(200);
    }
    throw new Error(`the backup ended or has a gap:\n${this.#child.output}`);
  }

  async succeeded(): Promise<Usage> {
    const ending = await this.#child.ended({ timeoutMs });
    if (ending !== "ended with 0") throw new Error(`${ending}:\n${this.#child.output}`);
    return this.#usage();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await this.#child.kill9();
  }

  #usage(): Usage {
    this.#sample();
    return { ms: performance.now() - this.#startMs, peakMiB: this.#peakMiB };
  }

  #sample(): void {
    try {
      const status = readFileSync(`/proc/${this.pid}/status`, "utf8");
      const [, kib = 0] = /^VmHWM:\s+(\d+)/m.exec(status) ?? [];
      this.#peakMiB = Math.max(this.#peakMiB, Number(kib) / 1024);
    } catch {
      // The process has ended.
    }
  }
}
