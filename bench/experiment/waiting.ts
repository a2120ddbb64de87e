// Waits until a cluster has reached a state.
import { setTimeout as delay } from "node:timers/promises";
import { readUsage } from "../measure/usage.ts";
import type { Target } from "../targets/target.ts";

const waitMsMax = 600_000;
/** Memory counts when it has not fallen for this long, so that garbage has been collected. */
const restMs = 1_500;

export async function until(what: string, condition: () => unknown, everyMs = 5): Promise<void> {
  const endMs = performance.now() + waitMsMax;
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
    await delay(everyMs);
  }
}

/** Repeats `attempt` while it fails with an error that matches `transient`. */
export async function retry<Result>(
  attempt: () => Promise<Result>,
  { transient = /./, everyMs = 20, timeoutMs = waitMsMax } = {},
): Promise<Result> {
  const endMs = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!transient.test(`${error}`)) throw error;
      if (performance.now() > endMs) {
        throw new Error(`the cluster did not become healthy: ${error}`);
      }
    }

    await delay(everyMs);
  }
}

/** The resident memory of the servers at rest; NaN if their processes are unknown. */
export async function restingMiB({ pids }: Target): Promise<number> {
  let least = Infinity;
  let sinceMs = performance.now();
  while (performance.now() - sinceMs < restMs) {
    const { rssMiB } = readUsage(pids);
    if (rssMiB < least - 1) {
      least = rssMiB;
      sinceMs = performance.now();
    }
    await delay(100);
  }

  return least || Number.NaN;
}
