// Collects garbage before it exceeds its share of the memory budget. V8 lets about 64 MiB of
// unreachable buffers accumulate, and its heap grow to several times the size of what is reachable.
import type { MemoryBudget } from "../../../base/memory/memoryBudget.ts";
import type { MemoryLimits } from "../../../base/memory/memoryLimits.ts";
import type { Clock } from "../../../base/ports.ts";
import { systemClock } from "../../../base/system.ts";
import { type ThreadMemory, thisThread } from "./idleMemory.ts";

/** Checks are so frequent that a thread allocates only a small part of the limit between two. */
const limitBytesPerCheckMs = 4 << 20;
/**
 * Garbage may also take the space of shares that are unused, until the thread uses this many times
 * the limit. Until then, only recent objects are collected, which is much cheaper. With a lower
 * factor, the forced collection often interrupts one that V8 has begun, and V8 then performs both.
 */
const fullCollectionFactor = 7;
/**
 * From this multiple of the limit, the budget is used up, and only half as much garbage is allowed.
 */
const exhaustedFactor = 8;

/**
 * The budget also counts as used up if the process uses this share of its limit, since V8 does not
 * see the memory of TLS, threads and malloc.
 */
const exhaustedProcessShare = 0.8;

/**
 * Without the memory of the process (see `ThreadMemory.processBytes`), nothing shows that a
 * collection is urgent. The next one then waits this many times as long as the last one took.
 */
const pauseFactor = 3;

type Memory = Pick<ThreadMemory, "usedBytes" | "processBytes" | "collectOnce" | "collectYoung">;

interface Accounts {
  readonly limits: Pick<MemoryLimits, "garbageBytes">;
  readonly budget: Pick<MemoryBudget, "bytes" | "members">;
}

export class GarbageLimit {
  readonly #accounts: Accounts;
  readonly #memory: Memory;
  readonly #clock: Clock;

  #checkedMs = Number.NEGATIVE_INFINITY;
  /** The lowest use since the last full collection. */
  #lowestUsedBytes = Number.POSITIVE_INFINITY;
  #lowestSinceYoungBytes = Number.POSITIVE_INFINITY;
  #isCollecting = false;

  constructor(accounts: Accounts, memory: Memory = thisThread(), clock: Clock = systemClock) {
    this.#accounts = accounts;
    this.#memory = memory;
    this.#clock = clock;
  }

  /** Must be called after each turn, and after other work that allocates a lot. */
  readonly check = (): void => {
    const nowMs = this.#clock.nowMs();
    const { limits, budget } = this.#accounts;
    const bytesMax = limits.garbageBytes;
    if (this.#isCollecting || (nowMs - this.#checkedMs) * limitBytesPerCheckMs < bytesMax) return;
    this.#checkedMs = nowMs;

    const usedBytes = this.#memory.usedBytes();
    this.#lowestUsedBytes = Math.min(this.#lowestUsedBytes, usedBytes);
    this.#lowestSinceYoungBytes = Math.min(this.#lowestSinceYoungBytes, usedBytes);

    const budgetBytes = exhaustedFactor * bytesMax;
    // If what is reachable exceeds the budget, collections cannot meet it, so they become rarer.
    const grownBytes = usedBytes - this.#lowestUsedBytes;
    if (grownBytes < Math.max(bytesMax / 2, 2 * (this.#lowestUsedBytes - budgetBytes))) return;

    const isExhausted =
      usedBytes >= budgetBytes ||
      this.#memory.processBytes() >= exhaustedProcessShare * budget.bytes * budget.members;
    if (!isExhausted && grownBytes < bytesMax) return;

    if (!isExhausted && usedBytes < fullCollectionFactor * bytesMax) {
      if (usedBytes - this.#lowestSinceYoungBytes < bytesMax) return;
      this.#lowestSinceYoungBytes = usedBytes;
      this.#memory.collectYoung();
      return;
    }

    this.#isCollecting = true;
    this.#memory.collectOnce(() => {
      this.#isCollecting = false;
      // V8 counts buffers until a background task frees them, and this collection waits for it.
      this.#memory.collectYoung();
      this.#lowestUsedBytes = this.#memory.usedBytes();

      const endMs = this.#clock.nowMs();
      if (this.#memory.processBytes() === 0) {
        this.#checkedMs = endMs + pauseFactor * (endMs - nowMs);
      }
    });
  };
}
