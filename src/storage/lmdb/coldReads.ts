// Notices that reads of a store wait for the disk, and has its pages fetched on other threads.
import { systemClock } from "../../base/system.ts";
import type { ColdReads, ColdStoreMode } from "../engine.ts";
import { FetchThreads } from "./fetchThreads.ts";
import { Preload } from "./preload.ts";

export interface ColdReadsOptions {
  readonly mode: ColdStoreMode;
  /** The member's memory budget. */
  readonly memoryBytes: number;
}

interface System {
  readonly nowMs: () => number;
  /** Grows whenever the process reads from a disk. Linux counts blocks of 512 bytes. */
  readonly diskReads: () => number;
}

/** A slow read that a second one has yet to confirm. */
interface FirstWait {
  readonly atMs: number;
  readonly readsMax: number;
  readsSince: number;
}

/** A read from memory takes a few microseconds, unless the thread is paused. */
const waitMsMin = 0.1;
/** While the store is in memory, a read is timed only after untimed ones of this total weight. */
const untimedWeightMax = 15;
/** A `get` is slower, and each of its page faults makes the kernel read hundreds of kilobytes. */
export const ReadWeight = { get: 4, peek: 1 } as const;

/** A scan is timed after this many bytes, which take about 50 microseconds from memory. */
const scanBytesPerSample = 65_536;
const scanBytesPerRow = 2_048;
const scanWaitMsMin = 0.5;

/**
 * A slow read may be a pause of the thread, and the process also reads its code and the file
 * system's metadata. So a second wait must follow, with a disk read during that very read. It must
 * follow within 256 reads per page of 4 kB, because waits are rarer if the kernel reads ahead.
 */
const readsPerBlock = 32;
/** Other systems than Linux count only page faults, so each increase is at least one page. */
const blocksMin = 8;
const checkedReadsMax = 8_192;
const secondWaitMsMax = 5_000;

/** A store is warm again after this many fetched rows, or this long, without a disk read. */
export const warmRowsMin = 4_096;
const warmMsMin = 20_000;
/**
 * Each disk read subtracts only this many fetched rows, so that occasional reads of other files do
 * not keep a store cold.
 */
const rowsPerDiskRead = warmRowsMin / 2;
/** The number of rows for which a run counts. */
const rowsPerRun = 128;

/** The options for the stores of tools, which read most rows once. */
const defaults: ColdReadsOptions = { mode: "auto", memoryBytes: 0 };

const thisSystem: System = {
  nowMs: () => systemClock.nowMs(),
  diskReads: () => {
    // Windows also counts reads from memory, so its stores never count as cold.
    if (process.platform === "win32") return 0;
    // Neither do those of a runtime without this function.
    const { fsRead = 0, majorPageFault = 0 } = process.resourceUsage?.() ?? {};
    return fsRead + majorPageFault;
  },
};

export class LmdbColdReads implements ColdReads {
  isCold: boolean;
  waitCount = 0;
  #untimedWeight = 0;
  /** While it is set, the disk reads are counted before each read too. */
  #firstWait: FirstWait | undefined;

  readonly #mode: ColdStoreMode;
  readonly #system: System;
  readonly #preload: Preload;
  #diskReads: number;
  #diskReadAtMs = Number.NEGATIVE_INFINITY;
  #warmRows = 0;
  readonly #threads: FetchThreads;
  #version = 0;

  constructor(file: string, { mode, memoryBytes } = defaults, system = thisSystem) {
    this.isCold = mode === "always";
    this.#mode = mode;
    this.#system = system;
    this.#threads = new FetchThreads(file, memoryBytes);
    this.#preload = new Preload(file, memoryBytes, system.nowMs);
    this.#diskReads = system.diskReads();
  }

  get preloadedBytes(): number {
    return this.#preload.bytes;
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
    const startMs = this.#start();
    const result = read();
    this.#check(startMs, waitMsMin);
    this.#untimedWeight = this.#firstWait !== undefined || this.isCold ? 0 : untimedWeightMax;
    return result;
  }

  /** Like `timed`, but for a scan. `waitCount` grows meanwhile, so that its visitor can stop. */
  timedScan<T>(scan: (onRow: (value: Uint8Array) => true) => T): T {
    let startMs = this.#start();
    let bytes = 0;
    const result = scan(({ length }) => {
      bytes += length + scanBytesPerRow;
      if (bytes < scanBytesPerSample) return true;
      this.#check(startMs, scanWaitMsMin);
      startMs = this.#start();
      bytes = 0;
      return true;
    });
    this.#check(startMs, scanWaitMsMin);
    return result;
  }

  fetch(keys: Uint8Array, keyBytes: number, done: () => void): void {
    // A view would be sent with all the memory behind it.
    this.#threads.run({ keys: new Uint8Array(keys), keyBytes, version: this.#version }, () => {
      this.#onFetched(keys.length / keyBytes);
      done();
    });
  }

  fetchRun(from: Uint8Array, done: (end: Uint8Array | undefined) => void): void {
    this.#threads.run({ from: new Uint8Array(from) }, (end) => {
      this.#onFetched(rowsPerRun);
      done(end);
    });
  }

  /** Call it after each batch. */
  onCommit(): void {
    this.#version++;
  }

  close(): void {
    this.#threads.close();
    this.#preload.stop();
  }

  /** @returns the time at which a timed read starts. */
  #start(): number {
    if (this.#firstWait !== undefined) this.#countDiskReads();
    return this.#system.nowMs();
  }

  /** Checks whether the thread has waited for the disk since `startMs`. */
  #check(startMs: number, msMin: number): void {
    const nowMs = this.#system.nowMs();
    const first = this.#firstWait;
    if (first) {
      first.readsSince++;
      const isExpired = first.readsSince > first.readsMax || startMs - first.atMs > secondWaitMsMax;
      if (isExpired) this.#firstWait = undefined;
    }

    if (nowMs - startMs < msMin) return;
    const blocks = this.#countDiskReads();
    if (blocks === 0) return;

    const readsMax = Math.min(checkedReadsMax, readsPerBlock * Math.max(blocksMin, blocks));
    const isSecondWait = this.#firstWait !== undefined && this.#firstWait.readsSince <= readsMax;
    if (this.isCold || isSecondWait) {
      this.isCold = this.#mode !== "never";
      this.waitCount++;
      this.#firstWait = undefined;
      this.#startPreload();
    } else {
      this.#firstWait = { atMs: nowMs, readsMax, readsSince: 0 };
    }
  }

  #onFetched(rows: number): void {
    this.#warmRows += rows;
    if (this.#countDiskReads() > 0) this.#startPreload();
    const quietMs = this.#system.nowMs() - this.#diskReadAtMs;
    if (this.#warmRows >= warmRowsMin || quietMs >= warmMsMin) this.#onWarm();
  }

  #startPreload(): void {
    if (!this.isCold) return;
    void this.#preload.run().then((isLoaded) => {
      if (!isLoaded) return;
      // The preload's own reads must not count as a wait.
      this.#countDiskReads();
      this.#onWarm();
    });
  }

  #onWarm(): void {
    this.isCold = this.#mode === "always";
    this.#warmRows = 0;
  }

  /** @returns the increase since the last call. */
  #countDiskReads(): number {
    const count = this.#system.diskReads() - this.#diskReads;
    if (count === 0) return 0;
    this.#diskReads += count;
    this.#diskReadAtMs = this.#system.nowMs();
    this.#warmRows = Math.max(0, this.#warmRows - rowsPerDiskRead);
    return count;
  }
}
