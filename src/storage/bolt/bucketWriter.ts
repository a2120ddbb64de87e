// Writes one bucket from rows in the order of their keys: each leaf as soon as it is full, and a
// tree of branches above them from the bottom up. Only one page per level is open at a time.
import { assert, unreachable } from "../../base/assert.ts";
import { copyBytes, emptyBytes, precedes } from "../../base/bytes.ts";
import { BoltPageFlag, LeafFlag, PageDraft, pageBytes, writeU64 } from "./page.ts";

/** bbolt's limit for a key. */
const keyBytesMax = 32_768;
/** bbolt fails if it deletes rows below a branch with a single child. */
const childrenMin = 2;
/** A bucket with one leaf of at most this size is stored within the entry that names it. */
const inlineBytesMax = pageBytes / 4;
const bucketHeadBytes = 16;

/** Assigns pages their places in the file. */
export interface PageSink {
  /** Whether only the number of pages matters, so that rows need not be copied. */
  readonly isMeasuring: boolean;
  /**
   * Takes the content of the draft, which is empty afterwards.
   * @returns the number of the page.
   */
  put(draft: PageDraft): number;
}

interface Level {
  readonly draft: PageDraft;
  firstKey: Uint8Array;
}

export class BucketWriter {
  readonly #sink: PageSink;
  readonly #levels: Level[];
  /** The key of the last row. Its buffer is reused while keys have the same length. */
  #lastKey: Uint8Array = emptyBytes;

  constructor(sink: PageSink) {
    this.#sink = sink;
    const draft = new PageDraft(BoltPageFlag.leaf, sink.isMeasuring);
    this.#levels = [{ draft, firstKey: emptyBytes }];
  }

  /**
   * Copies a row.
   * @throws {AssertionFailure} unless its key is greater than all before, with 1 to `keyBytesMax`
   *   bytes.
   */
  add(key: Uint8Array, value: Uint8Array, flag: LeafFlag = LeafFlag.row): void {
    if (key.length === 0 || key.length > keyBytesMax) unreachable(`a key of ${key.length} bytes`);
    assert(precedes(this.#lastKey, key), "the keys of a bucket ascend");

    if (this.#lastKey.length !== key.length) this.#lastKey = new Uint8Array(key.length);
    this.#lastKey.set(key);
    this.#leafFor(key, value.length).addRow(flag, key, value);
  }

  /** Replaces `add` while the file is only measured. The bytes of the key do not matter. */
  measure(key: Uint8Array, valueBytes: number): void {
    this.#leafFor(key, valueBytes).countRow(key.length + valueBytes);
  }

  /** @returns the value of this bucket's entry: the bucket itself if small, else its root page. */
  endNested(): Uint8Array {
    const { draft } = this.#level(0);
    if (this.#levels.length > 1 || draft.bytes > inlineBytesMax) {
      return encodeBucketHead(this.end());
    }
    return Buffer.concat([encodeBucketHead(0), draft.take(0)]);
  }

  /**
   * Writes all open pages.
   * @returns the number of the root page.
   */
  end(): number {
    for (let height = 0; ; height++) {
      // Closing a level may have added the next one.
      if (height === this.#levels.length - 1) return this.#sink.put(this.#level(height).draft);
      this.#close(height);
    }
  }

  #leafFor(key: Uint8Array, valueBytes: number): PageDraft {
    const leaf = this.#level(0);
    if (leaf.draft.count > 0 && !leaf.draft.fits(key.length + valueBytes)) this.#close(0);
    if (leaf.draft.count === 0) leaf.firstKey = this.#sink.isMeasuring ? key : copyBytes(key);
    return leaf.draft;
  }

  #level(height: number): Level {
    return this.#levels[height] ?? unreachable(`a level ${height}`);
  }

  #close(height: number): void {
    const { draft, firstKey } = this.#level(height);
    const page = this.#sink.put(draft);
    if (height + 1 === this.#levels.length) {
      this.#levels.push({ draft: new PageDraft(BoltPageFlag.branch), firstKey });
    }
    this.#addChild(height + 1, { key: firstKey, page });
  }

  #addChild(height: number, child: { readonly key: Uint8Array; readonly page: number }): void {
    const level = this.#level(height);
    const { draft } = level;
    if (draft.count > childrenMin && !draft.fits(child.key.length)) {
      // Move the last child to the new page, which may get no other.
      const held = draft.takeLastChild();
      this.#close(height);
      level.firstKey = held.key;
      draft.addChild(held);
    }

    if (draft.count === 0) level.firstKey = child.key;
    draft.addChild(child);
  }
}

/** Layout: | root page u64, or 0 if the page follows inline | sequence u64, unused | */
function encodeBucketHead(rootPage: number): Buffer {
  const head = Buffer.alloc(bucketHeadBytes);
  writeU64(head, 0, rootPage);
  return head;
}
