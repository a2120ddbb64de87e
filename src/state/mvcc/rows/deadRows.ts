// Revisions whose rows are no longer visible, until they are deleted. They are found key by key,
// but deleted in the order of revisions: neighbouring rows are then deleted together, and the
// engine copies each page once instead of once per row. Each row has one bit, in pages.
import { minOf } from "../../../base/collections/extremes.ts";

const pageBits = 14;
const pageRevisions = 1 << pageBits;
const two32 = 2 ** 32;

interface Page {
  /** Bits of main revisions whose sub revision 0 is dead. */
  readonly bits: Int32Array;
  /**
   * Bits of the other rows, 32 sub revisions to a word. A word's key identifies its first row: the
   * offset of the main revision in the page × 2^32 + sub.
   */
  readonly others: Map<number, number>;
}

/** The page whose rows are being taken. */
interface OpenPage {
  readonly number: number;
  readonly page: Page;
  /** The keys of `page.others`, ascending. */
  readonly wordKeys: Float64Array;
  /** The current positions in `page.bits` and in `wordKeys`. */
  position: number;
  next: number;
}

export class DeadRows {
  readonly #pages = new Map<number, Page>();
  #count = 0;
  #openPage: OpenPage | undefined;

  get count(): number {
    return this.#count;
  }

  /** Do not call it while rows are being taken. */
  add(main: number, sub: number): void {
    const number = Math.floor(main / pageRevisions);
    const place = main - number * pageRevisions;
    let page = this.#pages.get(number);
    if (page === undefined) {
      page = { bits: new Int32Array(pageRevisions / 32), others: new Map() };
      this.#pages.set(number, page);
    }

    if (sub === 0) {
      page.bits[place >>> 5] = (page.bits[place >>> 5] ?? 0) | (1 << (place & 31));
    } else {
      const wordKey = place * two32 + sub - (sub & 31);
      page.others.set(wordKey, (page.others.get(wordKey) ?? 0) | (1 << (sub & 31)));
    }
    this.#count++;
  }

  /**
   * Passes up to `max` rows to `give`, in ascending order of revisions. A put thus always precedes
   * the tombstone that ends it, even within one main revision; otherwise a crash between the two
   * could bring the key back.
   *
   * @returns the number of rows; 0 if none is left.
   */
  take(max: number, give: (main: number, sub: number) => void): number {
    let count = 0;
    while (count < max) {
      const open = this.#openPage ?? this.#openNext();
      if (open === undefined) break;
      const { page, position: place } = open;
      if (place === pageRevisions) {
        this.#pages.delete(open.number);
        this.#openPage = undefined;
        continue;
      }

      const word = page.bits[place >>> 5] ?? 0;
      const other = open.wordKeys[open.next];
      if ((word & (1 << (place & 31))) !== 0) {
        page.bits[place >>> 5] = word & ~(1 << (place & 31));
        give(open.number * pageRevisions + place, 0);
        count++;
      } else if (other !== undefined && Math.floor(other / two32) === place) {
        give(open.number * pageRevisions + place, takeSub(open, other));
        count++;
      } else {
        const canSkipWord = word === 0 && other === undefined;
        open.position = canSkipWord ? (place | 31) + 1 : place + 1;
      }
    }

    this.#count -= count;
    if (this.#count === 0) this.#close();
    return count;
  }

  // Forget the open page, since rows added later may lie before its position.
  #close(): void {
    this.#openPage = undefined;
    this.#pages.clear();
  }

  #openNext(): OpenPage | undefined {
    const number = minOf(this.#pages.keys());
    const page = this.#pages.get(number);
    if (page === undefined) return undefined;

    const wordKeys = new Float64Array(page.others.keys()).sort();
    this.#openPage = { number, page, wordKeys, position: 0, next: 0 };
    return this.#openPage;
  }
}

/** Removes the lowest row of the next word, and returns its sub revision. */
function takeSub(open: OpenPage, wordKey: number): number {
  const word = open.page.others.get(wordKey) ?? 0;
  const lowest = word & -word;
  if (word === lowest) open.next++;
  else open.page.others.set(wordKey, word ^ lowest);
  return (wordKey % two32) + 31 - Math.clz32(lowest);
}
