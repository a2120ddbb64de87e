// Counts observed values by size, in plain numbers, so that an observation allocates nothing.

export class Histogram {
  /** Upper bounds, ascending. `counts` has one more element, for larger values. */
  readonly bounds: Float64Array;
  /** Number of values per bound, not cumulative. */
  readonly counts: Float64Array;
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = new Float64Array(bounds);
    this.counts = new Float64Array(bounds.length + 1);
  }

  /** @param times how often the value was observed. */
  observe(value: number, times = 1): void {
    const { bounds, counts } = this;
    let i = 0;
    while (i < bounds.length && value > (bounds[i] ?? 0)) i++;
    counts[i] = (counts[i] ?? 0) + times;
    this.sum += value * times;
  }
}

/** `count` bounds, each `factor` times the previous one. */
export function exponentialBounds(first: number, factor: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => first * factor ** i);
}
