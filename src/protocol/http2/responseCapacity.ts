// Limits the buffered response bytes, per connection and in total.

import { ByteBudget } from "./limits.ts";
import { type CapacityWaiter, inFlightFactor, ResponseQueue } from "./responseQueue.ts";
import type { Http2Stream } from "./stream.ts";

export class ResponseCapacity {
  readonly #budget: ByteBudget;
  readonly #parent: ResponseCapacity | undefined;
  readonly #line: ResponseQueue<Http2Stream>;

  /** @param bytesMax waiting bytes above which no read is started. */
  constructor(bytesMax: number, parent?: ResponseCapacity) {
    const ofAll = parent === undefined ? undefined : parent.#budget;
    this.#budget = new ByteBudget(inFlightFactor * bytesMax, ofAll);
    this.#parent = parent;
    this.#line = new ResponseQueue(() => this.#budget.bytes, bytesMax);
  }

  get bytes(): number {
    return this.#budget.bytes;
  }

  /** Whether other connections wait for room. A client with unread answers alone does not count. */
  get isCrowded(): boolean {
    return this.#parent !== undefined && this.#parent.#line.length > 0;
  }

  /** Like `UnaryCall.mustWait`. */
  mustWait(stream: Http2Stream, isLong: boolean, read: CapacityWaiter): boolean {
    const waits = this.#line.join(stream, isLong, read);
    return waits || this.#parent?.mustWait(stream, isLong, read) === true;
  }

  /** Call it when a stream closes: its read no longer waits. */
  leave(stream: Http2Stream): void {
    this.#line.leave(stream);
    this.#parent?.leave(stream);
  }

  take(bytes: number): boolean {
    return this.#budget.take(bytes);
  }

  give(bytes: number): void {
    this.#budget.give(bytes);
    this.#onTaken();
  }

  #onTaken(): void {
    this.#line.onTaken();
    if (this.#parent !== undefined) this.#parent.#onTaken();
  }
}
