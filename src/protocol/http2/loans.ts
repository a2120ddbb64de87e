// Limits the memory that all connections together lend to long requests (streamWindows.ts). Connections
// take turns, one message each.

export interface Borrower {
  /** It is first in line, and must call `mayLend` or `withdraw`. */
  onTurn(): void;
}

/** If no loan is granted for this long, the present ones are overdue. */
const progressMsMax = 900;

export class Loans {
  readonly #bytesMax: number;
  /** Longest-waiting first. */
  readonly #waiting = new Set<Borrower>();
  #bytes = 0;
  /** Loans that no longer count, because they have stalled. */
  #overdueBytes = 0;
  #hasProgressed = false;
  #checkedMs = Number.NEGATIVE_INFINITY;
  #isServing = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isLimited(): boolean {
    return Number.isFinite(this.#bytesMax);
  }

  /** @returns false if the borrower must wait for its turn. A single loan may exceed the limit. */
  mayLend(borrower: Borrower, bytes: number): boolean {
    const [first = borrower] = this.#waiting;
    const counted = this.#bytes - this.#overdueBytes;
    const mayLend = first === borrower && (counted === 0 || counted + bytes <= this.#bytesMax);
    if (mayLend) this.#waiting.delete(borrower);
    else this.#waiting.add(borrower);
    this.#hasProgressed ||= mayLend;
    return mayLend;
  }

  /**
   * Calls `onGranted` when the bytes are lent, possibly at once.
   * @returns a function that ends the loan, or the wait for it. Call it once.
   */
  borrow(bytes: number, onGranted: () => void): () => void {
    let lentBytes = 0;
    const borrower = {
      onTurn: (): void => {
        if (!this.mayLend(borrower, bytes)) return;
        lentBytes = bytes;
        this.add(bytes);
        onGranted();
      },
    };
    borrower.onTurn();
    return () => {
      this.withdraw(borrower);
      this.release(lentBytes);
    };
  }

  /** The borrower needs no loan at the moment. */
  withdraw(borrower: Borrower): void {
    this.#waiting.delete(borrower);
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
   * Call it about once per second. Clients that do not finish their messages must not block the others,
   * so the limit of unfinished requests deals with them instead.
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
    for (let [first] = this.#waiting; first !== undefined; ) {
      first.onTurn();
      const [next] = this.#waiting;
      first = next === first ? undefined : next;
    }
    this.#isServing = false;
  }
}
