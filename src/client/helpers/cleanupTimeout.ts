// Limits the time for which the helpers of one client try to delete their keys when they close.
import { CallError } from "../callError.ts";
import type { WaitOptions } from "../connection/retry.ts";
import { realTime } from "../platform.ts";

/** This is longer than a failover. A lease that cannot be revoked in time is left to expire. */
export const revokeTimeoutMs = 5_000;
/** This limit follows a timeout, so that closing several helpers waits for an outage only once. */
const outageTimeoutMs = 250;

export class CleanupTimeout {
  #timedOutAtMs = Number.NEGATIVE_INFINITY;

  async run(cleanUp: (options: WaitOptions) => Promise<unknown>): Promise<void> {
    const isOutage = realTime.nowMs() - this.#timedOutAtMs < revokeTimeoutMs;
    try {
      await cleanUp({ timeoutMs: isOutage ? outageTimeoutMs : revokeTimeoutMs });
    } catch (error) {
      if (error instanceof CallError && error.reason === "deadline") {
        this.#timedOutAtMs = realTime.nowMs();
      }
      throw error;
    }
  }
}
