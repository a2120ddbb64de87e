// Measures what a client experiences, so that two versions of the code can be compared.
import type { VirtualTime } from "./virtualTime.ts";

export interface Figures {
  /** The longest time without a success. */
  outageMs: number;
  failedCalls: number;
  dials: number;
}

/** The figures of one client, for one activity within one episode. */
export interface Sample extends Figures {
  readonly episode: number;
  /** The kind of client, and its settings. */
  readonly traits: readonly string[];
  readonly activity: string;
}

export class Meter {
  readonly samples: Sample[] = [];
  readonly #time: VirtualTime;
  #sample: Sample;
  #successMs = 0;

  constructor(time: VirtualTime, traits: readonly string[], activity: string) {
    this.#time = time;
    this.#sample = { episode: 0, traits, activity, outageMs: 0, failedCalls: 0, dials: 0 };
  }

  /** Completes the current sample, and begins the next. */
  split(change: Partial<Pick<Sample, "episode" | "activity">>): void {
    this.onSuccess();
    this.samples.push(this.#sample);
    this.#sample = { ...this.#sample, ...change, outageMs: 0, failedCalls: 0, dials: 0 };
  }

  onSuccess(): void {
    const { nowMs } = this.#time;
    this.#sample.outageMs = Math.max(this.#sample.outageMs, nowMs - this.#successMs);
    this.#successMs = nowMs;
  }

  onFailure(): void {
    this.#sample.failedCalls++;
  }

  onDial(): void {
    this.#sample.dials++;
  }
}
