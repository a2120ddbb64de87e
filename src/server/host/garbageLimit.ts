// Collects garbage before it exceeds its share of a small memory budget. V8 lets about 64 MiB of
// unreachable buffers accumulate, and its heap grow to several times the size of what is reachable.
import type { Clock } from "../../base/ports.ts";
import { systemClock } from "../../base/system.ts";
import { type ThreadMemory, thisThread } from "./idleMemory.ts";

/** A thread allocates at most a few MiB in this time. */
const checkEveryMs = 4;
/**
 * Garbage may also take the space of shares that are unused, until the thread uses this many times the
 * limit. Until then, only recent objects are collected, which is much cheaper. With a lower factor, the
 * forced collection often interrupts one that V8 has begun, and V8 then performs both.
 */
const fullCollectionFactor = 7;
/** From this multiple of the limit, the budget is used up, and only half as much garbage is allowed. */
const exhaustedFactor = 8;

type Memory = Pick<ThreadMemory, "usedBytes" | "collectOnce" | "collectYoung">;

export class GarbageLimit {
  readonly #bytesMax: number;
  readonly #memory: Memory;
  readonly #clock: Clock;
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** Since the last full collection. */
  #lowestUsedBytes = Number.POSITIVE_INFINITY;
  #lowestSinceYoungBytes = Number.POSITIVE_INFINITY;
  #isCollecting = false;

  constructor(bytesMax: number, memory: Memory, clock: Clock) {
    this.#bytesMax = bytesMax;
    this.#memory = memory;
    this.#clock = clock;
  }

  /** @returns undefined if there is no limit. */
  static ofThisThread(bytesMax: number): GarbageLimit | undefined {
    return Number.isFinite(bytesMax)
      ? new GarbageLimit(bytesMax, thisThread(), systemClock)
      : undefined;
  }

  /** Call it after each turn, and after other work that allocates much. */
  readonly check = (): void => {
    const nowMs = this.#clock.nowMs();
    if (this.#isCollecting || nowMs - this.#checkedMs < checkEveryMs) return;
    this.#checkedMs = nowMs;
    const usedBytes = this.#memory.usedBytes();
    this.#lowestUsedBytes = Math.min(this.#lowestUsedBytes, usedBytes);
    this.#lowestSinceYoungBytes = Math.min(this.#lowestSinceYoungBytes, usedBytes);
    const isExhausted = usedBytes >= exhaustedFactor * this.#bytesMax;
    if (usedBytes - this.#lowestUsedBytes < this.#bytesMax / (isExhausted ? 2 : 1)) return;
    if (usedBytes < fullCollectionFactor * this.#bytesMax) {
      if (usedBytes - this.#lowestSinceYoungBytes < this.#bytesMax) return;
      this.#lowestSinceYoungBytes = usedBytes;
      this.#memory.collectYoung();
      return;
    }
    this.#isCollecting = true;
    this.#memory.collectOnce(() => {
      this.#isCollecting = false;
      // V8 counts buffers until a background task has freed them. This collection waits for that task.
      this.#memory.collectYoung();
      this.#lowestUsedBytes = this.#memory.usedBytes();
    });
  };
}
