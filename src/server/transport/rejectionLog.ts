// Logs refused connections: the first of a kind as a warning, its repeats less often.
import type { Clock, Log } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";

import { steadyClock } from "./steadyClock.ts";

export interface Refused {
  /** The id that the sender claims, or its address. */
  readonly who: string;
  readonly why: string;
}

export class RejectionLog {
  readonly #log: Log;
  readonly #rateLimited: RateLimitedLog;

  constructor(log: Log, clock: Clock = steadyClock) {
    this.#log = log;
    this.#rateLimited = new RateLimitedLog(log, clock);
  }

  /** @param expected whether this refusal is part of normal operation. */
  note({ who, why }: Refused, expected: boolean): void {
    const message = "refused a peer connection";
    if (expected) this.#log.debug(message, { who, why });
    else this.#rateLimited.warn(`${who} ${why}`, message, { who, why });
  }

  /** The sender was accepted: log its next refusal again. */
  forget(who: string): void {
    this.#rateLimited.forget(`${who} `);
  }
}
