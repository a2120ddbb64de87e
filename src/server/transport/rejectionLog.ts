// Logs refused connections: the first of a kind as a warning, its repeats less often.
import type { Clock, Log } from "../../base/ports.ts";
import { RateLimitedLog } from "../../base/rateLimitedLog.ts";
import { incomingHint } from "./setupHints.ts";
import { steadyClock } from "./steadyClock.ts";

export interface Refused {
  /** The id that the sender claims, or its address. */
  readonly who: string;
  readonly why: string;
  readonly remoteAddress?: string | undefined;
}

export class RejectionLog {
  readonly #log: Log;
  readonly #rateLimited: RateLimitedLog;

  constructor(log: Log, clock: Clock = steadyClock) {
    this.#log = log;
    this.#rateLimited = new RateLimitedLog(log, clock);
  }

  /** @param expected whether this refusal is part of normal operation. */
  note({ who, why, remoteAddress }: Refused, expected: boolean): void {
    const message = "refused a peer connection";
    const fields = { who, why, ...(remoteAddress && { "remote-addr": remoteAddress }) };
    if (expected) this.#log.debug(message, fields);
    else this.#rateLimited.warn(`${who} ${why}`, message, { ...fields, ...incomingHint(why) });
  }

  /** The sender was accepted: log its next refusal again. */
  forget(who: string): void {
    this.#rateLimited.forget(`${who} `);
  }
}
