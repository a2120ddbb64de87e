// Revisions that are being read in steps. Everything visible at a held revision stays, even if it
// is compacted meanwhile; new reads below the compacted revision are rejected all the same.

export class RevisionHolds {
  /** Number of holds for each revision. */
  readonly #counts = new Map<number, number>();

  /** Infinity if nothing is held. */
  get lowest(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const revision of this.#counts.keys()) lowest = Math.min(lowest, revision);
    return lowest;
  }

  /**
   * @param revision must not be compacted.
   * @returns a function that ends the hold; further calls have no effect.
   */
  hold(revision: number): () => void {
    this.#counts.set(revision, (this.#counts.get(revision) ?? 0) + 1);
    let isHeld = true;
    return () => {
      if (isHeld) this.#release(revision);
      isHeld = false;
    };
  }

  #release(revision: number): void {
    const count = this.#counts.get(revision) ?? 0;
    if (count > 1) this.#counts.set(revision, count - 1);
    else this.#counts.delete(revision);
  }
}
