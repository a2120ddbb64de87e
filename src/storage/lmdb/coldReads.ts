// Notices that reads of a store wait for the disk, and loads pages into the page cache on other
// threads. Those are not libuv's, which the log needs. They start with the first fetch and end when idle.
import { Piscina } from "piscina";
import { systemClock } from "../../base/system.ts";
import { type ColdReads, parallelFetchesMax } from "../engine.ts";

export interface FetchTask {
  readonly file: string;
  /** Keys of the key table, one after the other. */
  readonly keys: Uint8Array;
  readonly keyBytes: number;
}

export interface ColdReadsOptions {
  readonly nowMs: () => number;
  /** A number that grows whenever the process reads from a disk. */
  readonly diskReads: () => number;
}

/** A read from memory takes a few microseconds, unless the thread is paused. */
const waitMsMin = 0.1;
/** While the store is in memory, only one read in so many is timed. */
const readsPerSample = 16;
/** One wait may be a pause of the thread, so a second one must follow within this time. */
const secondWaitMsMax = 5_000;
/** The store counts as in memory again after so many fetched rows, or so long, without a disk read. */
export const warmRowsMin = 4_096;
const warmMsMin = 20_000;
const idleMs = 30_000;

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
  /** The engine counts this down, and times a read when it is no longer positive. */
  untimedReads = 0;
  readonly #file: string;
  readonly #options: ColdReadsOptions;
  #diskReads: number;
  #diskReadAtMs = Number.NEGATIVE_INFINITY;
  #warmRows = 0;
  #pool: Piscina | undefined;

  constructor(file: string, options = system) {
    this.#file = file;
    this.#options = options;
    this.#diskReads = options.diskReads();
  }

  /** Runs a read on this thread, and checks whether it has waited for the disk. */
  timed<T>(read: () => T): T {
    const startMs = this.#options.nowMs();
    const result = read();
    const endMs = this.#options.nowMs();
    const previousMs = this.#diskReadAtMs;
    const hasWaited = endMs - startMs >= waitMsMin && this.#hasReadDisk(endMs);
    if (hasWaited && endMs - previousMs <= secondWaitMsMax) {
      this.isCold = true;
      this.waitCount++;
    }
    this.untimedReads = hasWaited || this.isCold ? 0 : readsPerSample - 1;
    return result;
  }

  fetch(keys: Uint8Array, keyBytes: number, done: () => void): void {
    // A view would be sent with all the memory behind it.
    const task: FetchTask = { file: this.#file, keys: new Uint8Array(keys), keyBytes };
    const finish = (): void => {
      this.#onFetched(keys.length / keyBytes);
      done();
    };
    // After a failure, the member reads the rows on its own thread. Its errors are not caught here.
    const later = (): void => void setImmediate(finish);
    this.#run(task).then(later, later);
  }

  close(): void {
    void this.#pool?.destroy().catch(() => {});
    this.#pool = undefined;
  }

  async #run(task: FetchTask): Promise<void> {
    this.#pool ??= newPool();
    await this.#pool.run(task, { name: "fetchRows" });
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

function newPool(): Piscina {
  return new Piscina({
    filename: poolFile(import.meta.url).href,
    minThreads: 0,
    maxThreads: parallelFetchesMax,
    idleTimeout: idleMs,
    // Do not pass on the flags of the process.
    execArgv: [],
    niceIncrement: 5,
    resourceLimits: { maxYoungGenerationSizeMb: 1 },
  });
}

function poolFile(here: string): URL {
  if (here.endsWith(".ts")) return new URL("../../../workers/fetchRowsSource.mjs", here);
  const isModule = here.endsWith("/src/storage/lmdb/coldReads.js");
  return new URL(isModule ? "../../../workers/fetchRows.js" : "./fetchRows.js", here);
}
