// Measures how fast a store grows, and when it will reach a given size.

/** Time between two measurements. */
export const sampleIntervalMs = 15_000;
/** The rate is that of the last quarter of an hour. */
const samplesMax = 61;
/** With fewer measurements, a start or one large write would distort the rate. */
const samplesMin = 5;

export class Growth {
  /** Measurements, oldest first, `sampleIntervalMs` apart. */
  readonly #samples: { readonly ms: number; readonly bytes: number }[] = [];

  note(ms: number, bytes: number): void {
    this.#samples.push({ ms, bytes });
    if (this.#samples.length > samplesMax) this.#samples.shift();
  }

  /**
   * @returns the seconds until the store has `bytes` at the current rate; Infinity if it does not
   * grow or there are too few measurements.
   */
  secondsUntil(bytes: number): number {
    const first = this.#samples[0];
    const last = this.#samples.at(-1);
    if (first === undefined || last === undefined || this.#samples.length < samplesMin) {
      return Number.POSITIVE_INFINITY;
    }

    const grownBytes = last.bytes - first.bytes;
    if (grownBytes <= 0) return Number.POSITIVE_INFINITY;
    const bytesPerSec = grownBytes / ((last.ms - first.ms) / 1000);
    return Math.max(0, bytes - last.bytes) / bytesPerSec;
  }
}
