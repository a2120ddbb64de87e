// The time port of http2 and grpc: a clock and one-shot timers, which tests control.
import { performance } from "node:perf_hooks";
import type { Clock } from "../../base/ports.ts";

export interface Timers extends Clock {
  /**
   * Calls `run` once after `delayMs`.
   * @returns a function that cancels the call.
   */
  after(delayMs: number, run: () => void): () => void;
}

/** Real time. Its timers do not keep the process alive. */
export const systemTimers: Timers = {
  nowMs: () => performance.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    timer.unref();
    return () => clearTimeout(timer);
  },
};
