// Limits how much a write reads immediately for its response, over all its operations. The member
// that responds reads the rest in steps after the write. The writes of a batch share the bytes,
// since all their responses are in memory together.

/** Each write adds this share of the bytes, so any number of small responses is read at once. */
const sharePerWrite = 1 / 256;

interface Bounds {
  readonly singleStepKeysMax: number;
  readonly singleStepBytesMax: number;
}

export class ReadBudget {
  readonly #bounds: Bounds;
  #keys = 0;
  #bytes = 0;

  constructor(bounds: Bounds) {
    this.#bounds = bounds;
  }

  beginBatch(): void {
    this.#bytes = this.#bounds.singleStepBytesMax;
  }

  beginWrite(): this {
    const { singleStepKeysMax, singleStepBytesMax: bytesMax } = this.#bounds;
    this.#keys = singleStepKeysMax;
    this.#bytes = Math.min(bytesMax, this.#bytes + sharePerWrite * bytesMax);
    return this;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @returns whether this many keys may be read now; they are then counted. */
  takeKeys(count: number): boolean {
    if (count > this.#keys || this.#bytes <= 0) return false;
    this.#keys -= count;
    return true;
  }

  noteBytes(bytes: number): void {
    this.#bytes -= bytes;
  }
}
