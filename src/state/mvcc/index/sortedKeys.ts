// Slots in the order of their keys, divided into chunks, so that a new key moves only one chunk.
//
// In a large index, each comparison misses the processor's cache. A new key is therefore placed
// with copies of the chunks' first keys (firstKeys.ts) and one comparison within its chunk
// (keyDifferences.ts). For 1,000,000 Kubernetes keys in random order, this cuts the CPU time of the
// index from 5.2 s to 3.5 s.

import { assert } from "../../../base/assert.ts";
import { type ByteSpan, spanOf } from "../../../base/bytes.ts";
import type { DeletedChunk, DeletedKeys } from "../deletedKeys.ts";
import { type ChunkState, DeadChunks, deadSince, latestRevision } from "./deadChunks.ts";
import { FirstKeys } from "./firstKeys.ts";
import { computeCodes, insertCode, removeCode } from "./keyDifferences.ts";
import { type KeyTable, noKey } from "./keyTable.ts";

interface Chunk extends DeletedChunk, ChunkState {
  /** The slots [0, count) in ascending order of keys; never empty. */
  readonly slots: Uint32Array;
  count: number;
  dead: number;
  lastDeletion: number;
  /** See keyDifferences.ts. A split computes them, since the chunk is then receiving many keys. */
  codes: Uint16Array | undefined;
}

/** Keys in [from, to); without `to`, all keys from `from` on. */
export interface KeyBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

export const chunkSlotsMax = 256;

export class SortedKeys {
  readonly #table: KeyTable;
  readonly #isAlive: (slot: number) => boolean;
  readonly #slotsMax: number;
  /** Chunks start three quarters full, so that new keys do not split them at once. */
  readonly #initialSlotsPerChunk: number;
  readonly #deadChunks: DeadChunks;
  #chunks: Chunk[] = [];
  #firstKeys = new FirstKeys();

  /** @param isAlive is never called for the keys of a chunk with a pending deletion. */
  constructor(table: KeyTable, isAlive: (slot: number) => boolean, slotsMax = chunkSlotsMax) {
    this.#slotsMax = Math.min(slotsMax, chunkSlotsMax);
    this.#initialSlotsPerChunk = Math.ceil((this.#slotsMax * 3) / 4);
    this.#deadChunks = new DeadChunks(Math.max(2, this.#slotsMax >>> 2));
    this.#table = table;
    this.#isAlive = isAlive;
  }

