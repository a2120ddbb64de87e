// The puts of one program, and the rules for the order in which they may be applied.

interface Put {
  /** The first put that began after this one had returned or failed. */
  firstLater: number;
  isApplied: boolean;
  /** Whether its error has promised that it has no effect. */
  isExcluded: boolean;
}

export class PutLog {
  readonly #puts: Put[] = [];
  readonly #isRepeatable: boolean;
  readonly #isOrderPromised: boolean;
  #highestApplied = -1;

  constructor(options: { readonly isRepeatable: boolean; readonly isOrderPromised: boolean }) {
    this.#isRepeatable = options.isRepeatable;
    this.#isOrderPromised = options.isOrderPromised;
  }

  /** @returns the number of the new put. */
  begin(): number {
    const firstLater = Number.POSITIVE_INFINITY;
    return this.#puts.push({ firstLater, isApplied: false, isExcluded: false }) - 1;
  }

  /** @returns the rule that is broken. */
  onEnded(number: number, { isExcluded }: { readonly isExcluded: boolean }): string | undefined {
    const put = this.#puts[number] as Put;
    put.firstLater = this.#puts.length;
    put.isExcluded = isExcluded;
    return isExcluded && put.isApplied ? "was applied, but its error excludes that" : undefined;
  }

  /** @returns the rule that is broken. */
  onApplied(number: number): string | undefined {
    const put = this.#puts[number] as Put;
    const wasApplied = put.isApplied;
    const isLate = this.#highestApplied >= put.firstLater;
    put.isApplied = true;
    this.#highestApplied = Math.max(this.#highestApplied, number);

    if (put.isExcluded) return "is applied after an error that excludes it";
    if (wasApplied && !this.#isRepeatable) return "is applied twice";
    if (isLate && this.#isOrderPromised) return `is applied after put ${this.#highestApplied}`;
    return undefined;
  }
}
