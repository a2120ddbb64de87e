// The changes of each key, in the order of revisions. A generation starts with the put that creates
// the key and ends with its tombstone, as in etcd:
//
//   put 2.0  put 4.0  delete 6.0   put 8.0
//   |------- a past generation |   |-- the current one:  created 8, version 1
//
// The last change is in the key's record; most keys have no other. The earlier ones are a run of
// plain numbers, so millions of deleted keys give the garbage collector nothing to do:
//
//   run:        | head | change | change | ...  free  ... | generation | generation |
//   head:       | slot | count | shape | last sub |            32 bits each
//   change:     | main | sub |                                 without `sub` while all but the last are 0
//   generation: | position of its tombstone | created | last version |      the oldest is last
//
// The record describes the last generation, also after its tombstone. Deleting keys is the remedy
// for a full index, so a long run always has space for the change that a deletion moves into it.
import { Revision } from "../../../base/brand.ts";
import type { KeyTable } from "./keyTable.ts";
import { loopPlacesMax, type NumberRuns, placeOf, runPlacesMin } from "./numberRuns.ts";

/** The version of a key that is visible at some revision. */
export interface KeyVersion {
  readonly created: Revision;
  readonly modified: Revision;
  /** Sub revision of `modified`. */
  readonly sub: number;
  /** Number of puts in this generation so far, from 1. */
  readonly version: number;
}

/** Receives revisions that are no longer visible, ascending, as pairs of main and sub. */
export type Drop = (pairs: Float64Array) => void;

/** `version` is 0 for a deletion. Return false to stop. */
export type VisitChange = (main: number, sub: number, version: number) => boolean;

/** How many numbers a run stores for each change. */
const Width = { mains: 1, subs: 2 } as const;
/** `shape` is twice the number of generations, plus 1 if the changes have subs. */
const Head = { count: 1, shape: 2, lastSub: 3 } as const;
const headPlaces = 2;
const Generation = { tombstone: 0, created: 1, lastVersion: 2 } as const;
const generationPlaces = 3;
/** From this many changes on, a run is long. */
const longCountMin = 8;
const noRun = 0;

export class KeyHistories {
  readonly #table: KeyTable;
  readonly #runs: NumberRuns;

  /** The key that `#open` chose. Its positions [0, count) are in the run, `count` is the record. */
  #slot = 0;
  #count = 0;
  #width: number = Width.mains;
  #generationCount = 0;
  #page: Float64Array = new Float64Array(0);
  #words: Int32Array = new Int32Array(0);
  /** The offsets in the page of the first change, and of the end of the run. */
  #from = 0;
  #end = 0;
  #lastSub = 0;

  constructor(table: KeyTable, runs: NumberRuns) {
    this.#runs = runs;
    this.#table = table;
  }

  /** Keeps the last change of a key. Call it before a put overwrites the record. */
  beforePut(slot: number): void {
    this.#open(slot);
    const isLong = this.#count + 1 >= longCountMin;
    this.#appendLastChange(isLong ? 1 : 0, this.#table.sub(slot) > 0);
  }

  beforeTombstone(slot: number): void {
    this.#open(slot);
    this.#appendLastChange(0, false);
  }

  /** The version visible at a revision; undefined if there was none. */
  at(slot: number, revision: number): KeyVersion | undefined {
    this.#open(slot);
    return this.#versionAt(this.#lastAtOrBelow(revision));
  }

