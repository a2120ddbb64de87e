// Limits the buffered response bytes, per connection and in total.

import { ByteBudget } from "./limits.ts";
import { type CapacityWaiter, inFlightFactor, ResponseQueue } from "./responseQueue.ts";
import type { Http2Stream } from "./stream.ts";

export class ResponseCapacity {
  readonly #budget: ByteBudget;
  readonly #parent: ResponseCapacity | undefined;
  readonly #waiters: ResponseQueue<Http2Stream>;

  /** @param bytesMax waiting bytes above which no read is started. */
  constructor(bytesMax: number, parent?: ResponseCapacity) {
    const ofAll = parent === undefined ? undefined : parent.#budget;
    this.#budget = new ByteBudget(inFlightFactor * bytesMax, ofAll);
    this.#parent = parent;
    this.#waiters = new ResponseQueue(() => this.#budget.bytes, bytesMax);
  }

  get bytes(): number {
    return this.#budget.bytes;
  }

  /** Whether other connections wait for capacity. A client with unread responses alone does not count. */
  get isContended(): boolean {
    return this.#parent !== undefined && this.#parent.#waiters.length > 0;
  }

  /** Like `UnaryCall.mustWait`. */
  mustWait(stream: Http2Stream, isLong: boolean, read: CapacityWaiter): boolean {
    if (this.#waiters.join(stream, isLong, read)) return true;
    if (this.#parent === undefined) return false;
    return this.#parent.#waiters.join(stream, isLong, read, this.bytes === 0);
  }

  /** Call it when a stream closes: its read no longer waits. */
  leave(stream: Http2Stream): void {
    this.#waiters.leave(stream);
    this.#parent?.leave(stream);
  }

  take(bytes: number): boolean {
    return this.#budget.take(bytes);
  }

  release(bytes: number): void {
    this.#budget.release(bytes);
    this.#onTaken();
  }

  #onTaken(): void {
    this.#waiters.onTaken();
    if (this.#parent !== undefined) this.#parent.#onTaken();
  }
}
