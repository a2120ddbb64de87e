// Reports the progress of a member's start to the main thread. The event loop may be blocked until
// the start is over, but posted messages still arrive.
import type { Clock, OnProgress } from "../../base/ports.ts";
import { estimateRemainingMs } from "../../base/time/remainingTime.ts";
import type { StartProgress, StartStep } from "./startProgress.ts";

/** Interval between two reports of one step. */
const reportEveryMs = 500;

export class StartReports {
  readonly #clock: Clock;
  readonly #post: (progress: StartProgress) => void;

  constructor(clock: Clock, post: (progress: StartProgress) => void) {
    this.#clock = clock;
    this.#post = post;
  }

  /** @returns a function that may be called as often as convenient. */
  of(step: StartStep): OnProgress {
    let dueMs = Number.NEGATIVE_INFINITY;
    let startMs: number | undefined;
    return (done, total) => {
      const nowMs = this.#clock.nowMs();
      if (nowMs < dueMs) return;
      dueMs = nowMs + reportEveryMs;

      startMs ??= nowMs;
      const remainingMs = estimateRemainingMs({ done, total }, nowMs - startMs);
      this.#post({ step, done, total, ...(remainingMs !== undefined && { remainingMs }) });
    };
  }
}
