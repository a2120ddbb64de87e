// The keys that several permissions cover together, as sorted intervals without overlap. Adjacent
// intervals are joined, so that a range is covered if the union of the permissions covers it.
import { toLatin1 } from "../../base/bytes.ts";
import { countLeading } from "../../base/collections/binarySearch.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { KeySpan } from "../../protocol/proto/auth.ts";

export class KeySet {
  readonly #intervals: readonly Interval[];

  private constructor(intervals: readonly Interval[]) {
    this.#intervals = intervals;
  }

  static of(spans: readonly KeySpan[]): KeySet {
    const sorted = spans.map(spanToInterval).sort((a, b) => (a.from < b.from ? -1 : 1));
    const merged: Interval[] = [];
    for (const next of sorted) {
      const last = merged.at(-1);
      if (last === undefined || isAfterEnd(next.from, last)) {
        merged.push(next);
      } else if (isAfterEnd(next.to, last)) {
        merged[merged.length - 1] = { from: last.from, to: next.to };
      }
    }
    return new KeySet(merged);
  }

  get intervals(): readonly Interval[] {
    return this.#intervals;
  }

  /** Whether the set contains every key of the interval. */
  covers({ from, to }: Interval): boolean {
    const interval = this.#lastFrom(from);
    if (interval === undefined) return false;
    if (interval.to === undefined) return true;
    return from < interval.to && to !== undefined && to <= interval.to;
  }

  has(key: string): boolean {
    const interval = this.#lastFrom(key);
    return interval !== undefined && (interval.to === undefined || key < interval.to);
  }

  /** The last interval that starts at or before `key`. */
  #lastFrom(key: string): Interval | undefined {
    return this.#intervals[countLeading(this.#intervals, ({ from }) => from <= key) - 1];
  }
}

/** Converts keys to latin1, which has the same order as the bytes. */
export function spanToInterval({ key, rangeEnd }: KeySpan): Interval {
  const from = toLatin1(key);
  if (rangeEnd.length === 0) return { from, to: `${from}\0` };
  const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return { from, to: isUnbounded ? undefined : toLatin1(rangeEnd) };
}

/** Whether a position is after the interval's end. An open end follows every other position. */
function isAfterEnd(at: string | undefined, { to }: Interval): boolean {
  return to !== undefined && (at === undefined || at > to);
}
