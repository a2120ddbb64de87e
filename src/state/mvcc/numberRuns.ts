// Storage for growing lists of numbers, in pages of plain numbers. The garbage collector need not
// visit them, and a growing list leaves no garbage. A run has space for a power of two of numbers.
// All runs of a page have the same size, and a page is released with its last run.
//
//   address, 31 bits, never 0: | number of the page | place in it, in units of the shortest run |

import { assert, unreachable } from "../../base/assert.ts";

/** Runs have space for at least 4 numbers. */
export const runBitsMin = 2;
/** A page has 16 KiB; a longer run has a page of its own. */
const pageBits = 11;
const unitBits = pageBits - runBitsMin;
const pagesMax = 2 ** (31 - unitBits);
const noPlace = -1;
const none = new Float64Array(0);

interface PageUse {
  readonly number: number;
  readonly bits: number;
  /** Number of runs in use. */
  usedRunCount: number;
  /** Place of the first free run; each free run starts with the place of the next. */
  firstFreeRun: number;
  /** Position among the open pages of its size, while it has a free run. */
  openListIndex: number;
}

export class NumberRuns {
  /** The size of all pages, and of the runs in use. */
  allocatedBytes = 0;
  usedBytes = 0;
  readonly #pages: Float64Array[] = [none];
  readonly #pageUsage: (PageUse | undefined)[] = [undefined];
  /** Pages with a free run, by the size of their runs. */
  readonly #pagesWithFreeRuns: PageUse[][] = [];
  readonly #freedPages: number[] = [];

  /** @returns the address of 2^bits places with undefined content. */
  take(bits: number): number {
    const use = this.#openOf(bits).at(-1) ?? this.#addPage(bits);
    const address = (use.number << unitBits) | (use.firstFreeRun >>> runBitsMin);
    use.firstFreeRun = (this.page(address)[use.firstFreeRun] ?? noPlace) | 0;
    use.usedRunCount++;
    this.usedBytes += runBytes(bits);
    if (use.firstFreeRun === noPlace) this.#close(use);
    return address;
  }

  /** Frees a run that is no longer read. */
  free(address: number): void {
    const use = this.#pageUsage[address >>> unitBits] ?? unreachable("a run is freed once");
    const open = this.#openOf(use.bits);
    if (use.firstFreeRun === noPlace) use.openListIndex = open.push(use) - 1;
    this.page(address)[placeOf(address)] = use.firstFreeRun;
    use.firstFreeRun = placeOf(address);
    use.usedRunCount--;
    this.usedBytes -= runBytes(use.bits);
    // One empty page stays, so that a list that comes and goes allocates nothing.
    if (use.usedRunCount > 0 || (open.length === 1 && use.bits <= pageBits)) return;
    this.#close(use);
    this.allocatedBytes -= this.page(address).byteLength;
    this.#pages[use.number] = none;
    this.#pageUsage[use.number] = undefined;
    this.#freedPages.push(use.number);
  }

  /** The page that contains a run, starting at `placeOf`; valid until the run is freed. */
  page(address: number): Float64Array {
    return this.#pages[address >>> unitBits] ?? none;
  }

  /** The number of places in a run. */
  placesOf(address: number): number {
    return 1 << (this.#pageUsage[address >>> unitBits]?.bits ?? 0);
  }

  #openOf(bits: number): PageUse[] {
    this.#pagesWithFreeRuns[bits] ??= [];
    return this.#pagesWithFreeRuns[bits];
  }

  #close(use: PageUse): void {
    const open = this.#openOf(use.bits);
    const last = open.pop();
    if (last === undefined || last === use) return;
    open[use.openListIndex] = last;
    last.openListIndex = use.openListIndex;
  }

  #addPage(bits: number): PageUse {
    const number = this.#freedPages.pop() ?? this.#pages.length;
    assert(number < pagesMax, "the histories fit into memory");
    const page = new Float64Array(2 ** Math.max(bits, pageBits));
    const places = 2 ** bits;
    for (let place = 0; place < page.length; place += places) page[place] = place + places;
    page[page.length - places] = noPlace;
    const open = this.#openOf(bits);
    const use = { number, bits, usedRunCount: 0, firstFreeRun: 0, openListIndex: open.length };
    open.push(use);
    this.allocatedBytes += page.byteLength;
    this.#pages[number] = page;
    this.#pageUsage[number] = use;
    return use;
  }
}

const runBytes = (bits: number): number => Float64Array.BYTES_PER_ELEMENT << bits;

export const placeOf = (address: number): number => (address & ((1 << unitBits) - 1)) << runBitsMin;
