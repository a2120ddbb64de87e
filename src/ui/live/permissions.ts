// What the user may write, so that the page offers no action that the cluster would deny.
import { contains } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { UserList } from "../../protocol/inspect/protocol.ts";

export class WritableKeys {
  static readonly none = new WritableKeys([]);
  static readonly all = new WritableKeys([{ from: "", to: undefined }]);

  /** Sorted by their beginning. */
  readonly #intervals: readonly Interval[];

  private constructor(intervals: readonly Interval[]) {
    this.#intervals = intervals.toSorted((a, b) => (a.from < b.from ? -1 : 1));
  }

  /** @param list the response to a user other than root, which has only that user's roles. */
  static of({ roles }: UserList): WritableKeys {
    const grants = roles.flatMap(({ grants }) => grants).filter(({ mayWrite }) => mayWrite);
    return new WritableKeys(grants.map(({ keys }) => keys));
  }

  get isEmpty(): boolean {
    return this.#intervals.length === 0;
  }

  has(key: string): boolean {
    return this.#intervals.some((interval) => contains(interval, key));
  }

  /** Several permissions may cover an interval together. */
  covers({ from, to }: Interval): boolean {
    let firstUncovered = from;
    for (const interval of this.#intervals) {
      if (!contains(interval, firstUncovered)) continue;
      if (interval.to === undefined || (to !== undefined && to <= interval.to)) return true;
      firstUncovered = interval.to;
    }
    return false;
  }
}
