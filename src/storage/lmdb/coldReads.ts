// Notices that reads of a store wait for the disk, and has its pages fetched on other threads.
import { systemClock } from "../../base/system.ts";
import type { ColdReads } from "../engine.ts";
import { FetchThreads } from "./fetchThreads.ts";

export interface ColdReadsOptions {
  readonly nowMs: () => number;
  /** A number that grows whenever the process reads from a disk. */
  readonly diskReads: () => number;
}

/** A read from memory takes a few microseconds, unless the thread is paused. */
const waitMsMin = 0.1;
/** While the store is in memory, a read is timed only after untimed ones of this total weight. */
const untimedWeightMax = 15;
/** A `get` is slower, and each of its page faults makes the kernel read hundreds of kilobytes. */
export const ReadWeight = { get: 4, peek: 1 } as const;
/** A scan is timed after so many bytes, which take about 50 microseconds from memory. */
const scanBytesPerSample = 65_536;
const scanBytesPerRow = 2_048;
const scanWaitMsMin = 0.5;
/** One wait may be a pause of the thread, so a second one must follow within this time. */
const secondWaitMsMax = 5_000;
/** The store counts as in memory again after so many fetched rows, or so long, without a disk read. */
export const warmRowsMin = 4_096;
const warmMsMin = 20_000;
/** A run counts as so many rows. */
const rowsPerRun = 128;

const system: ColdReadsOptions = {
  nowMs: () => systemClock.nowMs(),
  diskReads: () => {
    // Not every runtime has this function. Its stores then never count as cold.
    const { fsRead = 0, majorPageFault = 0 } = process.resourceUsage?.() ?? {};
    return fsRead + majorPageFault;
  },
};

export class LmdbColdReads implements ColdReads {
  isCold = false;
  waitCount = 0;
  #untimedWeight = 0;
  readonly #file: string;
  readonly #options: ColdReadsOptions;
  #diskReads: number;
  #diskReadAtMs = Number.NEGATIVE_INFINITY;
  #warmRows = 0;
  readonly #threads = new FetchThreads();

  constructor(file: string, options = system) {
    this.#file = file;
    this.#options = options;
    this.#diskReads = options.diskReads();
  }

  /** Counts a read. @returns false if it must run in `timed`. */
  skipsTiming(weight: number): boolean {
    this.#untimedWeight -= weight;
    return this.#untimedWeight >= 0;
  }

  timeNextRead(): void {
    this.#untimedWeight = 0;
  }

  /** Runs a read on this thread, and checks whether it has waited for the disk. */
  timed<T>(read: () => T): T {
    const startMs = this.#options.nowMs();
    const result = read();
    const hasWaited = this.#check(startMs, this.#options.nowMs(), waitMsMin);
    this.#untimedWeight = hasWaited || this.isCold ? 0 : untimedWeightMax;
    return result;
  }

  /** The same for consecutive rows. `waitCount` grows during the scan, so that its visitor can stop. */
  timedScan<T>(scan: (onRow: (value: Uint8Array) => true) => T): T {
    let startMs = this.#options.nowMs();
    let bytes = 0;
    const check = (): void => {
      const endMs = this.#options.nowMs();
      this.#check(startMs, endMs, scanWaitMsMin);
      startMs = endMs;
      bytes = 0;
    };
    const result = scan(({ length }) => {
      bytes += length + scanBytesPerRow;
      if (bytes >= scanBytesPerSample) check();
      return true;
    });
    check();
    return result;
  }

  fetch(keys: Uint8Array, keyBytes: number, done: () => void): void {
    // A view would be sent with all the memory behind it.
    this.#threads.run({ file: this.#file, keys: new Uint8Array(keys), keyBytes }, () => {
      this.#onFetched(keys.length / keyBytes);
      done();
    });
  }

  fetchRun(from: Uint8Array, done: (end: Uint8Array | undefined) => void): void {
    this.#threads.run({ file: this.#file, from: new Uint8Array(from) }, (end) => {
      this.#onFetched(rowsPerRun);
      done(end);
    });
  }

  close(): void {
    this.#threads.close();
  }

  /** @returns whether the thread has waited for the disk in this time. */
  #check(startMs: number, endMs: number, msMin: number): boolean {
    const previousMs = this.#diskReadAtMs;
    if (endMs - startMs < msMin || !this.#hasReadDisk(endMs)) return false;
    if (endMs - previousMs <= secondWaitMsMax) {
      this.isCold = true;
      this.waitCount++;
    }
    return true;
  }

  #onFetched(rows: number): void {
    const nowMs = this.#options.nowMs();
    if (this.#hasReadDisk(nowMs)) return;
    this.#warmRows += rows;
    if (this.#warmRows >= warmRowsMin || nowMs - this.#diskReadAtMs >= warmMsMin)
      this.isCold = false;
  }

  #hasReadDisk(nowMs: number): boolean {
    const diskReads = this.#options.diskReads();
    if (diskReads === this.#diskReads) return false;
    this.#diskReads = diskReads;
    this.#diskReadAtMs = nowMs;
    this.#warmRows = 0;
    return true;
  }
}
