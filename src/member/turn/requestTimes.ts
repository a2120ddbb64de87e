// Logs slow requests as etcd does, with the request, its duration and the size of the response.
// Values are never logged, and the number of lines per second is limited.

import type { Clock, Log } from "../../base/ports.ts";
import type { RequestCounters } from "../../state/apply/requestCounters.ts";
import {
  formatSlowRequest,
  formatSlowResponse,
  type SlowCommand,
} from "../../state/apply/slowCommand.ts";
import type { ReadTimes, RequestDetails } from "../service.ts";
import { PacedLog } from "./pacedLog.ts";

const message = "apply request took too long";

export class RequestTimes implements ReadTimes {
  readonly clock: Clock;
  readonly slowMsMin: number;
  readonly requests: RequestCounters;
  readonly #log: PacedLog;
  readonly #counters: { slowApplies: number };
  /** Duration of the commands in this group of entries that are already logged. */
  #loggedMs = 0;

  constructor(
    { clock, log }: { clock: Clock; log: Log },
    counters: { slowApplies: number; readonly requests: RequestCounters },
    slowMsMin: number,
  ) {
    this.slowMsMin = slowMsMin;
    this.clock = clock;
    this.#log = new PacedLog(log, clock);
    this.#counters = counters;
    this.requests = counters.requests;
  }

  nowMs(): number {
    return this.clock.nowMs();
  }

  logSlow(tookMs: number, facts: () => RequestDetails): void {
    this.#counters.slowApplies++;
    this.#log.warn(message, () => {
      const { prefix, request, response, error } = facts();
      return {
        took: formatTook(tookMs),
        "expected-duration": `${this.slowMsMin}ms`,
        prefix,
        request,
        response,
        ...(error !== undefined && { error }),
      };
    });
  }

  /** Called for one slow command of the log. */
  onSlow(command: SlowCommand): void {
    this.#loggedMs += command.tookMs;
    this.logSlow(command.tookMs, () => ({
      prefix: "",
      request: formatSlowRequest(command),
      response: formatSlowResponse(command),
      ...(command.outcome?.kind === "rejected" && { error: command.outcome.error.message }),
    }));
  }

  /** Logs a group of entries together if it was slow even without its slow commands. */
  onRound(entries: number, tookMs: number): void {
    const restMs = tookMs - this.#loggedMs;
    this.#loggedMs = 0;
    if (restMs <= this.slowMsMin) return;
    this.logSlow(restMs, () => ({ prefix: "", request: `entries:${entries}`, response: "" }));
  }
}

/** Programs parse this field of the log, so its digits are fixed. */
function formatTook(ms: number): string {
  return ms < 1_000 ? `${ms.toFixed(3)}ms` : `${(ms / 1_000).toFixed(6)}s`;
}
