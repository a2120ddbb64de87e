// Reads a cold store that fits in memory into the page cache. One large read brings in hundreds of
// pages, which would each cost a request to the disk if they were fetched on demand.
//
// It runs one read at a time, which leaves libuv's other threads to the log and the store.
import fs from "node:fs/promises";
import { freemem } from "node:os";
import { setTimeout as delay } from "node:timers/promises";

const readBytes = 1 << 20;
/**
 * A cloud volume that has spent its bandwidth delays all requests, also those of the log. The reads
 * therefore start at its usual 125 MB/s, speed up, and return to that rate after a slow one.
 */
const pacing = { intervalMsMax: 8, intervalFactor: 0.97, slowReadMs: 20 };
/** The other half of a member's memory is for its index, its queues and the log. */
const memoryShareMax = 0.5;
/** A store may be evicted repeatedly. This pause limits loads to a tenth of the disk's time. */
const pausePerLoadTime = 9;
const pauseMsMin = 1_000;

export class Preload {
  /** Bytes that were read, including those that were in memory already. */
  bytes = 0;
  readonly #file: string;
  readonly #memoryBytes: number;
  readonly #nowMs: () => number;
  #running: AbortController | undefined;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(file: string, memoryBytes: number, nowMs: () => number) {
    this.#file = file;
    this.#memoryBytes = memoryBytes;
    this.#nowMs = nowMs;
  }

  /**
   * Does nothing during a load and the pause after it.
   * @returns whether this call has read the whole file. It never rejects.
   */
  async run(): Promise<boolean> {
    const startMs = this.#nowMs();
    if (this.#running !== undefined || startMs < this.#notBeforeMs) return false;

    this.#running = new AbortController();
    // The member reports a disk that fails when it reads a row itself.
    const isLoaded = await this.#read(this.#running.signal).catch(() => false);

    const endMs = this.#nowMs();
    this.#notBeforeMs = endMs + Math.max(pauseMsMin, pausePerLoadTime * (endMs - startMs));
    this.#running = undefined;
    return isLoaded;
  }

  stop(): void {
    this.#running?.abort();
  }

  async #read(signal: AbortSignal): Promise<boolean> {
    const { size } = await fs.stat(this.#file);
    // Other processes may be using the machine's memory.
    if (size > Math.min(memoryShareMax * this.#memoryBytes, freemem())) return false;

    const file = await fs.open(this.#file, "r");
    try {
      const buffer = Buffer.allocUnsafeSlow(readBytes);
      let intervalMs = pacing.intervalMsMax;
      let dueMs = this.#nowMs();
      for (let offset = 0; offset < size && !signal.aborted; offset += readBytes) {
        const startMs = this.#nowMs();
        const { bytesRead } = await file.read(buffer, 0, readBytes, offset);
        this.bytes += bytesRead;

        const endMs = this.#nowMs();
        if (endMs - startMs > pacing.slowReadMs) {
          intervalMs = pacing.intervalMsMax;
          dueMs = endMs;
        } else {
          intervalMs *= pacing.intervalFactor;
        }
        dueMs += intervalMs;
        if (dueMs - endMs >= 1) await delay(Math.min(intervalMs, dueMs - endMs));
      }
      return !signal.aborted;
    } finally {
      await file.close();
    }
  }
}
