// Waits that end at a deadline.
import { setTimeout as sleep } from "node:timers/promises";

const pollMs = 100;

/** @throws the reason of the signal. */
export async function poll(
  holds: () => Promise<boolean> | boolean,
  signal: AbortSignal,
): Promise<void> {
  while (!(await holds())) {
    signal.throwIfAborted();
    await sleep(pollMs);
  }
}

/** Rejects with the reason of the signal. The operation itself is not cancelled. */
export function untilAborted<T>(operation: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort);
    operation.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}

/** @param describe says what has not happened, at the deadline. */
export async function within<T>(
  ms: number,
  describe: () => string,
  operation: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const deadline = new AbortController();
  const timer = setTimeout(
    () => deadline.abort(new Error(`after ${ms / 1000} s, ${describe()}`)),
    ms,
  );
  try {
    return await untilAborted(operation(deadline.signal), deadline.signal);
  } finally {
    clearTimeout(timer);
  }
}
