// Ends calls that require a leader (`hasleader: true`) when the member has had none for some time.

/** Election timeouts without a leader after which such calls end, as in etcd. */
const electionTimeoutsMax = 3;

export class LeaderLoss {
  readonly #ticksMax: number;
  #waiting = new Set<() => void>();
  #ticks = 0;

  constructor(options: { readonly electionTicks: number }) {
    this.#ticksMax = electionTimeoutsMax * options.electionTicks;
  }

  /** @returns a function that cancels the request. `onLost` is called at most once. */
  add(onLost: () => void): () => void {
    // The same function may be added more than once.
    const entry = (): void => onLost();
    this.#waiting.add(entry);
    return () => {
      this.#waiting.delete(entry);
    };
  }

  /** Whether there has been no leader for `electionTimeoutsMax` election timeouts. */
  get isOver(): boolean {
    return this.#ticks >= this.#ticksMax;
  }

  tick(hasLeader: boolean): void {
    this.#ticks = hasLeader ? 0 : this.#ticks + 1;
    if (!this.isOver || this.#waiting.size === 0) return;

    const lost = this.#waiting;
    this.#waiting = new Set();
    for (const onLost of lost) onLost();
  }
}
