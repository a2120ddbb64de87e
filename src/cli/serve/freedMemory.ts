// Decides when a server process returns freed memory to the system. glibc keeps all that lies between
// blocks in use, which is hundreds of megabytes after a flood of large requests.
import { type AllocatorTrim, keepFreedMemory, loadAllocatorTrim } from "../../base/allocator.ts";
import { anonymousBytes } from "../../base/system.ts";
import { memoryBudgetOf } from "../../server/host/memoryLimit.ts";

const checkEveryMs = 5_000;
/** Growth for which a trim is worthwhile. The heaps of an idle process grow by less. */
export const grownBytesMin = 32 << 20;
/** A process that uses more of a core would probably need the memory again at once. */
export const idleCoresMax = 0.2;
/** The idle checks that trim. Members collect their garbage in this period (server/host/idleMemory.ts). */
const trimmingChecks = { first: 3, last: 5 };
/** A process that never becomes idle, or always is, trims after this many checks. */
export const checksBetweenTrimsMax = 60;

export interface ProcessSample {
  readonly anonymousBytes: number;
  /** The mean use of CPU since the last sample. */
  readonly cores: number;
}

export class TrimSchedule {
  readonly nextCheckMs = checkEveryMs;
  readonly #initialBytes: number;
  /** Since the process became idle. */
  #lowestBytes: number;
  #idleChecks = 0;
  #checksSinceTrim = 0;

  constructor(initialBytes: number) {
    this.#initialBytes = this.#lowestBytes = initialBytes;
  }

  /** Call it once per check. */
  isDue({ anonymousBytes: bytes, cores }: ProcessSample): boolean {
    // With a slow disk or a CPU limit, only the growth indicates a flood.
    const isIdle = cores <= idleCoresMax && bytes - this.#lowestBytes < grownBytesMin;
    this.#idleChecks = isIdle ? this.#idleChecks + 1 : 0;
    this.#lowestBytes = isIdle ? Math.min(this.#lowestBytes, bytes) : bytes;
    const followsLoad =
      this.#idleChecks >= trimmingChecks.first && this.#idleChecks <= trimmingChecks.last;
    if (!followsLoad && ++this.#checksSinceTrim < checksBetweenTrimsMax) return false;
    this.#checksSinceTrim = 0;
    return bytes - this.#initialBytes >= grownBytesMin;
  }
}

/** With a lower limit, the free pages of a flood could get the process killed. */
const smallLimitBytes = 1 << 30;
/** A flood can add 25 MiB within the longer interval. */
const pressureCheckEveryMs = { normal: 200, nearLimit: 40 };
const pressureShare = 3 / 4;
const regrownBytesMin = 8 << 20;

/** Trims near the memory limit of the process, whatever its load. */
export class MemoryPressure {
  /** At the last check. */
  isNearLimit = false;
  readonly #bytesMax: number;
  /** Since the last trim. A process that really needs its memory is not trimmed again. */
  #lowestBytes = 0;

  constructor(limitBytes: number) {
    this.#bytesMax = pressureShare * limitBytes;
  }

  get nextCheckMs(): number {
    return this.isNearLimit ? pressureCheckEveryMs.nearLimit : pressureCheckEveryMs.normal;
  }

  isDue(bytes: number): boolean {
    this.isNearLimit = bytes > this.#bytesMax;
    const isDue = this.isNearLimit && bytes - this.#lowestBytes >= regrownBytesMin;
    this.#lowestBytes = isDue ? bytes : Math.min(this.#lowestBytes, bytes);
    return isDue;
  }
}

/** Keeps freed memory during a load, and returns it afterwards. Call it once, after startup. */
export function manageFreedMemory(): void {
  keepFreedMemory();
  if (process.platform !== "linux" || process.versions.bun || process.versions.deno) return;
  const limitBytes = memoryBudgetOf(1).bytes;
  const pressure = limitBytes < smallLimitBytes ? new MemoryPressure(limitBytes) : undefined;
  let allocatorTrim: AllocatorTrim | undefined;
  const trim = (): Promise<void> => {
    allocatorTrim ??= loadAllocatorTrim();
    return allocatorTrim(pressure?.isNearLimit);
  };
  const schedule = new TrimSchedule(anonymousBytes());
  let cpuBefore = process.cpuUsage();
  trimWhen(trim, schedule, () => {
    const { user, system } = process.cpuUsage(cpuBefore);
    cpuBefore = process.cpuUsage();
    const cores = (user + system) / 1_000 / checkEveryMs;
    return schedule.isDue({ anonymousBytes: anonymousBytes(), cores });
  });
  if (pressure !== undefined) trimWhen(trim, pressure, () => pressure.isDue(anonymousBytes()));
}

function trimWhen(
  trim: () => Promise<void>,
  timing: { readonly nextCheckMs: number },
  isDue: () => boolean,
): void {
  const check = async (): Promise<void> => {
    try {
      if (isDue()) await trim();
      setTimeout(check, timing.nextCheckMs).unref();
    } catch {
      // Without glibc or the optional package, the checks end.
    }
  };
  setTimeout(check, timing.nextCheckMs).unref();
}
