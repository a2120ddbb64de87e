// Limits the buffered response bytes, per connection and in total.

import { type Account, SharedBudget } from "../../base/sharedBudget.ts";
import { type CapacityWaiter, inFlightFactor, ResponseQueue } from "./responseQueue.ts";

export class ServerResponseCapacity {
  readonly budget: SharedBudget;
  readonly waiters: ResponseQueue<object>;

  /** @param bytesMax waiting bytes above which reads wait. */
  constructor(bytesMax: number) {
    this.budget = new SharedBudget(inFlightFactor * bytesMax);
    this.waiters = new ResponseQueue(() => this.budget.used, bytesMax);
  }
}

export interface ResponseCapacityOptions {
  readonly group: string;
  /** Waiting bytes above which no read is started. */
  readonly bytesMax: number;
  /** Drops unsent responses, because the server's limit is reached and this connection has most. */
  drop(bytes: number): void;
}

/** The part of one connection. */
export class ResponseCapacity {
  readonly #account: Account;
  readonly #waiters: ResponseQueue<object>;
  readonly #serverWaiters: ResponseQueue<object>;
  #bytesToDrop = 0;

  constructor(server: ServerResponseCapacity, { group, bytesMax, drop }: ResponseCapacityOptions) {
    const dropNow = (): void => {
      const bytes = this.#bytesToDrop;
      this.#bytesToDrop = 0;
      drop(bytes);
    };
    this.#account = server.budget.open({
      group,
      usedMax: inFlightFactor * bytesMax,
      // Calls must not end while a method is writing, for example to all watchers of a key.
      reclaim: (bytes) => {
        if (this.#bytesToDrop === 0) queueMicrotask(dropNow);
        this.#bytesToDrop = Math.max(this.#bytesToDrop, bytes);
      },
    });
    this.#waiters = new ResponseQueue(() => this.bytes, bytesMax);
    this.#serverWaiters = server.waiters;
  }

  get bytes(): number {
    return this.#account.used;
  }

  /** Whether other connections wait for capacity. A client with unread responses alone does not count. */
  get isContended(): boolean {
    return this.#serverWaiters.length > 0;
  }

  /** Like `UnaryCall.mustWait`. */
  mustWait(call: object, isLong: boolean, read: CapacityWaiter): boolean {
    if (this.#waiters.join(call, isLong, read)) return true;
    const hasReadAll = this.bytes === 0;
    // Other clients never delay such a read: its response makes space for itself if necessary.
    if (hasReadAll && !isLong) return false;
    return this.#serverWaiters.join(call, isLong, read, hasReadAll);
  }

  /** Call it when a call ends: its read no longer waits. */
  leave(call: object): void {
    this.#waiters.leave(call);
    this.#serverWaiters.leave(call);
  }

  take(bytes: number): boolean {
    return this.#account.take(bytes);
  }

  release(bytes: number): void {
    this.#account.release(bytes);
    this.#waiters.onTaken();
    this.#serverWaiters.onTaken();
  }

  close(): void {
    this.#account.close();
    this.#serverWaiters.onTaken();
  }
}
