// Limits one call of the dashboard in time and size, so that it never delays the member's clients.
import type { Clock } from "../../base/ports.ts";

const callMsMax = 2;
export const itemsMax = 200;
const itemBytesMax = 256 << 10;
/** Reading the clock for each key would take longer than comparing the key. */
const bytesPerClockCheck = 8_192;
/** The fixed cost of a step, as a number of bytes read. */
const stepBytes = 128;

export class Budget {
  readonly #clock: Clock;
  readonly #untilMs: number;
  #items = 0;
  #itemBytes = 0;
  #bytesSinceClockCheck = 0;
  #isPastDeadline = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#untilMs = clock.nowMs() + callMsMax;
  }

  /** The budget is never spent before the first step, so every call makes progress. */
  get isSpent(): boolean {
    return this.#isPastDeadline || this.isFull;
  }

  get isFull(): boolean {
    return this.#items >= itemsMax || this.#itemBytes >= itemBytesMax;
  }

  /** Records work on about this many bytes. */
  onStep(bytes: number): void {
    this.#bytesSinceClockCheck += stepBytes + bytes;
    if (this.#bytesSinceClockCheck < bytesPerClockCheck) return;
    this.#bytesSinceClockCheck = 0;
    this.#isPastDeadline = this.#clock.nowMs() >= this.#untilMs;
  }

  /** Records an item of the response. */
  onItem(bytes: number): void {
    this.#items++;
    this.#itemBytes += bytes;
  }
}
