// Recognizes a lasting trickle of writes. At a few writes per second, each would have a store
// commit of its own, which costs far more than its rows. The writer postpones such commits.

/** A trickle begins after this many small batches, so that a short script never causes one. */
export const trickleBatches = 32;
/** The longest time between the commits of a trickle. */
const trickleDelayMs = 5_000;
/** Changes of this size are worth their own commit. */
export const trickleBytesMax = 128 << 10;
/** A batch of this size, or a pause of this length, ends the trickle. */
const largeBatchBytes = 512 << 10;
const longPauseMs = 10_000;

export class Trickle {
  readonly #batchesMin: number;
  #smallBatchesInRow = 0;
  #lastBatchMs = Number.NEGATIVE_INFINITY;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;
  #isNextBatchUrgent = false;

  constructor(batchesMin = trickleBatches) {
    this.#batchesMin = batchesMin;
  }

  onBatch(nowMs: number, bytes: number): void {
    if (nowMs - this.#lastBatchMs >= longPauseMs) this.#smallBatchesInRow = 0;
    this.#smallBatchesInRow = bytes < largeBatchBytes ? this.#smallBatchesInRow + 1 : 0;
    this.#lastBatchMs = nowMs;
    this.#isNextBatchUrgent = false;
  }

  /** Lets no changes wait until the next batch has started. */
  exemptNextBatch(): void {
    this.#isNextBatchUrgent = true;
  }

  /** Lets no changes wait during the next `trickleDelayMs`. */
  suspend(nowMs: number): void {
    this.#suspendedUntilMs = nowMs + trickleDelayMs;
  }

  /** Whether changes of this size should wait for further ones. */
  shouldWait(nowMs: number, bytes: number): boolean {
    return (
      this.#smallBatchesInRow >= this.#batchesMin &&
      bytes < trickleBytesMax &&
      !this.#isNextBatchUrgent &&
      nowMs >= this.#suspendedUntilMs &&
      nowMs - this.#lastBatchMs < trickleDelayMs
    );
  }
}
