// The right to call the system resolver in this process, which one lookup has at a time. Threads
// share it through memory that holds the time at which it was taken.
import { startIoTimer } from "./ioTimer.ts";

/** A lookup waits for a call that is younger than this. */
const waitMsMax = 500;
/** A thread that is terminated during a call never releases the slot. */
const holdMsMax = 120_000n;
/** The interval at which a lookup checks the slot, since another thread does not notify it. */
const pollMs = 10;

const free = 0n;
const environmentKey = "quorlet.lookupSlot";

/** The lookups of this thread that wait for the slot. */
const waiters = new Set<() => void>();

/** The threads that this thread starts after the call inherit the slot. */
export function openLookupSlot(): BigInt64Array {
  const threads = process.getBuiltinModule("node:worker_threads");
  const inherited = threads.getEnvironmentData(environmentKey);
  if (inherited !== undefined) return inherited as BigInt64Array;

  // An object of this module's context would keep a test runner's sandbox in memory.
  const { runInThisContext } = process.getBuiltinModule("node:vm");
  const slot: BigInt64Array = runInThisContext("new BigInt64Array(new SharedArrayBuffer(8))");
  threads.setEnvironmentData(environmentKey, slot);
  return slot;
}

/** @returns a function that releases the slot, or undefined if a slow call has it. */
export async function takeLookupSlot(): Promise<(() => void) | undefined> {
  const slot = openLookupSlot();

  // Even an old call gets one wait, since its result may only be waiting for a busy thread.
  for (let hasWaited = false; ; hasWaited = true) {
    // This clock is the same in all threads, and fake timers leave it alone.
    const nowMs = BigInt(Math.ceil(1_000 * process.uptime()));
    const takenMs = Atomics.load(slot, 0);

    if (takenMs === free || nowMs - takenMs > holdMsMax) {
      const isTaken = Atomics.compareExchange(slot, 0, takenMs, nowMs) === takenMs;
      if (isTaken) return () => release(slot, nowMs);
    } else if (hasWaited && nowMs - takenMs >= waitMsMax) {
      return undefined;
    } else {
      await waitForRelease();
    }
  }
}

function release(slot: BigInt64Array, takenMs: bigint): void {
  Atomics.compareExchange(slot, 0, takenMs, free);
  for (const wake of waiters) wake();
}

function waitForRelease(): Promise<void> {
  return new Promise((resolve) => {
    const stopTimer = startIoTimer(wake, pollMs);
    function wake(): void {
      stopTimer();
      waiters.delete(wake);
      resolve();
    }
    waiters.add(wake);
  });
}
