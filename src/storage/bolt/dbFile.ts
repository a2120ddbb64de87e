// A whole bbolt file, written from front to back. The first pages contain the number of the root,
// which comes last. The same rows are therefore written twice: first to learn the shape of the
// file, then for its bytes.
//
//   | meta 0 | meta 1 | freelist, empty | leaves and branches of the buckets | those of the root |
import { assert } from "../../base/assert.ts";
import { compareBytes } from "../../base/bytes.ts";
import { BucketWriter, type PageSink } from "./bucketWriter.ts";
import { emptyFreelistPage, LeafFlag, metaPage, type PageDraft, pageBytes } from "./page.ts";

const freelistPage = 2;
const firstPage = 3;

export interface FileShape {
  readonly rootPage: number;
  /** The number of pages in the whole file. */
  readonly pageCount: number;
}

/** The first pages of a file with this shape; the others follow directly. */
export function headPages({ rootPage, pageCount }: FileShape): readonly Buffer[] {
  const meta = { rootPage, pageCount, freelistPage };
  return [metaPage(0, meta), metaPage(1, meta), emptyFreelistPage(freelistPage)];
}

/**
 * Receives one or more pages: the bytes, valid only during the call, and the number of zeros that
 * complete the last page.
 */
export type PutPages = (bytes: Buffer, fillBytes: number) => void;

/** Writes all pages after the first ones. */
export class DbFileWriter implements PageSink {
  readonly isMeasuring: boolean;
  readonly #put: PutPages | undefined;
  readonly #buckets: { readonly name: Uint8Array; readonly entry: Uint8Array }[] = [];
  #open: { readonly name: Uint8Array; readonly writer: BucketWriter } | undefined;
  #nextPage = firstPage;

  /** @param put receives the pages in file order. Without it, the file is only measured. */
  constructor(put?: PutPages) {
    this.isMeasuring = put === undefined;
    this.#put = put;
  }

  /** Ends the current bucket and starts the next. Buckets may come in any order, each once. */
  bucket(name: string): BucketWriter {
    this.#endBucket();
    const writer = new BucketWriter(this);
    this.#open = { name: Buffer.from(name, "latin1"), writer };
    return writer;
  }

  /** Writes the root. */
  finish(): FileShape {
    this.#endBucket();
    const root = new BucketWriter(this);
    this.#buckets.sort((a, b) => compareBytes(a.name, b.name));
    for (const { name, entry } of this.#buckets) root.add(name, entry, LeafFlag.bucket);
    const rootPage = root.end();
    return { rootPage, pageCount: this.#nextPage };
  }

  put(draft: PageDraft): number {
    const page = this.#nextPage;
    const bytes = draft.take(page);
    const pageCount = Math.ceil(bytes.length / pageBytes);
    this.#nextPage += pageCount;
    assert(Number.isSafeInteger(this.#nextPage * pageBytes), "a file that can be counted");
    this.#put?.(bytes, pageCount * pageBytes - bytes.length);
    return page;
  }

  #endBucket(): void {
    const open = this.#open;
    if (open === undefined) return;
    this.#buckets.push({ name: open.name, entry: open.writer.endNested() });
    this.#open = undefined;
  }
}
