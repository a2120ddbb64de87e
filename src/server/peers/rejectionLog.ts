// Logs refused connections: the first of a kind as a warning, its repeats less often.
import type { Clock, Log } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { systemClock } from "../../base/system.ts";
import { incomingHint } from "../rejections/setupHints.ts";

export interface Rejected {
  /** The id that the sender claims, or its address. */
  readonly sender: string;
  readonly reason: string;
  readonly remoteAddress?: string | undefined;
}

export class RejectionLog {
  readonly #log: Log;
  readonly #isEnrolled: boolean;
  readonly #rateLimited: RateLimitedLog;

  constructor(log: Log, clock: Clock = systemClock, isEnrolled = false) {
    this.#isEnrolled = isEnrolled;
    this.#log = log;
    this.#rateLimited = new RateLimitedLog(log, clock);
  }

  /** @param expected whether this rejection is part of normal operation. */
  note({ sender, reason, remoteAddress }: Rejected, expected: boolean): void {
    const message = "refused a peer connection";
    const fields = {
      who: sender,
      why: reason,
      ...(remoteAddress && { "remote-addr": remoteAddress }),
    };

    if (expected) {
      this.#log.debug(message, fields);
    } else {
      this.#rateLimited.warn(`${sender} ${reason}`, message, {
        ...fields,
        ...incomingHint(reason, this.#isEnrolled),
      });
    }
  }

  /** Call this when the sender is accepted, so that its next rejection is logged again. */
  forget(sender: string): void {
    this.#rateLimited.forget(`${sender} `);
  }
}