  /** The version visible just before the change `main.sub`; undefined if there was none. */
  before(slot: number, main: number, sub: number): KeyVersion | undefined {
    this.#open(slot);
    let position = this.#lastAtOrBelow(main);
    while (position >= 0 && this.#main(position) === main && this.#sub(position) >= sub) position--;
    return this.#versionAt(position);
  }

  /** Revision of the last tombstone up to a revision. */
  lastDeletion(slot: number, upTo: number): number | undefined {
    this.#open(slot);
    const visible = this.#lastAtOrBelow(upTo);
    // A version is the number of puts since the tombstone.
    const tombstone = visible < 0 ? visible : visible - this.#version(visible);
    return tombstone < 0 ? undefined : this.#main(tombstone);
  }

  /** See Index.visitChanges. */
  visit(slot: number, upTo: number, visit: VisitChange): void {
    this.#open(slot);
    let at = this.#lastAtOrBelow(upTo);
    while (at >= 0 && visit(this.#main(at), this.#sub(at), this.#version(at))) at--;
  }

  /** See Index.firstObsolete. */
  firstObsolete(slot: number): number {
    this.#open(slot);
    const position = this.#version(0) === 0 ? 2 : 1;
    return position > this.#count ? Number.POSITIVE_INFINITY : this.#main(position);
  }

  /** See Index.compact. */
  compact(slot: number, revision: number, drop: Drop): boolean {
    this.#open(slot);
    const count = this.#count;
    const kept = this.#firstKept(revision);
    if (kept <= 0) return false;

    const pairs = new Float64Array(Width.subs * kept);
    for (let i = 0; i < kept; i++) this.#copy(i, pairs, Width.subs * i, Width.subs);

    const left = count - kept;
    if (left > 0) {
      const spareCount = left >= longCountMin ? 1 : 0;
      this.#move(kept, this.#width, (left + spareCount) * this.#width);
    } else {
      this.#replaceRun(noRun);
    }

    drop(pairs);
    return kept > count;
  }

  /** Frees the run of a key that leaves the table. */
  forget(slot: number): void {
    this.#open(slot);
    this.#replaceRun(noRun);
  }

  #firstKept(revision: number): number {
    const visible = this.#lastAtOrBelow(revision);
    if (visible < 0) return 0;
    let kept = this.#version(visible) === 0 ? visible + 1 : visible;
    for (let i = visible; i >= 0 && this.#main(i) === revision; i--) {
      if (this.#version(i) === 0) kept = i;
    }
    return kept;
  }

  /**
   * Moves the record's change to the run.
   * @param spareCount further changes for which the run must have space.
   * @param needsSubs widens the run now, so that a deletion does not have to.
   */
  #appendLastChange(spareCount: number, needsSubs: boolean): void {
    const table = this.#table;
    const slot = this.#slot;
    const count = this.#count;
    const width = needsSubs || this.#lastSub > 0 ? Width.subs : this.#width;
    const isTombstone = table.version(slot) === 0;
    const places = (count + 1 + spareCount) * width + (isTombstone ? generationPlaces : 0);
    const usedEnd = this.#from + places + generationPlaces * this.#generationCount;
    if (count === 0 || width > this.#width || usedEnd > this.#end) {
      this.#move(0, width, places);
      this.#open(slot);
    }

    const page = this.#page;
    const head = 2 * (this.#from - headPlaces);
    this.#copy(count, page, this.#from + count * width, width);
    this.#words[head + Head.count] = count + 1;
    this.#words[head + Head.lastSub] = table.sub(slot);
    if (!isTombstone) return;

    const at = this.#generationAt(this.#generationCount);
    page[at + Generation.tombstone] = count;
    page[at + Generation.created] = table.created(slot);
    page[at + Generation.lastVersion] = table.lastVersion(slot);
    this.#words[head + Head.shape] = packShape(this.#generationCount + 1, width);
  }

  #open(slot: number): void {
    const address = this.#table.history(slot);
    this.#slot = slot;
    if (address === noRun) {
      this.#count = 0;
      this.#generationCount = 0;
      this.#lastSub = 0;
      this.#width = Width.mains;
      return;
    }

    const page = this.#runs.page(address);
    const place = placeOf(page, address);
    this.#page = page.numbers;
    this.#words = page.words;
    this.#count = page.words[2 * place + Head.count] ?? 0;
    this.#lastSub = (page.words[2 * place + Head.lastSub] ?? 0) >>> 0;
    const shape = page.words[2 * place + Head.shape] ?? 0;
    this.#width = 1 + (shape & 1);
    this.#generationCount = shape >>> 1;
    this.#from = place + headPlaces;
    this.#end = place + page.runPlaces;
  }

  /**
   * Replaces the run by one with the changes from `from` on. The key must then be opened again.
   * @param places what the run needs besides its head and its present generations.
   */
  #move(from: number, width: number, places: number): void {
    const firstGeneration = this.#findGeneration(from);
    const generationCount = this.#generationCount - firstGeneration;
    const runPlaces = roundUpRunPlaces(headPlaces + places + generationPlaces * generationCount);
    const address = this.#runs.take(runPlaces, this.#slot);
    const target = this.#runs.page(address);
    const { numbers: page, words } = target;
    const place = placeOf(target, address);

    const count = this.#count - from;
    words[2 * place + Head.count] = count;
    words[2 * place + Head.shape] = packShape(generationCount, width);
    words[2 * place + Head.lastSub] = this.#lastSub;

    const start = place + headPlaces;
    if (width === this.#width && count * width > loopPlacesMax) {
      const first = this.#from + from * width;
      page.set(this.#page.subarray(first, first + count * width), start);
    } else {
      for (let i = 0; i < count; i++) this.#copy(from + i, page, start + i * width, width);
    }

    for (let i = 0; i < generationCount; i++) {
      const at = place + runPlaces - generationPlaces * (i + 1);
      const field = (offset: number): number => this.#generationField(firstGeneration + i, offset);
      page[at + Generation.tombstone] = field(Generation.tombstone) - from;
      page[at + Generation.created] = field(Generation.created);
      page[at + Generation.lastVersion] = field(Generation.lastVersion);
    }

    this.#replaceRun(address);
  }

  #replaceRun(address: number): void {
    const oldAddress = this.#table.history(this.#slot);
    // The new address is stored first, because freeing the old run may move the new one.
    this.#table.setHistory(this.#slot, address);
    if (oldAddress !== noRun) this.#runs.free(oldAddress);
  }

  #copy(position: number, target: Float64Array, at: number, width: number): void {
    target[at] = this.#main(position);
    if (width === Width.subs) target[at + 1] = this.#sub(position);
  }