  /** Adds the slot of a living key that is not here yet. */
  add(slot: number, key: ByteSpan): void {
    const at = Math.max(0, this.#firstKeys.find(key));
    const chunk = this.#chunks[at];
    if (chunk === undefined) {
      this.#insertChunk(0, [slot], 0, 0);
      return;
    }

    chunk.pendingDeletion?.mark(chunk);
    if (chunk.dead === chunk.count) this.#deadChunks.onRevived(at);
    let position = chunk.codes && insertCode(this.#table, chunk, chunk.codes, key);
    if (position === undefined) {
      chunk.codes = undefined;
      position = this.#within(chunk, key);
    }

    chunk.slots.copyWithin(position + 1, position, chunk.count);
    chunk.slots[position] = slot;
    chunk.count++;
    if (position === 0) this.#firstKeys.replace(at, key);
    if (chunk.count > this.#slotsMax) this.#split(at, chunk, position);
  }

  /** Removes a deleted key, which must still be in the table. */
  remove(slot: number): void {
    const key = this.#table.span(slot);
    const at = this.#firstKeys.find(key);
    const chunk = this.#chunks[at];
    assert(chunk !== undefined, "a known key has a chunk");

    const position = this.#within(chunk, key);
    chunk.slots.copyWithin(position, position + 1, chunk.count);
    if (chunk.codes !== undefined) removeCode(chunk.codes, position, chunk.count);
    chunk.count--;
    chunk.dead--;
    if (chunk.count === 0) {
      this.#removeChunk(at);
      return;
    }

    if (position === 0) this.#firstKeys.replace(at, this.#table.span(chunk.slots[0] ?? noKey));
    this.#mergeWithNext(at);
  }

  /** Records that the key of a slot was deleted at a main revision. */
  noteDeleted(slot: number, main: number): void {
    const chunk = this.#markedChunk(this.#firstKeys.find(this.#table.span(slot)));
    chunk.dead++;
    chunk.lastDeletion = main;
  }

  /** Records that the deleted key of a slot is about to be created again. */
  noteRevived(slot: number): void {
    const at = this.#firstKeys.find(this.#table.span(slot));
    const chunk = this.#markedChunk(at);
    if (chunk.dead === chunk.count) this.#deadChunks.onRevived(at);
    chunk.dead--;
  }

  /**
   * Marks the keys of very many slots as deleted. Visiting all keys is faster than comparing these.
   * The visit starts at the first of them and wraps around, since they often lie together.
   *
   * @returns the slots in ascending order of keys.
   */
  deleteMany(slots: Uint32Array, slotEnd: number, main: number): Uint32Array {
    const marks = buildBitmap(slots, slotEnd);
    const found = new Uint32Array(slots.length);
    const start = this.#firstKeys.find(this.#table.span(slots[0] ?? noKey));
    let count = 0;
    const visit = (chunks: readonly Chunk[]): void => {
      for (const chunk of chunks) {
        if (count === slots.length) return;
        const before = count;
        count = deleteMarked(chunk, marks, found, count);
        if (count > before) chunk.lastDeletion = main;
      }
    };

    visit(this.#chunks.slice(start));
    const upper = count;
    visit(this.#chunks.slice(0, start));
    assert(count === slots.length, "a known key has a chunk");

    const ended = new Uint32Array(count);
    ended.set(found.subarray(upper));
    ended.set(found.subarray(0, upper), count - upper);
    return ended;
  }

  /** Counts the existing keys of a range as deleted, and adds them to `ended`. */
  endAll(range: KeyBounds, ended: DeletedKeys, main: number): void {
    let position = 0;
    this.#visitChunks(range, latestRevision, (chunk, from, to) => {
      const before = chunk.dead;
      chunk.lastDeletion = main;
      if (to - from === chunk.count) {
        ended.add(chunk, position);
        chunk.dead = chunk.count;
      } else {
        const slots = chunk.slots.subarray(from, to);
        const alive = before === 0 ? slots : slots.filter(this.#isAlive);
        ended.set(alive, position);
        chunk.dead += alive.length;
      }
      position += chunk.dead - before;
      return true;
    });
  }

  /** If the chunk of this slot has a pending deletion, marks its keys now. */
  markAround(slot: number): void {
    const chunk = this.#chunks[this.#firstKeys.find(this.#table.span(slot))];
    chunk?.pendingDeletion?.mark(chunk);
  }

  /**
   * Visits slots in ascending order of keys until `visit` returns false. `visit` must not change
   * this object.
   *
   * @param revision keys that have been deleted since this revision or earlier may be omitted.
   */
  visit(range: KeyBounds, revision: number, visit: (slot: number) => boolean): void {
    this.#visitChunks(range, revision, ({ slots }, from, to) => {
      for (let i = from; i < to; i++) {
        if (!visit(slots[i] ?? noKey)) return false;
      }
      return true;
    });
  }

  /** Number of living keys in a range; takes one step per chunk, not per key. */
  countAlive(range: KeyBounds): number {
    let count = 0;
    this.#visitChunks(range, latestRevision, (chunk, from, to) => {
      count += this.#aliveIn(chunk, from, to);
      return true;
    });
    return count;
  }

  /**
   * Number of deleted keys and of all keys that `visit` passes in a range. Compares keys only at
   * both ends of it.
   */
  countDead(range: KeyBounds, revision: number): { readonly dead: number; readonly all: number } {
    const [first, from] = this.#locate(range.from);
    const [last, to] = range.to ? this.#locate(range.to) : [this.#chunks.length, 0];

    const sum = { dead: 0, all: 0 };
    for (let at = first; at <= last; at++) {
      at = this.#deadChunks.skip(this.#chunks, at, last, revision);
      const chunk = this.#chunks[at];
      if (chunk === undefined || at > last) break;
      const start = at === first ? from : 0;
      const end = at === last ? to : chunk.count;
      if (end <= start) continue;
      sum.all += end - start;
      sum.dead += end - start - this.#aliveIn(chunk, start, end);
    }
    return sum;
  }

