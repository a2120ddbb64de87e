// The reads and stream messages of one connection that wait until clients have received earlier
// responses. So no response is rejected for lack of space, and nothing is read that could not be
// sent soon.

/** Responses up to this size take too little memory to wait for other clients. */
export const smallResponseBytes = 16_384;
/** Responses that cannot wait, as to writes, may exceed a connection's limit by this factor. */
export const inFlightFactor = 2;
/** A connection starts no large read above this share of its limit. */
const largeResponseShare = 1 / 4;

export interface CapacityWaiter {
  /** Whether its response is read again as the client receives it, and so may stay for long. */
  readonly isStreamed?: boolean;
  /** Whether it is a stream that limits its own backlog, and so waits only for server memory. */
  readonly hasOwnLimit?: boolean;
  /** Whether it responds to a write, and so may use the memory that large reads leave free. */
  readonly isWrite?: boolean;
  /** Called when the waiter may ask for capacity again. */
  onCapacity(): void;
}

export type Fits = (bytes: number, waiter: CapacityWaiter) => boolean;

/** Whether a connection with `unreadBytes` may start a response within its own limit. */
export function fitsConnection(
  bytes: number,
  waiter: CapacityWaiter,
  unreadBytes: number,
  bytesMax: number,
): boolean {
  const isLargeRead = bytes > smallResponseBytes && waiter.isWrite !== true;
  return unreadBytes < (isLargeRead ? largeResponseShare * bytesMax : bytesMax);
}

interface Waiting {
  readonly bytes: number;
  readonly waiter: CapacityWaiter;
}

export class ResponseQueue<Key> {
  readonly #fits: Fits;
  /**
   * The waiting calls, grouped by the logarithm of their size, so that none waits behind a much
   * larger one. Each group is in the order of arrival.
   */
  readonly #bySize: (Map<Key, Waiting> | undefined)[] = [];
  #length = 0;

  constructor(fits: Fits) {
    this.#fits = fits;
  }

  get length(): number {
    return this.#length;
  }

  /** @returns true if the call must wait. */
  join(call: Key, bytes: number, waiter: CapacityWaiter): boolean {
    if (this.#fits(bytes, waiter)) return false;

    this.leave(call);
    const sizeClass = Math.ceil(Math.log2(Math.max(1, bytes / smallResponseBytes)));
    this.#bySize[sizeClass] ??= new Map();
    this.#bySize[sizeClass].set(call, { bytes, waiter });
    this.#length++;
    return true;
  }

  /** Does nothing for a call that is not waiting. */
  leave(call: Key): void {
    if (this.#length === 0) return;
    for (const calls of this.#bySize) {
      if (calls?.delete(call)) this.#length--;
    }
  }

  /** Whether the first call of some size matches. */
  some(matches: Fits): boolean {
    return this.#bySize.some((calls) => {
      const [first] = calls?.values() ?? [];
      return first !== undefined && matches(first.bytes, first.waiter);
    });
  }

  /**
   * Continues the calls that fit, smallest first. Do not call it while sending a response.
   * @returns their number.
   */
  wake(): number {
    let wokenCount = 0;
    for (const calls of this.#bySize) {
      if (calls === undefined) continue;

      // A call that finds no capacity again moves to the end, and is not asked twice.
      let unaskedCount = calls.size;
      for (const [call, { bytes, waiter }] of calls) {
        if (unaskedCount === 0 || !this.#fits(bytes, waiter)) break;
        unaskedCount--;
        this.leave(call);
        waiter.onCapacity();
        wokenCount++;
      }
    }
    return wokenCount;
  }
}
