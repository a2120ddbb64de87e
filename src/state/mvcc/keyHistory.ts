// The changes of each key, in the order of revisions. A generation starts with the put that creates the
// key and ends with its tombstone (etcd calls it a generation):
//
//   put 2.0  put 4.0  delete 6.0   put 8.0
//   |------- a past generation |   |-- the current one:  created 8, version 1
//
// The last change is in the key's record; most keys have no other. The earlier ones are a run of
// plain numbers, so millions of deleted keys give the garbage collector nothing to do:
//
//   run:    | count | width | change | change | ...
//   change: | main | sub | created | version |      the first `width` of these; version 0: tombstone
import { Revision } from "../../base/brand.ts";
import type { KeyTable } from "./keyTable.ts";
import { type NumberRuns, placeOf, runBitsMin } from "./numberRuns.ts";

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

/** `version` is 0 for a deletion. @returns false to stop. */
export type VisitChange = (main: number, sub: number, version: number) => boolean;

/** A run is as narrow as its changes allow. */
const Width = {
  /** Puts of the current generation, each with sub revision 0. */
  mains: 1,
  /** Puts of the current generation. */
  subs: 2,
  generations: 4,
} as const;
const Head = { count: 0, width: 1 } as const;
const headPlaces = 2;
const Field = { main: 0, sub: 1, created: 2, version: 3 } as const;
const noRun = 0;
/** Below this length, a loop is faster than creating a view and calling the runtime. */
const loopPlacesMax = 64;

export class KeyHistories {
  readonly #table: KeyTable;
  readonly #runs: NumberRuns;
  /** The key that `#open` chose. Its positions [0, count) are in the run, `count` is the record. */
  #slot = 0;
  #count = 0;
  #width: number = Width.mains;
  #page: Float64Array = new Float64Array(0);
  #from = 0;

  constructor(table: KeyTable, runs: NumberRuns) {
    this.#runs = runs;
    this.#table = table;
  }

  /** Keeps the last change of a key. Call it before the next one overwrites the record. */
  remember(slot: number, next: "put" | "tombstone"): void {
    const table = this.#table;
    this.#open(slot);
    const count = this.#count;
    const isOneGeneration = next === "put" && table.version(slot) > 0;
    const narrow = table.sub(slot) === 0 ? Width.mains : Width.subs;
    const width = Math.max(this.#width, isOneGeneration ? narrow : Width.generations);
    if (count === 0 || width > this.#width || bitsOf(count + 1, width) > bitsOf(count, width)) {
      this.#move({ from: 0, to: count + 1, width });
      return;
    }
    this.#copy(count, this.#page, this.#from + count * width, width);
    this.#page[this.#from - headPlaces + Head.count] = count + 1;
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

  /** See Index.compact. */
  compact(slot: number, revision: number, drop: Drop): boolean {
    this.#open(slot);
    const count = this.#count;
    const kept = this.#firstKept(revision);
    if (kept <= 0) return false;
    const pairs = new Float64Array(Width.subs * kept);
    for (let i = 0; i < kept; i++) this.#copy(i, pairs, Width.subs * i, Width.subs);
    if (kept < count) this.#move({ from: kept, to: count, width: this.#widthFrom(kept) });
    else this.#replaceRun(noRun);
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

  /** A run becomes narrower when its past generations are compacted. */
  #widthFrom(position: number): number {
    const isOneGeneration = this.#table.version(this.#slot) > this.#count - position;
    return isOneGeneration ? Math.min(this.#width, Width.subs) : this.#width;
  }

  #open(slot: number): void {
    const address = this.#table.history(slot);
    this.#slot = slot;
    if (address === noRun) {
      this.#count = 0;
      this.#width = Width.mains;
      return;
    }
    const place = placeOf(address);
    this.#page = this.#runs.page(address);
    this.#count = (this.#page[place + Head.count] ?? 0) | 0;
    this.#width = (this.#page[place + Head.width] ?? 0) | 0;
    this.#from = place + headPlaces;
  }

  /** Replaces the run by one with the changes [from, to). The key must be opened again after it. */
  #move({ from, to, width }: { from: number; to: number; width: number }): void {
    const address = this.#runs.take(bitsOf(to - from, width));
    const page = this.#runs.page(address);
    const place = placeOf(address);
    page[place + Head.count] = to - from;
    page[place + Head.width] = width;
    const start = place + headPlaces;
    let next = from;
    if (width === this.#width && (to - from) * width > loopPlacesMax) {
      next = this.#count;
      page.set(this.#page.subarray(this.#from + from * width, this.#from + next * width), start);
    }
    for (; next < to; next++) this.#copy(next, page, start + (next - from) * width, width);
    this.#replaceRun(address);
  }

  #replaceRun(address: number): void {
    if (this.#count > 0) this.#runs.free(this.#table.history(this.#slot));
    this.#table.setHistory(this.#slot, address);
  }

  #copy(position: number, target: Float64Array, at: number, width: number): void {
    target[at + Field.main] = this.#main(position);
    if (width === Width.mains) return;
    target[at + Field.sub] = this.#sub(position);
    if (width === Width.subs) return;
    target[at + Field.created] = this.#created(position);
    target[at + Field.version] = this.#version(position);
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
    return this.#field(position, Field.main);
  }

  #sub(position: number): number {
    if (position === this.#count) return this.#table.sub(this.#slot);
    return this.#width === Width.mains ? 0 : this.#field(position, Field.sub);
  }

  #created(position: number): number {
    if (this.#hasGeneration(position)) return this.#field(position, Field.created);
    return this.#table.created(this.#slot);
  }

  #version(position: number): number {
    if (this.#hasGeneration(position)) return this.#field(position, Field.version);
    return this.#table.version(this.#slot) - (this.#count - position);
  }

  #hasGeneration(position: number): boolean {
    return this.#width === Width.generations && position < this.#count;
  }

  #field(position: number, field: number): number {
    return this.#page[this.#from + position * this.#width + field] ?? 0;
  }
}

/** Size of the run for this many changes. */
const bitsOf = (count: number, width: number): number =>
  Math.max(runBitsMin, 32 - Math.clz32(headPlaces + count * width - 1));
