// Limits the responses that clients have not read, per connection and in total.
//
// A response waits unless it leaves memory free for others: more if it is large, and as much again
// as its connection already uses. So slow clients can fill the account only for responses like
// their own, and smaller ones still pass. A client that reads nothing while others wait for it
// loses its responses.
import { type Account, SharedBudget } from "../../base/memory/sharedBudget.ts";
import {
  type CapacityWaiter,
  fitsConnection,
  inFlightFactor,
  ResponseQueue,
  smallResponseBytes,
} from "./responseQueue.ts";

/** What stays free for the responses that do not wait. Streamed responses leave twice as much. */
const reserveShare = 1 / 8;
/** What a response leaves free for smaller ones, as a part of its own size. */
const headroomShare = 1 / 4;

export class ServerResponseCapacity {
  readonly budget: SharedBudget;
  /** The connections with waiting calls, longest-waiting first. */
  readonly waiting = new Set<ResponseCapacity>();
  /** Whether, at the last sweep, a call waited for the responses of other connections. */
  isContended = false;
  /** The longest time for which a connection has waited for others without starting a response. */
  longestWaitMs = 0;
  #isWaking = false;

  constructor(bytesMax: () => number) {
    this.budget = new SharedBudget(bytesMax);
  }

  /** Whether a response may start, given the unread bytes of its own and the other connections. */
  fits(bytes: number, waiter: CapacityWaiter, ownBytes: number, otherBytes: number): boolean {
    const { usedMax } = this.budget;
    const freeBytes = usedMax - ownBytes - otherBytes;
    // If necessary, a small response takes its memory from a heavier client.
    if (bytes <= smallResponseBytes) return ownBytes <= Math.max(smallResponseBytes, freeBytes);
    if (waiter.isWrite === true && freeBytes - bytes >= usedMax / 2) return true;

    const reserveBytes = (waiter.isStreamed ? 2 : 1) * reserveShare * usedMax;
    const neededBytes = ownBytes + (1 + headroomShare) * bytes + reserveBytes;
    // A response of any size may start if almost nothing is unread, or it could wait forever.
    return neededBytes <= freeBytes || ownBytes + otherBytes <= smallResponseBytes;
  }

  /** Call it when clients have received something. */
  wakeLater(): void {
    if (this.#isWaking || this.waiting.size === 0) return;
    this.#isWaking = true;
    // Wait until the present send has finished.
    queueMicrotask(() => {
      this.#isWaking = false;
      for (const connection of [...this.waiting]) connection.wake();
    });
  }

  sweep(nowMs: number): void {
    this.budget.reclaimExcess();

    this.isContended = false;
    this.longestWaitMs = 0;
    for (const connection of this.waiting) {
      const waitMs = connection.waitForOthersMs(nowMs);
      this.isContended ||= waitMs !== undefined;
      this.longestWaitMs = Math.max(this.longestWaitMs, waitMs ?? 0);
    }

    // The limit may have risen.
    this.wakeLater();
  }
}

export interface ResponseCapacityOptions {
  readonly group: string;
  /** Waiting bytes above which no read is started. */
  readonly bytesMax: number;
  /** Drops unsent responses, because the server's limit is reached and this connection has most. */
  drop(bytes: number): void;
}

/** One connection's part of the capacity. */
export class ResponseCapacity {
  readonly #server: ServerResponseCapacity;
  readonly #account: Account;
  readonly #queue: ResponseQueue<object>;
  readonly #takenBytesMax: number;
  #bytesToDrop = 0;
  #waitingSinceMs: number | undefined;

  constructor(server: ServerResponseCapacity, { group, bytesMax, drop }: ResponseCapacityOptions) {
    const dropNow = (): void => {
      const bytes = this.#bytesToDrop;
      this.#bytesToDrop = 0;
      drop(bytes);
    };

    this.#server = server;
    this.#takenBytesMax = inFlightFactor * bytesMax;
    this.#account = server.budget.open({
      group,
      // Calls must not end while a method is writing, for example to all watchers of a key.
      reclaim: (bytes) => {
        if (this.#bytesToDrop === 0) queueMicrotask(dropNow);
        this.#bytesToDrop = Math.max(this.#bytesToDrop, bytes);
      },
    });

    this.#queue = new ResponseQueue((bytes, waiter) => {
      const fitsOwnLimit =
        waiter.hasOwnLimit === true || fitsConnection(bytes, waiter, this.bytes, bytesMax);
      return (
        fitsOwnLimit && server.fits(bytes, waiter, this.bytes, server.budget.used - this.bytes)
      );
    });
  }

  get bytes(): number {
    return this.#account.used;
  }

  /** Whether this connection has so much unread that it may be the reason why others wait. */
  get isInTheWay(): boolean {
    return this.#server.isContended && this.bytes > smallResponseBytes;
  }

  /** Like `UnaryCall.mustWait`. */
  mustWait(call: object, bytes: number, waiter: CapacityWaiter): boolean {
    if (bytes <= smallResponseBytes && this.bytes === 0) return false;
    if (!this.#queue.join(call, bytes, waiter)) return false;
    this.#server.waiting.add(this);
    return true;
  }

  /** Call it when a call ends: it no longer waits. */
  leave(call: object): void {
    this.#queue.leave(call);
    if (this.#queue.length === 0) this.#stopWaiting();
  }

  take(bytes: number): boolean {
    return this.bytes + bytes <= this.#takenBytesMax && this.#account.take(bytes);
  }

  release(bytes: number): void {
    this.#account.release(bytes);
    this.#server.wakeLater();
  }

  /** Continues the calls that fit. The remaining ones then wait behind other connections. */
  wake(): void {
    if (this.#queue.wake() === 0) return;
    this.#stopWaiting();
    if (this.#queue.length > 0) this.#server.waiting.add(this);
  }

  /** @returns undefined unless a call would wait even if this client had read everything. */
  waitForOthersMs(nowMs: number): number | undefined {
    const server = this.#server;
    const otherBytes = server.budget.used - this.bytes;
    const isWaiting = this.#queue.some(
      (bytes, waiter) => !server.fits(bytes, waiter, 0, otherBytes),
    );
    if (!isWaiting) {
      this.#waitingSinceMs = undefined;
      return undefined;
    }

    this.#waitingSinceMs ??= nowMs;
    return nowMs - this.#waitingSinceMs;
  }

  close(): void {
    this.#account.close();
    this.#stopWaiting();
    this.#server.wakeLater();
  }

  #stopWaiting(): void {
    this.#server.waiting.delete(this);
    this.#waitingSinceMs = undefined;
  }
}
