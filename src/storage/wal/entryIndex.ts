// The position on disk and the term of each entry: four bytes per entry, and runs for values that
// rarely change.
import { assert } from "../../base/assert.ts";

/** A step function of the log index: each start begins a new value. Starts ascend. */
class Runs {
  #starts: number[] = [];
  #values: number[] = [];

  push(start: number, value: number): void {
    if (this.#values.at(-1) === value) return;
    this.#starts.push(start);
    this.#values.push(value);
  }

  at(index: number): number {
    let low = 0;
    let high = this.#starts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#starts[middle] ?? 0) <= index) low = middle + 1;
      else high = middle;
    }
    return this.#values[low - 1] ?? 0;
  }

  truncateFrom(index: number): void {
    while ((this.#starts.at(-1) ?? -1) >= index) {
      this.#starts.pop();
      this.#values.pop();
    }
  }

  dropBefore(index: number): void {
    let drop = 0;
    while (drop + 1 < this.#starts.length && (this.#starts[drop + 1] ?? 0) <= index) drop++;
    if (drop === 0) return;
    this.#starts.splice(0, drop);
    this.#values.splice(0, drop);
  }

  clear(): void {
    this.#starts = [];
    this.#values = [];
  }
}

/** Position of a record: sequence of its segment, and its offset there, a multiple of 8. */
export interface EntryLocation {
  readonly sequence: number;
  readonly offset: number;
}

export class EntryIndex {
  /** Lowest index held; equals `next` if empty. */
  first = 1;
  /** One above the highest index held. */
  next = 1;
  /** Offsets divided by 8. Entry i has slot `#head + i - first`. */
  #slots = new Uint32Array(1024);
  #head = 0;
  /** The term of each entry in [first, next). */
  readonly terms = new Runs();
  readonly #sequences = new Runs();

  /** Removes all entries; the next one may have any index from `first` on. */
  reset(first: number): void {
    this.first = first;
    this.next = first;
    this.#head = 0;
    this.terms.clear();
    this.#sequences.clear();
  }

  /** Adds the entry with index `next`. */
  push(term: number, place: EntryLocation): void {
    const count = this.next - this.first;
    if (this.#head + count === this.#slots.length) this.#makeSpace(count);
    this.#slots[this.#head + count] = place.offset / 8;
    this.terms.push(this.next, term);
    this.#sequences.push(this.next, place.sequence);
    this.next++;
  }

  /** Removes entries from `index` on. */
  truncateFrom(index: number): void {
    if (index >= this.next) return;
    this.next = Math.max(this.first, index);
    this.terms.truncateFrom(index);
    this.#sequences.truncateFrom(index);
  }

  /** Removes entries below `index`, which is at most `next`. */
  dropBefore(index: number): void {
    if (index <= this.first) return;
    assert(index <= this.next, "dropping entries that are not held");
    this.#head += index - this.first;
    this.first = index;
    this.terms.dropBefore(index);
    this.#sequences.dropBefore(index);
  }

  /** @param index within [first, next). */
  place(index: number): EntryLocation {
    const slot = this.#slots[this.#head + index - this.first] ?? 0;
    return { sequence: this.#sequences.at(index), offset: slot * 8 };
  }

  /**
   * Calls `visit` with the distance from each entry's record to the next one's, including anything
   * between. The last entry of a segment and the newest one count as 0, since their end is unknown.
   */
  visitSizes(visit: (index: number, bytes: number) => void): void {
    if (this.next === this.first) return;

    let here = this.place(this.first);
    for (let index = this.first; index < this.next; index++) {
      const after = index + 1 < this.next ? this.place(index + 1) : here;
      const isSame = after.sequence === here.sequence;
      visit(index, isSame ? Math.max(0, after.offset - here.offset) : 0);
      here = after;
    }
  }

  // Moves the used slots to the front: of this array if more than half of it is unused, else of one
  // twice as long.
  #makeSpace(count: number): void {
    const live = this.#slots.subarray(this.#head, this.#head + count);
    const length = this.#slots.length;
    if (this.#head > length / 2) {
      this.#slots.copyWithin(0, this.#head, this.#head + count);
    } else {
      this.#slots = new Uint32Array(length * 2);
      this.#slots.set(live);
    }
    this.#head = 0;
  }
}
