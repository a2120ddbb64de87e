// Runs callbacks in order, each no earlier than its due time. It serves injected faults only.

interface Delayed {
  readonly dueMs: number;
  readonly run: () => void;
  next?: Delayed;
}

export class DelayQueue {
  #first: Delayed | undefined;
  #last: Delayed | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  /** @param delayMs Infinity holds this callback and all later ones until `flush`. */
  add(delayMs: number, run: () => void): void {
    const item = { dueMs: performance.now() + delayMs, run };
    if (this.#first && this.#last) {
      this.#last.next = item;
    } else {
      this.#first = item;
      this.#schedule();
    }
    this.#last = item;
  }

  /** Runs all waiting callbacks now. */
  flush(): void {
    this.#runUntil(Number.POSITIVE_INFINITY);
  }

  #runUntil(nowMs: number): void {
    for (let item = this.#first; item && item.dueMs <= nowMs; item = this.#first) {
      this.#first = item.next;
      item.run();
    }
    this.#schedule();
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    if (this.#first === undefined || !Number.isFinite(this.#first.dueMs)) return;

    const delayMs = Math.max(1, Math.ceil(this.#first.dueMs - performance.now()));
    this.#timer = setTimeout(() => this.#runUntil(performance.now()), delayMs).unref();
  }
}
