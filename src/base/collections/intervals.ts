// Arithmetic on intervals of latin1 keys, for both members and the dashboard.
import type { Interval } from "./rangeTree.ts";

export function withPrefix(prefix: string): Interval {
  let last = prefix.length - 1;
  while (last >= 0 && prefix[last] === "\xff") last--;
  if (last < 0) return { from: prefix, to: undefined };

  const successor = String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { from: prefix, to: prefix.slice(0, last) + successor };
}

export function contains({ from, to }: Interval, key: string): boolean {
  return from <= key && (to === undefined || key < to);
}

export function laterKey(a: string, b: string): string {
  if (a > b) return a;
  return b;
}

/** An open end, which is undefined, is later than any other. */
function earlierEnd(a: string | undefined, b: string | undefined): string | undefined {
  if (a === undefined) return b;
  return b === undefined || a < b ? a : b;
}

/** The parts of `intervals` that lie within `bounds`. */
export function clip(intervals: readonly Interval[], bounds: Interval): Interval[] {
  return intervals
    .map(({ from, to }) => ({
      from: laterKey(from, bounds.from),
      to: earlierEnd(to, bounds.to),
    }))
    .filter(({ from, to }) => to === undefined || from < to);
}