  #aliveIn({ slots, count, dead }: Chunk, from: number, to: number): number {
    if (dead === count || to <= from) return 0;
    if (dead === 0 || to - from === count) return to - from - dead;
    let alive = 0;
    for (let i = from; i < to; i++) {
      if (this.#isAlive(slots[i] ?? noKey)) alive++;
    }
    return alive;
  }

  /** The chunk, and the position in it, of the first key that is not below `key`. */
  #locate(key: Uint8Array): readonly [chunk: number, place: number] {
    const span = spanOf(key);
    const at = Math.max(0, this.#firstKeys.find(span));
    const chunk = this.#chunks[at];
    return [at, chunk === undefined ? 0 : this.#lowerBound(chunk, span)];
  }

  /**
   * Replaces all keys.
   * @param slots in ascending order of keys.
   * @param isDead by slot, 1 or 0. Asking the table in this order would miss the cache each time.
   */
  fill(slots: Uint32Array, isDead: Uint8Array): void {
    this.#chunks = [];
    this.#firstKeys = new FirstKeys();
    for (let from = 0; from < slots.length; from += this.#initialSlotsPerChunk) {
      const part = slots.subarray(from, from + this.#initialSlotsPerChunk);
      let dead = 0;
      let lastDeletion = 0;
      for (const slot of part) {
        if (isDead[slot] === 0) continue;
        dead++;
        lastDeletion = Math.max(lastDeletion, this.#table.main(slot));
      }
      this.#insertChunk(this.#chunks.length, part, dead, lastDeletion);
    }
  }

  /**
   * Visits a range's chunks, each with its positions [from, to), until `visit` returns false. It
   * skips those whose keys were all deleted at `revision`, and still are.
   */
  #visitChunks(
    range: KeyBounds,
    revision: number,
    visit: (chunk: Chunk, from: number, to: number) => boolean,
  ): void {
    const chunks = this.#chunks;
    const from = spanOf(range.from);
    const to = range.to && spanOf(range.to);
    const first = this.#firstKeys.find(from);
    let last = to === undefined ? chunks.length - 1 : undefined;

    for (let at = Math.max(0, first); ; at++) {
      const chunk = chunks[at];
      if (chunk === undefined) return;
      const isSkipped = deadSince(chunk) <= revision;
      // A range that turns out to be long looks for its last chunk, and compares no key before it.
      if (to !== undefined && (isSkipped || at > first + 1)) last ??= this.#firstKeys.find(to);

      if (isSkipped && last !== undefined) {
        const next = this.#deadChunks.skip(chunks, at, last, revision);
        if (next > last) return;
        at = next - 1;
        continue;
      }

      const end = at < (last ?? first) ? chunk.count : this.#endWithin(at, chunk, to);
      if (!visit(chunk, at === first ? this.#lowerBound(chunk, from) : 0, end)) return;
      if (end < chunk.count) return;
    }
  }

  #markedChunk(at: number): Chunk {
    const chunk = this.#chunks[at];
    assert(chunk !== undefined, "a known key has a chunk");
    chunk.pendingDeletion?.mark(chunk);
    return chunk;
  }

  #split(at: number, chunk: Chunk, position: number): void {
    // Keys added in ascending order leave full chunks behind. Other insertions halve a chunk.
    const appended = at === this.#chunks.length - 1 && position === chunk.count - 1;
    const cut = appended ? position : chunk.count >>> 1;
    const right = chunk.slots.subarray(cut, chunk.count);

    let dead = 0;
    if (chunk.dead > 0) {
      for (const slot of right) {
        if (!this.#isAlive(slot)) dead++;
      }
    }

    chunk.codes ??= computeCodes(this.#table, chunk);
    const added = this.#insertChunk(at + 1, right, dead, chunk.lastDeletion);
    added.codes = chunk.codes?.slice().copyWithin(0, cut);
    chunk.count = cut;
    chunk.dead -= dead;
  }

  #insertChunk(at: number, slots: ArrayLike<number>, dead: number, lastDeletion: number): Chunk {
    const chunk = createChunk(slots, dead, lastDeletion);
    this.#deadChunks.onMoved(at);
    this.#chunks.splice(at, 0, chunk);
    this.#firstKeys.insert(at, this.#table.span(slots[0] ?? noKey));
    return chunk;
  }

  #removeChunk(at: number): void {
    this.#deadChunks.onMoved(at);
    this.#chunks.splice(at, 1);
    this.#firstKeys.remove(at);
  }

  #mergeWithNext(at: number): void {
    const chunk = this.#chunks[at];
    const next = this.#chunks[at + 1];
    if (chunk === undefined || next === undefined) return;
    if (chunk.count + next.count > this.#slotsMax / 2) return;

    chunk.pendingDeletion?.mark(chunk);
    next.pendingDeletion?.mark(next);
    chunk.slots.set(next.slots.subarray(0, next.count), chunk.count);
    chunk.count += next.count;
    chunk.dead += next.dead;
    chunk.lastDeletion = Math.max(chunk.lastDeletion, next.lastDeletion);
    this.#deadChunks.onMoved(at);
    chunk.codes = undefined;
    this.#removeChunk(at + 1);
  }

  /** Finds the key's position in the chunk that `FirstKeys.find` has just returned. */
  #within(chunk: Chunk, key: ByteSpan): number {
    const { sharedWithLower, sharedWithUpper } = this.#firstKeys;
    return this.#lowerBound(chunk, key, sharedWithLower, sharedWithUpper);
  }

  #endWithin(at: number, chunk: Chunk, to: ByteSpan | undefined): number {
    if (to === undefined) return chunk.count;
    // Compare with the next chunk first: usually the whole chunk is in the range.
    if (at + 1 < this.#chunks.length && this.#firstKeys.compare(at + 1, to, 0) <= 0) {
      return chunk.count;
    }
    return this.#lowerBound(chunk, to);
  }

