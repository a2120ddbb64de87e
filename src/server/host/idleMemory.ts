// Returns unused memory to the system. V8 collects garbage only while new memory is allocated.
// After a large delete or many long answers, an idle member would otherwise keep hundreds of
// megabytes.
import { performance } from "node:perf_hooks";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Log } from "../../base/ports.ts";

/** Time between two checks. */
const everyMs = 5_000;
/** Consecutive idle checks before garbage is collected. */
export const quietLooksMin = 2;
/** Most time that an idle thread may be busy. Ticks and heartbeats need about a hundredth. */
export const busyShareMax = 0.1;
/**
 * Least growth of the used memory since the last collection. For less, the pause is not worth it:
 * it takes a millisecond for each remaining MiB.
 */
export const grownBytesMin = 32 << 20;

export interface ThreadMemory {
  /** Share of busy time since the last call. */
  busyShare(): number;
  usedBytes(): number;
  collect(): void;
}

export class IdleMemory {
  readonly #memory: ThreadMemory;
  readonly #log: Log;
  readonly #trimStore: () => boolean;
  #quietLooks = 0;
  #leastBytes = Number.POSITIVE_INFINITY;

  /** @param trimStore see Engine.trim. */
  constructor(log: Log, memory: ThreadMemory, trimStore = (): boolean => false) {
    this.#trimStore = trimStore;
    this.#log = log;
    this.#memory = memory;
  }

  /** @returns a function that stops the checks. */
  static watch(log: Log, trimStore: () => boolean): () => void {
    const idle = new IdleMemory(log, thisThread(), trimStore);
    const timer = setInterval(() => idle.look(), everyMs);
    timer.unref();
    return () => clearInterval(timer);
  }

  look(): void {
    const isQuiet = this.#memory.busyShare() <= busyShareMax;
    this.#quietLooks = isQuiet ? this.#quietLooks + 1 : 0;
    const usedBytes = this.#memory.usedBytes();
    this.#leastBytes = Math.min(this.#leastBytes, usedBytes);
    if (this.#quietLooks < quietLooksMin) return;
    if (!this.#trimStore() && usedBytes - this.#leastBytes < grownBytesMin) return;
    this.#memory.collect();
    this.#leastBytes = this.#memory.usedBytes();
    this.#log.debug("released unused memory", { usedBytes, leastBytes: this.#leastBytes });
  }
}

export function thisThread(): ThreadMemory {
  let before = performance.eventLoopUtilization();
  let collect: (() => void) | undefined;
  return {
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
    collect: () => {
      collect ??= collector();
      collect();
      // The first collection leaves pages nearly empty; only the next one compacts them.
      setTimeout(collect, everyMs / 2).unref();
    },
  };
}

/**
 * Returns V8's function for garbage collection, which exists only in contexts that are created
 * while the flag is set.
 */
function collector(): () => void {
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  setFlagsFromString("--no-expose-gc");
  return collect;
}
