// Sorts up to millions of keys, one byte after the other from the left (a stable radix sort). A
// look at a key in the table is a cache miss, so each slot travels with a window into its key:
//
//   item, 4 words: | 11 bytes of the key, then zeros | bytes from there to its end, up to 12 | slot |
import type { ByteSpan } from "../../../base/bytes.ts";
import type { OnProgress } from "../../../base/ports.ts";
import type { KeyTable } from "./keyTable.ts";
import { sortNearlySorted } from "./nearlySorted.ts";

const windowBytes = 11;
const itemWords = 4;
const slotWord = 3;
/** For smaller groups, comparing items is faster. */
const groupMin = 24;
/** In a group of this size, keys lie close enough in the table to move their windows early. */
const denseMin = 65_536;
/** Reading this many keys from the table takes a millisecond or two. */
const stepItems = 8_192;
const fetchedKeys = 64;

/**
 * Items [from, to), whose windows start at byte `commonPrefixLength` of the keys and agree before
 * `digit`.
 */
interface Group {
  readonly from: number;
  readonly to: number;
  readonly commonPrefixLength: number;
  readonly digit: number;
}

/** Sorts the slots of different keys, in place. */
export function sortByKey(table: KeyTable, slots: Uint32Array, onProgress?: OnProgress): void {
  if (sortNearlySorted(table, slots)) return;
  if (slots.length < groupMin) {
    slots.sort((a, b) => table.compare(a, table.span(b), 0));
  } else {
    for (const _ of new KeySort(table, slots.length).run(slots, onProgress)) {
      // The steps run without pauses.
    }
  }
}

/**
 * Like `sortByKey`, but pauses after about `stepItems` keys were read. The table must not change
 * meanwhile.
 */
export function sortInSteps(table: KeyTable, slots: Uint32Array): Generator<void, void> {
  return new KeySort(table, slots.length).run(slots);
}

class KeySort {
  readonly #table: KeyTable;
  readonly #items: Int32Array;
  readonly #scratchItems: Int32Array;
  /**
   * For each value of a byte, `#split` stores the number of items here, and then their offset. All
   * elements are 0 between two splits.
   */
  readonly #bucketOffsets = new Int32Array(256);
  readonly #unsorted: Group[] = [];

  constructor(table: KeyTable, count: number) {
    this.#table = table;
    this.#items = new Int32Array(itemWords * count);
    this.#scratchItems = new Int32Array(itemWords * count);
  }

  *run(slots: Uint32Array, onProgress?: OnProgress): Generator<void, void> {
    if (slots.length === 0) return;

    onProgress?.(0, slots.length);
    this.#load(slots);
    yield* this.#moveWindows({ from: 0, to: slots.length, commonPrefixLength: 0, digit: 0 });

    let work = 0;
    for (let group = this.#unsorted.pop(); group !== undefined; group = this.#unsorted.pop()) {
      work += group.to - group.from;
      if (work >= stepItems) {
        work = 0;
        // The groups are sorted from the last to the first.
        onProgress?.(slots.length - group.to, slots.length);
        yield;
      }
      if (this.#isInOrder(group)) continue;
      if (group.digit > windowBytes || !this.#split(group)) yield* this.#moveWindows(group);
    }

    this.#store(slots);
  }

  #load(slots: Uint32Array): void {
    for (let i = 0; i < slots.length; i++) this.#items[itemWords * i + slotWord] = slots[i] ?? 0;
  }

  #store(slots: Uint32Array): void {
    for (let i = 0; i < slots.length; i++) slots[i] = this.#slot(i);
  }

  /** Moves the windows past the prefix that all keys of the group share. */
  *#moveWindows({ from, to, commonPrefixLength: known }: Group): Generator<void, void> {
    const prefix = { ...this.#table.span(this.#slot(from)) };
    for (let at = from + 1; at < to && prefix.to > prefix.from + known; at += stepItems) {
      if (at > from + 1) yield;
      this.#shorten(prefix, known, at, Math.min(at + stepItems, to));
    }

    const commonPrefixLength = prefix.to - prefix.from;
    for (let at = from; at < to; at += stepItems) {
      if (at > from) yield;
      this.#readWindows(commonPrefixLength, at, Math.min(at + stepItems, to));
    }
    this.#unsorted.push({ from, to, commonPrefixLength, digit: 0 });
  }

