// Long deletions whose tombstones are not yet in the histories of their keys. A deletion takes
// effect at once, by a mark for each slot. Its tombstones are entered later: in steps, or when the
// history of a key is needed.
import { assert } from "../base/assert.ts";

/** Revision of a tombstone. */
export interface OwedTombstone {
  readonly main: number;
  readonly sub: number;
}

interface LongDelete {
  readonly main: number;
  /** Sub-revision of the first slot; the others follow consecutively. */
  readonly sub: number;
  /** In ascending order of keys. */
  readonly slots: Uint32Array;
  /** Number of places used by earlier deletions. */
  readonly before: number;
  /** Position of the next slot; all before it are settled. */
  next: number;
}

const noPlaces = new Uint32Array(0);

export class LongDeletes {
  /**
   * For each slot, its place among the slots of all deletions, starting with 1; 0 if no tombstone
   * is missing.
   */
  #places = noPlaces;
  /** Oldest first. */
  #deletes: LongDelete[] = [];
  #placeCount = 0;

  get isEmpty(): boolean {
    return this.#deletes.length === 0;
  }

  /**
   * @param slots existing keys in ascending order. Takes ownership of the array.
   * @param slotEnd greater than all slots.
   */
  add(slots: Uint32Array, first: OwedTombstone, slotEnd: number): void {
    if (slotEnd > this.#places.length) {
      const places = new Uint32Array(slotEnd);
      places.set(this.#places);
      this.#places = places;
    }
    const before = this.#placeCount;
    numberSlots(slots, this.#places, before + 1);
    this.#placeCount += slots.length;
    this.#deletes.push({ ...first, slots, before, next: 0 });
  }

  has(slot: number): boolean {
    return this.#deletes.length > 0 && (this.#places[slot] ?? 0) !== 0;
  }

  /** The missing tombstone of a key for which `has` is true. */
  tombstone(slot: number): OwedTombstone {
    const place = (this.#places[slot] ?? 0) - 1;
    const owed = this.#deletes.findLast(({ before }) => before <= place);
    assert(place >= 0 && owed !== undefined, "a tombstone is owed");
    return { main: owed.main, sub: owed.sub + place - owed.before };
  }

  /** Called when the tombstone was entered into the history of the key. */
  settled(slot: number): void {
    this.#places[slot] = 0;
  }

  /** The next slots of the oldest deletion, including those that were settled earlier. */
  next(slotsMax: number): Uint32Array {
    const oldest = this.#deletes[0];
    return oldest?.slots.subarray(oldest.next, oldest.next + slotsMax) ?? noPlaces;
  }

  /** Called when this number of slots from `next` is settled. */
  advance(slots: number): void {
    const oldest = this.#deletes[0];
    if (oldest === undefined) return;
    oldest.next += slots;
    if (oldest.next < oldest.slots.length) return;
    this.#deletes.shift();
    if (this.#deletes.length > 0) return;
    this.#places = noPlaces;
    this.#placeCount = 0;
  }
}

/**
 * Gives the slots consecutive numbers in `places`. A loop that runs once starts in the interpreter;
 * in a function this small, it is compiled soonest.
 */
export function numberSlots(slots: Uint32Array, places: Uint32Array, first: number): void {
  for (let i = 0, { length } = slots; i < length; i++) places[slots[i] ?? 0] = first + i;
}
