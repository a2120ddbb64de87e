// Polling helpers: run the event loop until a condition holds, or retry until a call succeeds.
import assert from "node:assert/strict";

/** Turns at once; from then on threads beside this one get the processor in between. */
const quickTurns = 1_000;

/** Bounds of the pause between retries, which leaves the CPU to other threads and processes. */
const pauseMsMin = 5;
const pauseMsMax = 100;

/**
 * Retries until the call succeeds.
 * @throws the last error after `withinMs`, which only detects a hang.
 */
export async function retryTransient<T>(
  attempt: () => Promise<T> | T,
  what: string,
  withinMs = 60_000,
): Promise<T> {
  const startMs = performance.now();
  for (;;) {
    const attemptMs = performance.now();
    try {
      return await attempt();
    } catch (error) {
      const nowMs = performance.now();
      if (nowMs - startMs > withinMs) throw new Error(`never came true: ${what}`, { cause: error });
      // Expensive attempts, and those of a long wait, are repeated less often.
      const pauseMs = Math.max(pauseMsMin, 2 * (nowMs - attemptMs), (nowMs - startMs) / 20);
      await new Promise((resolve) => setTimeout(resolve, Math.min(pauseMs, pauseMsMax)));
    }
  }
}

/** Fails with `what` when `holds` stays false for `withinMs`, a bound for broken code only. */
export async function turnsUntil(
  holds: () => boolean,
  what: string,
  withinMs = 60_000,
): Promise<void> {
  const endMs = performance.now() + withinMs;
  for (let turn = 0; !holds(); turn++) {
    assert.ok(performance.now() < endMs, `never came true: ${what}`);
    await new Promise((resolve) =>
      turn < quickTurns ? setImmediate(resolve) : setTimeout(resolve, 1),
    );
  }
}
