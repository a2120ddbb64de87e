// Delays the clients on the network until `quorlet dev` has written the keys of --seed.

export class SeedWait {
  isWaiting = false;
  #onEnd: (() => void) | undefined;

  /** Calls back at once, or from `end`. */
  whenDone(listener: () => void): void {
    if (this.isWaiting) this.#onEnd = listener;
    else listener();
  }

  end(): void {
    if (this.isWaiting) this.#onEnd?.();
    this.isWaiting = false;
  }
}