  /**
   * Position of the first slot whose key is at or above `key`.
   *
   * @param low length of the prefix that `key` shares with the chunk's first key and those before.
   * @param high length of the prefix that it shares with the keys after the chunk.
   */
  #lowerBound(chunk: Chunk, key: ByteSpan, low = 0, high = 0): number {
    const { slots } = chunk;
    let from = 0;
    let to = chunk.count;
    let sharedLow = low;
    let sharedHigh = high;
    while (from < to) {
      const middle = (from + to) >>> 1;
      const known = Math.min(sharedLow, sharedHigh);
      if (this.#table.compare(slots[middle] ?? noKey, key, known) < 0) {
        from = middle + 1;
        sharedLow = this.#table.commonPrefixLength;
      } else {
        to = middle;
        sharedHigh = this.#table.commonPrefixLength;
      }
    }
    return from;
  }
}

/** Uses one bit per slot, so that the marks of millions of keys fit the processor's cache. */
function buildBitmap(slots: Uint32Array, slotEnd: number): Uint8Array {
  const bits = new Uint8Array((slotEnd >>> 3) + 1);
  for (let i = 0, { length } = slots; i < length; i++) {
    const slot = slots[i] ?? noKey;
    bits[slot >>> 3] = (bits[slot >>> 3] ?? 0) | (1 << (slot & 7));
  }
  return bits;
}

/** Writes the marked slots of a chunk to `found`, from `from` on, and returns where they end. */
function deleteMarked(chunk: Chunk, marks: Uint8Array, found: Uint32Array, from: number): number {
  const { slots, count } = chunk;
  let to = from;
  for (let i = 0; i < count; i++) {
    const slot = slots[i] ?? noKey;
    if (((marks[slot >>> 3] ?? 0) & (1 << (slot & 7))) === 0) continue;
    found[to] = slot;
    to++;
  }
  chunk.dead += to - from;
  return to;
}

function createChunk(slots: ArrayLike<number>, dead: number, lastDeletion: number): Chunk {
  // A chunk is split only after it has exceeded the limit, so it needs one more slot.
  const own = new Uint32Array(chunkSlotsMax + 1);
  own.set(slots);
  return {
    slots: own,
    count: slots.length,
    dead,
    lastDeletion,
    codes: undefined,
    pendingDeletion: undefined,
    offsetInDeletion: 0,
  };
}