  /** Prepares the cache for reading the next keys of items [from, to) at an offset. */
  #fetch(offset: number, from: number, to: number): void {
    const count = Math.min(fetchedKeys, to - from);
    for (let i = 0; i < count; i++) this.#scratchItems[i] = this.#slot(from + i);
    this.#table.fetchKeys(this.#scratchItems, count, offset);
  }

  /** Shortens a prefix to the part that items [from, to) share, which is at least `known` bytes. */
  #shorten(prefix: ByteSpan & { to: number }, known: number, from: number, to: number): void {
    const table = this.#table;
    for (let i = from; i < to && prefix.to > prefix.from + known; i++) {
      if ((i - from) % fetchedKeys === 0) this.#fetch(known, i, to);
      table.compare(this.#slot(i), prefix, known);
      prefix.to = prefix.from + table.commonPrefixLength;
    }
  }

  #readWindows(offset: number, from: number, to: number): void {
    const items = this.#items;
    for (let i = from; i < to; i++) {
      if ((i - from) % fetchedKeys === 0) this.#fetch(offset, i, to);
      const at = itemWords * i;
      const { bytes, from: keyFrom, to: end } = this.#table.span(items[at + slotWord] ?? 0);
      const start = keyFrom + offset;
      items[at] = wordAt(bytes, start, end);
      items[at + 1] = wordAt(bytes, start + 4, end);
      const bytesLeft = Math.min(end - start, windowBytes + 1);
      items[at + 2] = (wordAt(bytes, start + 8, end) & ~255) | bytesLeft;
    }
  }

  /**
   * Divides a group by the byte `digit` of its windows.
   * @returns false if its windows should be moved instead.
   */
  #split(group: Group): boolean {
    const { from, to, commonPrefixLength, digit } = group;
    const places = this.#bucketOffsets;
    const { low, high } = this.#count(group);
    if (low === high) {
      places[low] = 0;
      // Zeros may be the ends of keys, beyond which no window moves.
      if (to - from >= denseMin && low > 0) return false;
      this.#unsorted.push({ from, to, commonPrefixLength, digit: digit + 1 });
      return true;
    }

    for (let byte = low, place = 0; byte <= high; byte++) {
      const count = places[byte] ?? 0;
      places[byte] = place;
      place += count;
    }
    this.#scatter(group);

    for (let byte = low, start = from; byte <= high; byte++) {
      const end = from + (places[byte] ?? 0);
      places[byte] = 0;
      if (end - start < groupMin) this.#sortSmallGroup(start, end, commonPrefixLength);
      else this.#unsorted.push({ from: start, to: end, commonPrefixLength, digit: digit + 1 });
      start = end;
    }
    return true;
  }

  /** @returns the lowest and highest byte. */
  #count({ from, to, digit }: Group): { low: number; high: number } {
    const items = this.#items;
    const places = this.#bucketOffsets;
    let low = 255;
    let high = 0;
    for (let at = itemWords * from; at < itemWords * to; at += itemWords) {
      const byte = readWindowByte(items, at, digit);
      places[byte] = (places[byte] ?? 0) + 1;
      if (byte < low) low = byte;
      if (byte > high) high = byte;
    }
    return { low, high };
  }

  #scatter({ from, to, digit }: Group): void {
    const items = this.#items;
    const spare = this.#scratchItems;
    const places = this.#bucketOffsets;
    for (let at = itemWords * from; at < itemWords * to; at += itemWords) {
      const byte = readWindowByte(items, at, digit);
      const place = places[byte] ?? 0;
      places[byte] = place + 1;
      copyItem(items, at, spare, itemWords * place);
    }
    items.set(spare.subarray(0, itemWords * (to - from)), itemWords * from);
  }

  /** Sorts by insertion. */
  #sortSmallGroup(from: number, to: number, commonPrefixLength: number): void {
    const table = this.#table;
    const items = this.#items;
    const held = this.#scratchItems;
    for (let next = from + 1; next < to; next++) {
      copyItem(items, itemWords * next, held, 0);
      let i = next;
      for (; i > from; i--) {
        const order =
          compareWindows(items, itemWords * (i - 1), held, 0) ||
          table.compare(this.#slot(i - 1), table.span(held[slotWord] ?? 0), commonPrefixLength);
        if (order < 0) break;
        copyItem(items, itemWords * (i - 1), items, itemWords * i);
      }
      copyItem(held, 0, items, itemWords * i);
    }
  }

  #isInOrder({ from, to }: Group): boolean {
    const items = this.#items;
    for (let at = itemWords * (from + 1); at < itemWords * to; at += itemWords) {
      if (compareWindows(items, at - itemWords, items, at) >= 0) return false;
    }
    return true;
  }

  #slot(i: number): number {
    return this.#items[itemWords * i + slotWord] ?? 0;
  }
}

/** Reads four bytes, big-endian. Those from `end` on count as 0. */
function wordAt(bytes: Uint8Array, from: number, end: number): number {
  let word = 0;
  for (let at = from; at < from + 4; at++) word = (word << 8) | (at < end ? (bytes[at] ?? 0) : 0);
  return word;
}

function readWindowByte(items: Int32Array, at: number, digit: number): number {
  return ((items[at + (digit >>> 2)] ?? 0) << (8 * (digit & 3))) >>> 24;
}

function compareWindows(a: Int32Array, aAt: number, b: Int32Array, bAt: number): number {
  for (let word = 0; word < slotWord; word++) {
    const left = a[aAt + word] ?? 0;
    const right = b[bAt + word] ?? 0;
    if (left !== right) return left >>> 0 < right >>> 0 ? -1 : 1;
  }
  return 0;
}

function copyItem(source: Int32Array, from: number, target: Int32Array, at: number): void {
  target[at] = source[from] ?? 0;
  target[at + 1] = source[from + 1] ?? 0;
  target[at + 2] = source[from + 2] ?? 0;
  target[at + 3] = source[from + 3] ?? 0;
}
