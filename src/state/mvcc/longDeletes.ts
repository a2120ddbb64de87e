// Long deletions whose tombstones are not yet in the histories of their keys. A deletion takes
// effect at once, by a note on each chunk of keys (deletedKeys.ts). Later each key gets a mark, and
// then its tombstone: in steps, or when the key is needed.
import { assert } from "../../base/assert.ts";
import { DeletedKeys } from "./deletedKeys.ts";
import type { KeyTable } from "./index/keyTable.ts";
import type { SortedKeys } from "./index/sortedKeys.ts";

/** Revision of a tombstone. */
export interface PendingTombstone {
  readonly main: number;
  readonly sub: number;
}

interface LongDelete {
  readonly main: number;
  /** Sub-revision of the first slot; the others follow consecutively. */
  readonly sub: number;
  readonly keys: DeletedKeys;
  /** Number of places used by earlier deletions. */
  readonly earlierKeyCount: number;
  /** Position of the next slot; all before it are settled. */
  next: number;
}

const noPlaces = new Uint32Array(0);

/** A step marks one chunk for this many tombstones that it records. */
const slotsPerChunk = 32;

export class LongDeletes {
  readonly #table: KeyTable;
  readonly #sorted: SortedKeys;
  /** Deletions that may have unmarked keys. */
  readonly #unmarkedDeletions: DeletedKeys[] = [];
  /**
   * For each slot, its place among the slots of all deletions, starting with 1; 0 if no tombstone
   * is missing.
   */
  #positionBySlot = noPlaces;
  /** The unsettled deletions, oldest first. */
  #deletes: LongDelete[] = [];
  #positionCount = 0;

  constructor(table: KeyTable, sorted: SortedKeys) {
    this.#table = table;
    this.#sorted = sorted;
  }

  get isEmpty(): boolean {
    return this.#deletes.length === 0;
  }

  get firstMain(): number {
    return this.#deletes[0]?.main ?? Number.POSITIVE_INFINITY;
  }

  /** Begins a deletion of this many existing keys. The caller adds them to the result. */
  begin(count: number, first: PendingTombstone): DeletedKeys {
    const { slotEnd } = this.#table;
    if (slotEnd > this.#positionBySlot.length) {
      // Leave spare capacity, or each new key would make the next deletion copy all places.
      const places = new Uint32Array(slotEnd + (slotEnd >>> 3));
      places.set(this.#positionBySlot);
      this.#positionBySlot = places;
    }

    const before = this.#positionCount;
    const keys = new DeletedKeys(count, {
      existsUnlessMarked: (slot) => this.existsUnlessMarked(slot),
      mark: (slots, position) => numberSlots(slots, this.#positionBySlot, before + position + 1),
    });
    this.#positionCount += count;
    this.#deletes.push({ ...first, keys, earlierKeyCount: before, next: 0 });
    this.#unmarkedDeletions.push(keys);
    return keys;
  }

  has(slot: number): boolean {
    if (this.#deletes.length === 0) return false;
    if (this.#unmarkedDeletions.some(isUnmarked) && this.existsUnlessMarked(slot)) {
      this.#sorted.markAround(slot);
    }
    return (this.#positionBySlot[slot] ?? 0) !== 0;
  }

  /** The missing tombstone of a key for which `has` is true. */
  tombstone(slot: number): PendingTombstone {
    const place = (this.#positionBySlot[slot] ?? 0) - 1;
    const deletion = this.#deletes.findLast(({ earlierKeyCount }) => earlierKeyCount <= place);
    assert(place >= 0 && deletion !== undefined, "a tombstone is pending");
    return { main: deletion.main, sub: deletion.sub + place - deletion.earlierKeyCount };
  }

  /** Called when the tombstone was entered into the history of the key. */
  settled(slot: number): void {
    this.#positionBySlot[slot] = 0;
  }

  /** The next slots of the oldest deletion, including those that were settled earlier. */
  next(slotsMax: number): Uint32Array {
    const oldest = this.#deletes[0];
    if (oldest === undefined) return noPlaces;

    this.#unmarkedDeletions[0]?.markNext(Math.ceil(slotsMax / slotsPerChunk));
    while (this.#unmarkedDeletions[0]?.isMarked === true) this.#unmarkedDeletions.shift();

    const { keys, next } = oldest;
    return new Uint32Array(Math.min(slotsMax, keys.length - next)).map((_, i) => keys.at(next + i));
  }

  /** Called when this number of slots from `next` is settled. */
  advance(slots: number): void {
    const oldest = this.#deletes[0];
    if (oldest === undefined) return;
    oldest.next += slots;
    if (oldest.next < oldest.keys.length) return;

    this.#deletes.shift();
    if (this.#deletes.length > 0) return;
    this.#positionBySlot = noPlaces;
    this.#positionCount = 0;
    this.#unmarkedDeletions.length = 0;
  }

  /** See `Marks.existsUnlessMarked`. */
  existsUnlessMarked(slot: number): boolean {
    return (this.#positionBySlot[slot] ?? 0) === 0 && this.#table.version(slot) > 0;
  }
}

const isUnmarked = (keys: DeletedKeys): boolean => !keys.isMarked;

/**
 * Gives the slots consecutive numbers in `places`. A loop that runs once starts in the interpreter;
 * in a function this small, it is compiled soonest.
 */
function numberSlots(slots: Uint32Array, places: Uint32Array, first: number): void {
  for (let i = 0, { length } = slots; i < length; i++) places[slots[i] ?? 0] = first + i;
}
