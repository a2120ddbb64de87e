// Waits until a cluster has reached a state.
import { setTimeout as delay } from "node:timers/promises";
import { errorMessage } from "../../src/base/builtins.ts";
import { usageOf } from "../measure/usage.ts";
import type { Target } from "../targets/target.ts";

const waitMsMax = 600_000;
/** Memory counts when it has not fallen for this long, so that garbage has been collected. */
const restMs = 1_500;

/** Repeats `attempt` until it returns something other than false or undefined. */
export async function until<Result>(
  what: string,
  attempt: () => Result | false | undefined | Promise<Result | false | undefined>,
  everyMs = 5,
): Promise<Result> {
  const endMs = performance.now() + waitMsMax;
  for (; performance.now() < endMs; await delay(everyMs)) {
    const result = await attempt();
    if (result !== false && result !== undefined) return result;
  }
  throw new Error(`timed out waiting for ${what}`);
}

/** Repeats a request for as long as its error matches `transient`. */
export function retry(request: () => Promise<unknown>, transient: RegExp): Promise<unknown> {
  const onError = (error: unknown): false => {
    if (transient.test(errorMessage(error))) return false;
    throw error;
  };
  return until(`the end of the error ${transient}`, () => request().catch(onError), 20);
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
