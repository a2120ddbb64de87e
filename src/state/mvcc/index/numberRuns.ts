// Storage for growing lists of numbers, in pages of plain numbers that the garbage collector need
// not visit. All runs of a page have the same size. The last run of a size moves into the place of
// one that is freed, so only the last pages of each size have free space, in whatever order the
// lists grow.
//
//   address, 31 bits, never 0: | number of the page | number of the run in it |
//
// The first 32-bit word of a run holds the number of its owner.

import { assert, unreachable } from "../../../base/assert.ts";

/** Runs have space for at least 4 numbers. */
export const runPlacesMin = 4;
const runBits = 9;
const runMask = (1 << runBits) - 1;
/** A page has up to 16 KiB; a longer run has a page of its own. */
const pagePlaces = runPlacesMin << runBits;
const pagesMax = 2 ** (31 - runBits);
/** A size keeps this much free space, so that lists that come and go allocate nothing. */
const freePagesMax = 1.5;
/** Below this length, a loop is faster than creating a view and calling the runtime. */
export const loopPlacesMax = 64;

export interface RunPage {
  readonly numbers: Float64Array;
  /** The same memory, with two words for each place. */
  readonly words: Int32Array;
  readonly runPlaces: number;
}

/** The runs of one size. They fill its pages in order. */
interface SizeClass {
  readonly runsPerPage: number;
  readonly pageNumbers: number[];
  runCount: number;
}

/** Receives the new address of a run. */
type OnMoved = (owner: number, address: number) => void;

export class NumberRuns {
  /** The size of all pages, and of the runs in use. */
  allocatedBytes = 0;
  usedBytes = 0;

  readonly #onMoved: OnMoved;
  readonly #pages: (RunPage | undefined)[] = [undefined];
  readonly #sizeClasses = new Map<number, SizeClass>();
  readonly #freedPages: number[] = [];

  constructor(onMoved: OnMoved) {
    this.#onMoved = onMoved;
  }

  /**
   * @param places each distinct size needs its own pages, so use few.
   * @returns the address of a run with undefined content.
   */
  take(places: number, owner: number): number {
    const address =
      places > pagePlaces ? this.#addPage(places, 1) << runBits : this.#append(places);
    const page = this.page(address);
    page.words[2 * placeOf(page, address)] = owner;
    this.usedBytes += Float64Array.BYTES_PER_ELEMENT * places;
    return address;
  }

  /** Frees a run that is no longer read. Any other run may move. */
  free(address: number): void {
    const { runPlaces } = this.page(address);
    this.usedBytes -= Float64Array.BYTES_PER_ELEMENT * runPlaces;
    if (runPlaces > pagePlaces) {
      this.#releasePage(address >>> runBits);
      return;
    }

    const size = this.#getOrAddSizeClass(runPlaces);
    size.runCount--;
    const last = addressAt(size, size.runCount);
    if (last !== address) this.#move(last, address);

    const freePages = size.pageNumbers.length - size.runCount / size.runsPerPage;
    if (freePages > freePagesMax) this.#releasePage(size.pageNumbers.pop() ?? 0);
  }

  /** The page that contains a run, starting at `placeOf`; valid until any run is freed. */
  page(address: number): RunPage {
    return this.#pages[address >>> runBits] ?? unreachable("a run has a page");
  }

  #append(places: number): number {
    const size = this.#getOrAddSizeClass(places);
    if (size.runCount === size.pageNumbers.length * size.runsPerPage) {
      size.pageNumbers.push(this.#addPage(places, size.runsPerPage));
    }

    const address = addressAt(size, size.runCount);
    size.runCount++;
    return address;
  }

  #move(address: number, newAddress: number): void {
    const source = this.page(address);
    const target = this.page(newAddress);
    const from = 2 * placeOf(source, address);
    const to = 2 * placeOf(target, newAddress);
    const length = 2 * source.runPlaces;

    if (length > loopPlacesMax) {
      target.words.set(source.words.subarray(from, from + length), to);
    } else {
      for (let i = 0; i < length; i++) target.words[to + i] = source.words[from + i] ?? 0;
    }
    this.#onMoved(target.words[to] ?? 0, newAddress);
  }

  #getOrAddSizeClass(places: number): SizeClass {
    let size = this.#sizeClasses.get(places);
    if (size === undefined) {
      size = { runsPerPage: Math.floor(pagePlaces / places), pageNumbers: [], runCount: 0 };
      this.#sizeClasses.set(places, size);
    }
    return size;
  }

  #addPage(runPlaces: number, runCount: number): number {
    const number = this.#freedPages.pop() ?? this.#pages.length;
    assert(number < pagesMax, "the histories fit into memory");
    const numbers = new Float64Array(runPlaces * runCount);
    this.#pages[number] = { numbers, words: new Int32Array(numbers.buffer), runPlaces };
    this.allocatedBytes += numbers.byteLength;
    return number;
  }

  #releasePage(number: number): void {
    this.allocatedBytes -= this.page(number << runBits).numbers.byteLength;
    this.#pages[number] = undefined;
    this.#freedPages.push(number);
  }
}

const addressAt = ({ pageNumbers, runsPerPage }: SizeClass, position: number): number =>
  ((pageNumbers[Math.floor(position / runsPerPage)] ?? 0) << runBits) | (position % runsPerPage);

export const placeOf = (page: RunPage, address: number): number =>
  (address & runMask) * page.runPlaces;
