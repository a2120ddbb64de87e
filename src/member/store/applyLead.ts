// Limits how far applying may run ahead of the store's batch in progress. Otherwise a burst makes
// each batch larger than the last, and the memory for its pages is mapped anew each time.

export interface LeadBounds {
  /** The changes that may wait behind a batch that has just started. */
  readonly bytes: number;
  /** The limit grows with the age of the batch, so no load below this rate is delayed. */
  readonly bytesPerMs: number;
  /** The fixed cost of a commit on a disk that does not count as slow. */
  readonly commitMsMax: number;
}

export const defaultLeadBounds: LeadBounds = {
  bytes: 4 << 20,
  bytesPerMs: 128 << 10,
  commitMsMax: 100,
};

export class ApplyLead {
  readonly #bounds: LeadBounds;
  #batchStartMs = 0;
  #batchBytes = 0;
  /** Waiting for a store that is slower than the limit would only delay clients. */
  #wasSlow = false;

  constructor(bounds = defaultLeadBounds) {
    this.#bounds = bounds;
  }

  onBatchStart(nowMs: number, backlogBytes: number): void {
    this.#batchStartMs = nowMs;
    this.#batchBytes = backlogBytes;
  }

  onBatchEnd(nowMs: number): void {
    const { bytesPerMs, commitMsMax } = this.#bounds;
    this.#wasSlow = nowMs - this.#batchStartMs > commitMsMax + this.#batchBytes / bytesPerMs;
  }

  /**
   * Call it only during a batch.
   *
   * @param backlogBytes includes that batch.
   * @returns the time from which applying may continue, even if the batch has not ended.
   */
  resumeAtMs(backlogBytes: number): number {
    const { bytes, bytesPerMs } = this.#bounds;
    const excessBytes = this.#wasSlow ? 0 : backlogBytes - this.#batchBytes - bytes;
    return this.#batchStartMs + excessBytes / bytesPerMs;
  }
}
