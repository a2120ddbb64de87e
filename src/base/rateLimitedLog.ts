// Limits warnings that outsiders can cause at will. The first one of a kind is logged as a warning;
// repeats within an interval are logged at level debug. The number of kinds is limited as well, so
// that new kinds cannot fill the log either.
import type { Clock, Log, LogFields } from "./ports.ts";

/** Interval between two warnings of one kind. */
export const repeatIntervalMs = 600_000;
/** The maximum number of kinds within one interval. One line reports that it is reached. */
export const trackedKindsMax = 256;

export class RateLimitedLog {
  readonly #log: Log;
  readonly #clock: Clock;
  /** End of each kind's interval; ascending, since all intervals have the same length. */
  readonly #suppressedUntilMs = new Map<string, number>();
  #fullUntilMs = Number.NEGATIVE_INFINITY;

  constructor(log: Log, clock: Clock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** @param kind identifies equal warnings: their source and reason. */
  warn(kind: string, message: string, fields: LogFields): void {
    if (this.#shouldLog(kind)) this.#log.warn(message, fields);
    else this.#log.debug(message, fields);
  }

  /** Logs kinds with this prefix as warnings again the next time. */
  forget(prefix: string): void {
    for (const kind of this.#suppressedUntilMs.keys()) {
      if (kind.startsWith(prefix)) this.#suppressedUntilMs.delete(kind);
    }
  }

  #shouldLog(kind: string): boolean {
    const nowMs = this.#clock.nowMs();
    for (const [known, untilMs] of this.#suppressedUntilMs) {
      if (untilMs > nowMs) break;
      this.#suppressedUntilMs.delete(known);
    }

    if (this.#suppressedUntilMs.has(kind)) return false;
    if (this.#suppressedUntilMs.size >= trackedKindsMax) {
      this.#warnFull(nowMs);
      return false;
    }
    this.#suppressedUntilMs.set(kind, nowMs + repeatIntervalMs);
    return true;
  }

  #warnFull(nowMs: number): void {
    if (nowMs < this.#fullUntilMs) return;
    this.#fullUntilMs = nowMs + repeatIntervalMs;
    this.#log.warn("too many kinds of warnings: further ones are logged at level debug", {
      kinds: trackedKindsMax,
    });
  }
}
