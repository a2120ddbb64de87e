// Decides when a server process returns freed memory to the system. glibc keeps all that lies
// between blocks in use, which is hundreds of megabytes after a flood of large requests.

import { anonymousBytes } from "../../base/anonymousBytes.ts";
import { errorMessage } from "../../base/builtins.ts";
import {
  type AllocatorTrim,
  keepFreedMemory,
  loadAllocatorTrim,
} from "../../base/memory/allocator.ts";
import { computeMemoryBudget } from "../../server/host/memory/memoryLimit.ts";

const checkEveryMs = 5_000;
/** Growth for which a trim is worthwhile. The heaps of an idle process grow by less. */
export const grownBytesMin = 32 << 20;
/** A process that uses more of a core would probably need the memory again at once. */
export const idleCoresMax = 0.2;
/**
 * Members collect their garbage before the first idle trim (server/host/memory/idleMemory.ts). A
 * light load counts as idle and keeps freeing memory, so those trims repeat.
 */
export const checksPerTrim = { idle: 4, busy: 60 };

export interface ProcessSample {
  readonly anonymousBytes: number;
  /** The mean use of CPU since the last sample. */
  readonly cores: number;
}

export class TrimSchedule {
  readonly #initialBytes: number;
  /** The lowest memory use since the process became idle. */
  #lowestBytes: number;
  /** The highest use since the last trim. A collection hides what is still free in malloc. */
  #highestBytes = 0;
  #idleChecks = 0;
  #checksSinceTrim = 0;

  constructor(initialBytes: number) {
    this.#initialBytes = initialBytes;
    this.#lowestBytes = initialBytes;
  }

  /** Must be called once per check, because it counts the checks. */
  isDue({ anonymousBytes: bytes, cores }: ProcessSample): boolean {
    // With a slow disk or a CPU limit, only the growth indicates a flood.
    const isIdle = cores <= idleCoresMax && bytes - this.#lowestBytes < grownBytesMin;
    this.#idleChecks = isIdle ? this.#idleChecks + 1 : 0;
    this.#lowestBytes = isIdle ? Math.min(this.#lowestBytes, bytes) : bytes;
    this.#highestBytes = Math.max(this.#highestBytes, bytes);

    this.#checksSinceTrim++;
    const isDue = isIdle
      ? this.#idleChecks % checksPerTrim.idle === 0
      : this.#checksSinceTrim >= checksPerTrim.busy;
    if (!isDue) return false;

    const grownBytes = this.#highestBytes - this.#initialBytes;
    this.#checksSinceTrim = 0;
    this.#highestBytes = 0;
    return grownBytes >= grownBytesMin;
  }
}

/** The fastest growth in a flood. It determines how soon the next check must follow. */
const floodBytesPerMs = 128 << 10;
const pressureCheckMsMin = 40;
const pressureShare = 3 / 4;
const regrownBytesMin = 8 << 20;

/** Trims near the memory limit of the process, whatever its load. */
export class MemoryPressure {
  /** Whether the process was near its limit at the last check. */
  isNearLimit = false;
  nextCheckMs = pressureCheckMsMin;
  limitBytes: number;
  /** The lowest use since the last trim, so that a process that needs its memory is left alone. */
  #lowestBytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  isDue(bytes: number): boolean {
    const freeBytes = pressureShare * this.limitBytes - bytes;
    this.isNearLimit = freeBytes < 0;
    this.nextCheckMs = Math.min(
      checkEveryMs,
      Math.max(pressureCheckMsMin, freeBytes / floodBytesPerMs),
    );

    const isDue = this.isNearLimit && bytes - this.#lowestBytes >= regrownBytesMin;
    this.#lowestBytes = isDue ? bytes : Math.min(this.#lowestBytes, bytes);
    return isDue;
  }
}

/**
 * Keeps freed memory during a load, and returns it afterwards. Call it once, after startup.
 * @param configuredBytes replaces the limit of the process, unless it is 0.
 * @param warn is called once if memory should be returned, but cannot be.
 */
export function manageFreedMemory(
  configuredBytes: number | undefined,
  warn: (text: string) => void,
): void {
  keepFreedMemory();
  if (process.platform !== "linux" || process.versions.bun || process.versions.deno) return;

  const limitBytes = (): number => computeMemoryBudget(1, configuredBytes).bytes;
  const pressure = new MemoryPressure(limitBytes());
  const schedule = new TrimSchedule(anonymousBytes());

  let cpuBefore = process.cpuUsage();
  let checkedMs = performance.now();
  const isScheduled = (bytes: number): boolean => {
    const elapsedMs = performance.now() - checkedMs;
    // A timer can fire slightly early.
    if (elapsedMs < checkEveryMs - pressureCheckMsMin) return false;

    const { user, system } = process.cpuUsage(cpuBefore);
    cpuBefore = process.cpuUsage();
    checkedMs = performance.now();
    pressure.limitBytes = limitBytes();
    return schedule.isDue({ anonymousBytes: bytes, cores: (user + system) / 1_000 / elapsedMs });
  };

  let trim: AllocatorTrim | undefined;
  const check = async (): Promise<void> => {
    const bytes = anonymousBytes();
    // Both calls update their state, so neither may be skipped.
    const isDueBySchedule = isScheduled(bytes);
    const isDueByPressure = pressure.isDue(bytes);
    if (isDueBySchedule || isDueByPressure) {
      try {
        trim ??= loadAllocatorTrim();
        await trim(pressure.isNearLimit);
      } catch (error) {
        const [reason] = errorMessage(error).split("\n", 1);
        return warn(
          `freed memory is not returned to the system, which needs glibc and the optional package koffi: ${reason}`,
        );
      }
    }

    const untilScheduledMs = checkedMs + checkEveryMs - performance.now();
    setTimeout(check, Math.max(1, Math.min(pressure.nextCheckMs, untilScheduledMs))).unref();
  };
  void check();
}
