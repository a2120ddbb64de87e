// Limits warnings that each say something new but may come by the thousand. Beyond the limit they
// are skipped, and the next one contains the number of skipped lines.
import type { Clock, Log, LogFields } from "../../base/ports.ts";

/** The maximum number of lines within `pacedMs`. */
export const pacedLinesMax = 20;
export const pacedMs = 1_000;

export class PacedLog {
  readonly #log: Log;
  readonly #clock: Clock;
  #sinceMs = Number.NEGATIVE_INFINITY;
  #lines = 0;
  #skipped = 0;

  constructor(log: Log, clock: Clock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** @param fields called only if the line is logged. */
  warn(message: string, fields: () => LogFields): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#sinceMs >= pacedMs) {
      this.#sinceMs = nowMs;
      this.#lines = 0;
    }
    if (this.#lines >= pacedLinesMax) {
      this.#skipped++;
      return;
    }

    this.#lines++;
    const skipped = this.#skipped;
    this.#skipped = 0;
    this.#log.warn(message, skipped > 0 ? { ...fields(), "lines skipped": skipped } : fields());
  }
}
