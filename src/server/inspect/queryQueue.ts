// Lets the lists and searches of all pages take turns with the member's other work. A budget bounds
// one call, but one frame may hold thousands of calls.
import { setImmediate as nextTurn } from "node:timers/promises";
import { errTooManyRequests } from "../../base/errors.ts";

/** A page has a few calls open at a time. */
export const waitingCallsMax = 1_024;
export const waitingBytesMax = 32 << 20;

export class QueryQueue {
  #last: Promise<void> = Promise.resolve();
  #calls = 0;
  #bytes = 0;

  /**
   * Resolves for one caller in each turn of the event loop, in order.
   * @throws {EtcdError} if too much is waiting.
   */
  async turn(requestBytes: number): Promise<void> {
    if (this.#calls >= waitingCallsMax || this.#bytes >= waitingBytesMax) throw errTooManyRequests;
    this.#calls++;
    this.#bytes += requestBytes;
    this.#last = this.#last.then(() => nextTurn());
    await this.#last;
    this.#calls--;
    this.#bytes -= requestBytes;
  }
}