  /** Position of the last change whose main revision is at most `revision`; -1 if there is none. */
  #lastAtOrBelow(revision: number): number {
    let low = 0;
    let high = this.#count + 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#main(middle) <= revision) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #versionAt(position: number): KeyVersion | undefined {
    const version = position < 0 ? 0 : this.#version(position);
    if (version === 0) return undefined;
    return {
      created: Revision(this.#created(position)),
      modified: Revision(this.#main(position)),
      sub: this.#sub(position),
      version,
    };
  }

  #main(position: number): number {
    if (position === this.#count) return this.#table.main(this.#slot);
    return this.#page[this.#from + position * this.#width] ?? 0;
  }

  #sub(position: number): number {
    if (position === this.#count) return this.#table.sub(this.#slot);
    if (position === this.#count - 1) return this.#lastSub;
    return this.#width === Width.mains ? 0 : (this.#page[this.#from + 2 * position + 1] ?? 0);
  }

  #created(position: number): number {
    const generation = this.#findGeneration(position);
    if (generation === this.#generationCount) return this.#table.created(this.#slot);
    return this.#generationField(generation, Generation.created);
  }

  #version(position: number): number {
    const generation = this.#findGeneration(position);
    const isLast = generation === this.#generationCount;
    const version = isLast ? this.#table.version(this.#slot) : 0;
    if (version > 0) return version - (this.#count - position);

    const tombstone = isLast
      ? this.#count
      : this.#generationField(generation, Generation.tombstone);
    const lastVersion = isLast
      ? this.#table.lastVersion(this.#slot)
      : this.#generationField(generation, Generation.lastVersion);
    return position === tombstone ? 0 : lastVersion - (tombstone - 1 - position);
  }

  /** The number of generations whose tombstone is before this position. */
  #findGeneration(position: number): number {
    let low = 0;
    let high = this.#generationCount;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#generationField(middle, Generation.tombstone) < position) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #generationField(generation: number, field: number): number {
    return this.#page[this.#generationAt(generation) + field] ?? 0;
  }

  #generationAt(generation: number): number {
    return this.#end - generationPlaces * (generation + 1);
  }
}

const packShape = (generationCount: number, width: number): number =>
  2 * generationCount + width - 1;

/**
 * Size of the run for this many numbers: a power of two, or one change more, so that the space for
 * a deletion never doubles a long run.
 */
function roundUpRunPlaces(places: number): number {
  const power = Math.max(runPlacesMin, 1 << (32 - Math.clz32(places - 1)));
  const extended = power / 2 + Width.subs;
  return power / 2 > longCountMin && places <= extended ? extended : power;
}
