// Lets the lists and searches of all dashboards take turns with the member's other work. A budget
// bounds one call, but one frame may hold thousands of calls.

import { type Client, FairQueue } from "../../base/collections/fairQueue.ts";
import { errTooManyRequests } from "../../base/errors.ts";

/**
 * A dashboard has only a few calls open at a time. Beyond this limit, the heaviest client's newest
 * call is rejected.
 */
export const waitingCallsMax = 1_024;
/** A request counts as one more call per this many bytes, so at most 32 MiB wait. */
export const bytesPerCall = 32 << 10;

interface Query {
  readonly cost: number;
  resolve(): void;
  reject(error: unknown): void;
}

export class QueryQueue {
  readonly #waiting = new FairQueue<Query>(1, ({ cost }) => cost, {
    isFull: (cost): boolean =>
      this.#waiting.length > 0 && this.#waiting.cost + cost > waitingCallsMax,
    reject: (query) => query.reject(errTooManyRequests),
  });
  #isScheduled = false;

  /**
   * Resolves for one caller in each turn of the event loop.
   * @throws {EtcdError} if too much is waiting, and no other client has more.
   */
  turn(client: Client, requestBytes: number): Promise<void> {
    const cost = 1 + Math.floor(requestBytes / bytesPerCall);
    return new Promise((resolve, reject) => {
      this.#waiting.push(client, { cost, resolve, reject });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#waiting.shift()?.resolve();
      this.#isScheduled = false;
      this.#schedule();
    });
  }
}
