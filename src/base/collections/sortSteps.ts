// Sorts and returns a long list in steps, since all of it at once would block the thread.
import { MergedRuns, type Run } from "./mergedRuns.ts";

class ListRun<T> implements Run<T> {
  readonly #items: readonly T[];
  #at = 0;
  next: T;

  constructor(first: T, items: readonly T[]) {
    this.#items = items;
    this.next = first;
  }

  advance(): boolean {
    this.#at++;
    const next = this.#items[this.#at];
    if (next === undefined) return false;
    this.next = next;
    return true;
  }
}

export interface Unsorted<T> {
  readonly count: number;
  readonly at: (i: number) => T & NonNullable<unknown>;
  readonly order: (a: T, b: T) => number;
  /** Called when the list is no longer needed. */
  readonly release?: () => void;
}

export class SortSteps<T> {
  readonly #list: Unsorted<T>;
  readonly #runs: MergedRuns<T>;
  #read = 0;

  constructor(list: Unsorted<T>) {
    this.#list = list;
    this.#runs = new MergedRuns(list.order);
  }

  /** Must be called after the last step, also if the list was not read to its end. */
  end(): void {
    this.#list.release?.();
  }

  /**
   * @returns the next items in order; an empty list while items are still being read, and undefined
   * at the end.
   */
  step(max: number): readonly T[] | undefined {
    const { count, at, order } = this.#list;
    const some: T[] = [];
    if (this.#read < count) {
      for (; this.#read < count && some.length < max; this.#read++) some.push(at(this.#read));
      some.sort(order);
      const [first] = some;
      if (first !== undefined) this.#runs.add(new ListRun(first, some));
      return [];
    }

    while (some.length < max) {
      const next = this.#runs.take();
      if (next === undefined) break;
      some.push(next);
    }
    return some.length === 0 ? undefined : some;
  }
}
