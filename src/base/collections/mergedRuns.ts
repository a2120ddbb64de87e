// Merges sorted runs while their items are taken, so that long lists can be sorted in steps.

export interface Run<T> {
  readonly next: T;
  /** @returns false if nothing is left. */
  advance(): boolean;
}

export class MergedRuns<T> {
  readonly #order: (a: T, b: T) => number;
  /** A binary heap by the next item of each run. */
  readonly #runs: Run<T>[] = [];

  constructor(order: (a: T, b: T) => number) {
    this.#order = order;
  }

  add(run: Run<T>): void {
    const runs = this.#runs;
    runs.push(run);

    let at = runs.length - 1;
    while (at > 0) {
      const parent = runs[(at - 1) >>> 1];
      if (parent === undefined || this.#order(parent.next, run.next) <= 0) break;
      runs[at] = parent;
      at = (at - 1) >>> 1;
    }
    runs[at] = run;
  }

  /** @returns the next item in order; undefined if all were taken. */
  take(): T | undefined {
    const first = this.#runs[0];
    if (first === undefined) return undefined;

    const { next } = first;
    const moved = first.advance() ? first : this.#runs.pop();
    if (moved !== undefined && this.#runs.length > 0) this.#siftDown(moved);
    return next;
  }

  /** Puts a run in place of the first one, and moves it down to where it belongs. */
  #siftDown(run: Run<T>): void {
    const runs = this.#runs;
    let at = 0;
    for (let left = runs[1]; left !== undefined; left = runs[2 * at + 1]) {
      const right = runs[2 * at + 2];
      const child = right !== undefined && this.#order(right.next, left.next) < 0 ? right : left;
      if (this.#order(run.next, child.next) <= 0) break;
      runs[at] = child;
      at = 2 * at + (child === left ? 1 : 2);
    }
    runs[at] = run;
  }
}
