// What a write may still read at once for its response, over all its operations. The member that
// answers reads the rest in steps after the write.
export class ReadBudget {
  #keys: number;
  #bytes: number;

  constructor(bounds: { readonly singleStepKeysMax: number; readonly singleStepBytesMax: number }) {
    this.#keys = bounds.singleStepKeysMax;
    this.#bytes = bounds.singleStepBytesMax;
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
