// Limits the flow-control credit that all connections together grant to long requests
// (http2/streamWindows.ts). Connections take turns, one message each.

export interface CreditWaiter {
  /** Called when the waiter is first in line. It must then call `mayGrant` or `withdraw`. */
  onTurn(): void;
}

/** If no credit is granted for this long, the present credit is overdue. */
const progressMsMax = 900;

export class CreditPool {
  readonly bytesMax: () => number;
  /** The waiters in the order of their arrival. */
  readonly #waiting = new Set<CreditWaiter>();
  #bytes = 0;
  /** Credit that no longer counts, because its messages have stalled. */
  #overdueBytes = 0;
  #hasProgressed = false;
  #checkedMs = Number.NEGATIVE_INFINITY;
  #isServing = false;

  constructor(bytesMax: () => number) {
    this.bytesMax = bytesMax;
  }

  /** @returns false if the waiter must wait for its turn. A single message may exceed the limit. */
  mayGrant(waiter: CreditWaiter, bytes: number): boolean {
    // If nobody waits, this waiter is first in line.
    const [first = waiter] = this.#waiting;
    const countedBytes = this.#bytes - this.#overdueBytes;
    const mayGrant =
      first === waiter && (countedBytes === 0 || countedBytes + bytes <= this.bytesMax());

    if (mayGrant) this.#waiting.delete(waiter);
    else this.#waiting.add(waiter);
    this.#hasProgressed ||= mayGrant;
    return mayGrant;
  }

  /**
   * Calls `onGranted` when the credit is granted, possibly at once.
   * @returns a function that returns the credit, or ends the wait for it. Call it once.
   */
  request(bytes: number, onGranted: () => void): () => void {
    let creditBytes = 0;
    const waiter = {
      onTurn: (): void => {
        if (!this.mayGrant(waiter, bytes)) return;
        creditBytes = bytes;
        this.add(bytes);
        onGranted();
      },
    };
    waiter.onTurn();

    return () => {
      this.withdraw(waiter);
      this.release(creditBytes);
    };
  }

  /** The waiter needs no credit at the moment. */
  withdraw(waiter: CreditWaiter): void {
    this.#waiting.delete(waiter);
  }

  add(bytes: number): void {
    this.#bytes += bytes;
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    this.#overdueBytes = Math.min(this.#overdueBytes, this.#bytes);
    this.#serve();
  }

  /**
   * Call it about once per second. Clients that do not finish their messages must not block the
   * others, so the limit of unfinished requests deals with them instead.
   */
  sweep(nowMs: number): void {
    if (nowMs - this.#checkedMs >= progressMsMax) {
      if (this.#waiting.size > 0 && !this.#hasProgressed) this.#overdueBytes = this.#bytes;
      this.#hasProgressed = false;
      this.#checkedMs = nowMs;
    }
    this.#serve();
  }

  #serve(): void {
    if (this.#isServing) return;

    this.#isServing = true;
    let [first] = this.#waiting;
    while (first !== undefined) {
      first.onTurn();
      const [next] = this.#waiting;
      // A waiter that is still first got no credit, and the others must not overtake it.
      if (next === first) break;
      first = next;
    }
    this.#isServing = false;
  }
}
