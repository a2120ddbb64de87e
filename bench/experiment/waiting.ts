// Waits until a cluster has reached a state.
import { setTimeout as delay } from "node:timers/promises";
import { usageOf } from "../measure/usage.ts";
import type { Target } from "../targets/target.ts";

const waitMsMax = 600_000;
/** Memory counts when it has not fallen for this long, so that garbage has been collected. */
const restMs = 1_500;

export async function until(what: string, condition: () => unknown, everyMs = 5): Promise<void> {
  for (const endMs = performance.now() + waitMsMax; !condition(); await delay(everyMs)) {
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
  }
}

/** Repeats `attempt` while it fails with an error that matches `transient`. */
export async function retry<Result>(
  attempt: () => Promise<Result>,
  { transient = /./, everyMs = 20, timeoutMs = waitMsMax } = {},
): Promise<Result> {
  for (const endMs = performance.now() + timeoutMs; ; await delay(everyMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (!transient.test(`${error}`)) throw error;
      if (performance.now() > endMs) {
        throw new Error(`the cluster did not become healthy: ${error}`);
      }
    }
  }
}

/** The resident memory of the servers at rest; NaN if their processes are unknown. */
export async function restingMiB({ pids }: Target): Promise<number> {
  let least = Infinity;
  for (let sinceMs = performance.now(); performance.now() - sinceMs < restMs; await delay(100)) {
    const { rssMiB } = usageOf(pids);
    if (rssMiB < least - 1) [least, sinceMs] = [rssMiB, performance.now()];
  }
  return least || Number.NaN;
}
