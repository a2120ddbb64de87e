// The largest and smallest of any number of values. `Math.max(...values)` passes them on the stack,
// which overflows at about 120,000.

/** @returns -Infinity if there are no values. */
export function maxOf(values: Iterable<number>): number {
  let max = Number.NEGATIVE_INFINITY;
  for (const value of values) max = Math.max(max, value);
  return max;
}

/** @returns Infinity if there are no values. */
export function minOf(values: Iterable<number>): number {
  let min = Number.POSITIVE_INFINITY;
  for (const value of values) min = Math.min(min, value);
  return min;
}
