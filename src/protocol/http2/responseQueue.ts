// Delays reads while too many responses wait for their clients. So no response is rejected for lack of
// space, and nothing is read that could not be sent soon. Long responses wait at a lower limit than
// short ones, which hardly matter.

/** Responses to reads in progress may exceed the limit by this factor, so that none is rejected. */
export const inFlightFactor = 2;
/** No long response is started above this share of the limit. */
const largeResponseShare = 1 / 4;
/** The same for a client without unread responses, which one other client should not delay. */
const firstResponseShare = 1 / 2;

/** A read that waits for capacity. */
export interface CapacityWaiter {
  /** The read may ask for capacity again. */
  onCapacity(): void;
}

interface Waiting<Key> {
  readonly bytesMax: number;
  /** Longest-waiting first. */
  readonly reads: Map<Key, CapacityWaiter>;
}

export class ResponseQueue<Key> {
  readonly #bytes: () => number;
  readonly #short: Waiting<Key>;
  readonly #firstLong: Waiting<Key>;
  readonly #long: Waiting<Key>;
  #isWaking = false;

  /**
   * @param bytes that wait for clients at the moment.
   * @param bytesMax limit above which no response is started.
   */
  constructor(bytes: () => number, bytesMax: number) {
    this.#bytes = bytes;
    this.#short = { bytesMax, reads: new Map() };
    this.#firstLong = { bytesMax: bytesMax * firstResponseShare, reads: new Map() };
    this.#long = { bytesMax: bytesMax * largeResponseShare, reads: new Map() };
  }

  get length(): number {
    return this.#short.reads.size + this.#firstLong.reads.size + this.#long.reads.size;
  }

  /**
   * @param isFirst whether the queue is shared, and the call's client has no unread responses.
   * @returns true if the call's read must wait.
   */
  join(call: Key, isLong: boolean, read: CapacityWaiter, isFirst = false): boolean {
    const long = isFirst ? this.#firstLong : this.#long;
    const { bytesMax, reads } = isLong ? long : this.#short;
    if (this.#bytes() < bytesMax) return false;
    reads.set(call, read);
    return true;
  }

  /** Does nothing for a call that is not waiting. */
  leave(call: Key): void {
    this.#short.reads.delete(call);
    this.#firstLong.reads.delete(call);
    this.#long.reads.delete(call);
  }

  /** Call it when clients have received something. */
  onTaken(): void {
    if (this.#isWaking || this.length === 0) return;
    this.#isWaking = true;
    // Wait until the present send has finished.
    queueMicrotask(() => {
      this.#isWaking = false;
      this.#wake(this.#short);
      this.#wake(this.#firstLong);
      this.#wake(this.#long);
    });
  }

  #wake({ bytesMax, reads }: Waiting<Key>): void {
    // A read that finds no capacity again moves to the end, and is not asked twice.
    for (const [call, read] of [...reads]) {
      if (this.#bytes() >= bytesMax) return;
      if (reads.delete(call)) read.onCapacity();
    }
  }
}
