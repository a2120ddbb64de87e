// A clock that can be advanced, for tests.
import type { Clock } from "../../base/ports.ts";

export class MovableClock implements Clock {
  readonly #clock: Clock;
  #aheadMs = 0;
  /** Until the first `advance`, this is the function of the underlying clock. */
  nowMs: () => number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.nowMs = clock.nowMs.bind(clock);
  }

  /** @param ms must not be negative. */
  advance(ms: number): void {
    this.#aheadMs += ms;
    this.nowMs = () => this.#clock.nowMs() + this.#aheadMs;
  }
}
