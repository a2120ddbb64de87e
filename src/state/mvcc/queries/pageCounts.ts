// The key counts of the pages that were last read at past revisions.
//
// Every response has the number of keys in its whole range. At a past revision, counting must visit
// each key, so a list that is read in pages would take quadratic time. The count of a page is
// therefore derived from that of the previous page, by subtracting the keys in between. The count
// of a past revision never changes, so the entries affect only the cost of a read.

import { compareBytes, copyBytes, equalBytes } from "../../../base/bytes.ts";
import type { Index } from "../index/index.ts";
import type { KeyBounds } from "../index/sortedKeys.ts";

export interface PageCount extends KeyBounds {
  readonly revision: number;
  readonly count: number;
}

/** The number of lists that can be read at once without counting again. */
const pagesMax = 256;
/** A page with a longer key is not recorded, which limits the memory. */
const keyBytesMax = 1_024;

export class PageCounts {
  readonly #index: Index;
  /** The oldest is first. */
  readonly #pages = new Set<PageCount>();

  constructor(index: Index) {
    this.#index = index;
  }

  /** @returns the nearest page before a range with the same end, unless counting anew is cheaper. */
  findPrevious({ from, to }: KeyBounds, revision: number): PageCount | undefined {
    let previous: PageCount | undefined;
    for (const page of this.#pages) {
      if (page.revision !== revision || !isSameEnd(page.to, to)) continue;
      const isNearer = previous === undefined || compareBytes(page.from, previous.from) > 0;
      if (isNearer && compareBytes(page.from, from) <= 0) previous = page;
    }
    if (previous === undefined) return undefined;

    const passedCount = this.#index.countDead({ from: previous.from, to: from }, revision).all;
    return passedCount < this.#index.countDead({ from, to }, revision).all ? previous : undefined;
  }

  /** @param previous the page that this one continues, which is no longer needed. */
  record({ from, to, revision, count }: PageCount, previous: PageCount | undefined): void {
    if (Math.max(from.length, to?.length ?? 0) > keyBytesMax) return;

    if (previous !== undefined) this.#pages.delete(previous);
    this.#pages.add({ from: copyBytes(from), to: to && copyBytes(to), revision, count });
    const [oldest] = this.#pages;
    if (oldest !== undefined && this.#pages.size > pagesMax) this.#pages.delete(oldest);
  }
}

const isSameEnd = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : equalBytes(a, b);
