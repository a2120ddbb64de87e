// Revisions that are being read in steps. Everything visible at a held revision stays, even if it
// is compacted meanwhile; new reads below the compacted revision are rejected all the same.

/** A response that holds a revision for as long as its client needs to read it. */
export interface HoldingResponse {
  readonly waitsForClient: boolean;
  /** Called when the response has delayed a compaction too long. It must end its holds. */
  onExpired(): void;
}

interface ResponseHold {
  readonly revision: number;
  readonly response: HoldingResponse;
  /** Ticks in which a compaction waited for the client. */
  delayTicks: number;
}

export class RevisionHolds {
  /** Number of holds for each revision. */
  readonly #counts = new Map<number, number>();
  readonly #responseHolds = new Set<ResponseHold>();

  /** The lowest held revision, or Infinity if nothing is held. */
  get lowest(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const revision of this.#counts.keys()) lowest = Math.min(lowest, revision);
    return lowest;
  }

  /**
   * @param revision must not be compacted.
   * @returns a function that ends the hold; further calls have no effect.
   */
  hold(revision: number, response?: HoldingResponse): () => void {
    this.#counts.set(revision, (this.#counts.get(revision) ?? 0) + 1);
    const hold = response && { revision, response, delayTicks: 0 };
    if (hold) this.#responseHolds.add(hold);

    let isHeld = true;
    return () => {
      if (isHeld) this.#release(revision);
      if (hold) this.#responseHolds.delete(hold);
      isHeld = false;
    };
  }

  /**
   * Counts one tick, and ends the responses whose clients have delayed a compaction for `ticksMax`
   * in all.
   * @param needed returns the revision up to which the compaction cannot wait. Later holds stay.
   * @returns the number of ended responses.
   */
  tick(compacted: number, ticksMax: number, needed = (): number => compacted): number {
    let neededRevision: number | undefined;
    let expiredCount = 0;
    for (const hold of this.#responseHolds) {
      if (hold.revision >= compacted || !hold.response.waitsForClient) continue;
      hold.delayTicks++;
      if (hold.delayTicks <= ticksMax) continue;

      neededRevision ??= needed();
      if (hold.revision >= neededRevision) continue;
      hold.response.onExpired();
      expiredCount++;
    }
    return expiredCount;
  }

  #release(revision: number): void {
    const count = this.#counts.get(revision) ?? 0;
    if (count > 1) this.#counts.set(revision, count - 1);
    else this.#counts.delete(revision);
  }
}
