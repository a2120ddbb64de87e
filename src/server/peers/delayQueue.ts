// Runs callbacks in order, each no earlier than its due time. It serves injected faults only.
import { Fifo } from "../../base/collections/fifo.ts";

interface Delayed {
  readonly dueMs: number;
  readonly run: () => void;
}

export class DelayQueue {
  readonly #waiting = new Fifo<Delayed>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** @param delayMs Infinity holds this callback and all later ones until `flush`. */
  add(delayMs: number, run: () => void): void {
    this.#waiting.push({ dueMs: performance.now() + delayMs, run });
    if (this.#waiting.length === 1) this.#schedule();
  }

  /** Runs all waiting callbacks now. */
  flush(): void {
    this.#runUntil(Number.POSITIVE_INFINITY);
  }

  #runUntil(nowMs: number): void {
    for (let item = this.#waiting.first; item && item.dueMs <= nowMs; item = this.#waiting.first) {
      this.#waiting.shift();
      item.run();
    }
    this.#schedule();
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    const { first } = this.#waiting;
    if (first === undefined || !Number.isFinite(first.dueMs)) return;

    const delayMs = Math.max(1, Math.ceil(first.dueMs - performance.now()));
    this.#timer = setTimeout(() => this.#runUntil(performance.now()), delayMs).unref();
  }
}
