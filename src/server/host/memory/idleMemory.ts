// Returns unused memory to the system. V8 collects garbage only while new memory is allocated.
// After a large delete or many long responses, an idle member would otherwise keep hundreds of
// megabytes.
import type { Session } from "node:inspector";
import { performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import { anonymousBytes } from "../../../base/anonymousBytes.ts";
import type { Log } from "../../../base/ports.ts";

/** The memory of the process is cached this long, since reading it takes a few system calls. */
const processSampleMs = 20;
/** Time between two checks. */
const everyMs = 5_000;
/** Consecutive idle checks before garbage is collected. */
export const idleChecksMin = 2;
/** The share of time that an idle thread may be busy. Ticks and heartbeats need about 1%. */
export const busyShareMax = 0.1;
/**
 * The growth of the used memory that justifies another collection, which pauses the thread for a
 * millisecond per remaining MiB.
 */
export const grownBytesMin = 32 << 20;
/**
 * With more operations between two checks, clients would notice the pause. It then takes several
 * times that growth, and V8's own collections, which pause briefly, remove the rest in time.
 */
export const lightLoad = { operationsMin: 50, grownBytesMin: 4 * grownBytesMin };

interface IdleStore {
  /** See Engine.trim. */
  trim(): boolean;
  /** The number of reads and writes so far. */
  operationCount(): number;
}

const noStore: IdleStore = { trim: () => false, operationCount: () => 0 };

export interface ThreadMemory {
  /** Share of busy time since the last call. */
  busyShare(): number;
  usedBytes(): number;
  /** The anonymous memory of a server process, as of some milliseconds ago; 0 in other programs. */
  processBytes(): number;
  /** Collects all garbage, and also compacts the heap. */
  collect(onDone: () => void): void;
  collectOnce(onDone: () => void): void;
  /** Collects only recent objects, which takes about a millisecond. Does nothing without `gc`. */
  collectYoung(): void;
}

type Memory = Pick<ThreadMemory, "busyShare" | "usedBytes" | "collect">;

export class IdleMemory {
  readonly #memory: Memory;
  readonly #log: Log;
  readonly #store: IdleStore;
  #idleChecks = 0;
  #operationCount = 0;
  #lowestUsedBytes: number;

  constructor(log: Log, memory: Memory, store = noStore) {
    this.#store = store;
    this.#log = log;
    this.#memory = memory;
    this.#lowestUsedBytes = memory.usedBytes();
  }

  /** @returns a function that stops the checks. */
  static watch(log: Log, store: IdleStore): () => void {
    const idle = new IdleMemory(log, thisThread(), store);
    const timer = setInterval(() => idle.check(), everyMs);
    timer.unref();
    return () => clearInterval(timer);
  }

  check(): void {
    const isQuiet = this.#memory.busyShare() <= busyShareMax;
    this.#idleChecks = isQuiet ? this.#idleChecks + 1 : 0;
    const usedBytes = this.#memory.usedBytes();
    this.#lowestUsedBytes = Math.min(this.#lowestUsedBytes, usedBytes);

    const operationCount = this.#store.operationCount();
    const hasLoad = operationCount - this.#operationCount >= lightLoad.operationsMin;
    this.#operationCount = operationCount;

    if (this.#idleChecks < idleChecksMin) return;
    const worthwhileBytes = hasLoad ? lightLoad.grownBytesMin : grownBytesMin;
    if (!this.#store.trim() && usedBytes - this.#lowestUsedBytes < worthwhileBytes) return;

    this.#memory.collect(() => {
      this.#lowestUsedBytes = this.#memory.usedBytes();
      this.#log.debug("released unused memory", { usedBytes, leastBytes: this.#lowestUsedBytes });
    });
  }
}

export function thisThread(): ThreadMemory {
  let before = performance.eventLoopUtilization();
  let sample = { ms: Number.NEGATIVE_INFINITY, bytes: 0 };

  return {
    processBytes: () => {
      const ms = performance.now();
      if (globalThis.gc !== undefined && ms - sample.ms >= processSampleMs) {
        sample = { ms, bytes: anonymousBytes() };
      }
      return sample.bytes;
    },
    busyShare: () => {
      const now = performance.eventLoopUtilization();
      const { utilization } = performance.eventLoopUtilization(now, before);
      before = now;
      return utilization;
    },
    usedBytes: () => {
      const { used_heap_size: heap, external_memory: external } = getHeapStatistics();
      return heap + external;
    },
    collect: (onDone) => {
      const { gc } = globalThis;
      // The first collection leaves pages nearly empty; only the next one compacts them.
      if (gc !== undefined) setTimeout(() => gc(), everyMs / 2).unref();
      collectOnce(onDone);
    },
    collectOnce,
    collectYoung: () => globalThis.gc?.({ type: "minor" }),
  };
}

function collectOnce(onDone: () => void): void {
  // A server process has `gc` (see tuneThreads). A program that embeds a cluster usually does
  // not, and its V8 flags must not be changed: they apply to all of its threads.
  const { gc } = globalThis;
  if (gc === undefined) {
    // Some runtimes have no inspector. The memory then stays until V8 collects it.
    collectWithInspector().then(onDone, onDone);
    return;
  }

  gc();
  onDone();
}

let session: Session | undefined;

/** Opens no port. Pauses about three times as long as `gc`, because it also compacts the heap. */
async function collectWithInspector(): Promise<void> {
  const inspector = await import("node:inspector");
  if (session === undefined) {
    session = new inspector.Session();
    session.connect();
  }
  await new Promise((resolve) => session?.post("HeapProfiler.collectGarbage", resolve));
}
