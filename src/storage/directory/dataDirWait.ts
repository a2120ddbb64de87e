// Waits for a data directory that another process still uses, as during a rolling update.
import { setTimeout as pause } from "node:timers/promises";
import type { Log } from "../../base/ports.ts";
import { systemClock } from "../../base/system.ts";
import { DataDirError } from "./dataDirError.ts";
import { type DataDirLock, lockDirectory } from "./dataDirLock.ts";

export interface LockTimeout {
  readonly ms: number;
  /** Ends the wait early. */
  readonly signal: AbortSignal;
}

export interface WaitOptions {
  /** A description of this process, shown to others that want the directory. */
  readonly holder: string;
  /** Whether another process uses the directory although the lock was free. */
  readonly isOpen: (lock: DataDirLock) => Promise<boolean>;
  readonly lockTimeout: LockTimeout | undefined;
  readonly log: Log;
}

/** Pause between two attempts. */
const retryMs = 250;

/** @throws {DataDirError} inUse when the time is over; or io. */
export async function lockWithRetry(directory: string, options: WaitOptions): Promise<DataDirLock> {
  const { lockTimeout, log } = options;
  const endMs = systemClock.nowMs() + (lockTimeout?.ms ?? 0);
  for (let tries = 0; ; tries++) {
    try {
      return await lockExclusively(directory, options);
    } catch (error) {
      const isInUse = error instanceof DataDirError && error.failure.kind === "inUse";
      if (!isInUse || lockTimeout === undefined || systemClock.nowMs() >= endMs) throw error;

      if (tries === 0) {
        const secondsMax = lockTimeout.ms / 1000;
        log.warn("waiting for another process to release the data directory", {
          why: error.message,
          secondsMax,
        });
      }
      await pause(retryMs, undefined, { signal: lockTimeout.signal }).catch(() => {});
      if (lockTimeout.signal.aborted) throw error;
    }
  }
}

async function lockExclusively(directory: string, options: WaitOptions): Promise<DataDirLock> {
  const lock = await lockDirectory(directory, { holder: options.holder });
  try {
    if (await options.isOpen(lock)) throw new DataDirError({ kind: "inUse", directory });
  } catch (error) {
    await lock.release();
    throw error;
  }

  if (!lock.isVisibleToAll) {
    options.log.warn(
      "the lock on the data directory does not exclude processes in other containers",
      {
        why: "the program flock is missing, or the file system has no locks",
      },
    );
  }
  return lock;
}
