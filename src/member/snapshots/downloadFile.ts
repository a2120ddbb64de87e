// Writes pinned rows as a database file of etcd, in pieces. The rows are read twice, first for the
// length of the file and then for its bytes, so that memory is needed only for the largest row.
//
// The layout must be known first, because the file begins with a reference to its root and the
// first response states its size. In-memory members have no space for a temporary file. Passing the
// rows to another thread would cost more than it saves.

import { assert } from "../../base/assert.ts";
import { EtcdFile } from "../../state/etcdFormat/etcdFile.ts";
import { DbFileWriter, type FileShape, headPages } from "../../storage/bolt/dbFile.ts";
import { pageBytes } from "../../storage/bolt/page.ts";
import type { PinnedRows } from "../../storage/engine.ts";

/** Size of one message of the file, as in etcd. */
export const chunkBytes = 32_768;

export class DownloadFile {
  readonly #rows: PinnedRows;
  readonly #chunks: ChunkQueue;
  #file: DbFileWriter;
  #state: EtcdFile;
  #shape: FileShape | undefined;
  #isWritten = false;

  /** @param rows belong to the caller, who must not read them meanwhile. */
  constructor(rows: PinnedRows, chunkPages = chunkBytes / pageBytes) {
    this.#chunks = new ChunkQueue(chunkPages * pageBytes);
    this.#rows = rows;
    rows.rewind({ isMeasuring: true });
    this.#file = new DbFileWriter();
    this.#state = new EtcdFile(rows, this.#file);
  }

  /** The length of the file; undefined until it is measured. */
  get fileBytes(): number | undefined {
    return this.#shape && this.#shape.pageCount * pageBytes;
  }

  get isEnded(): boolean {
    return this.#isWritten && this.#chunks.isEmpty;
  }

  /**
   * Continues to measure the file until `hasTime`, which is called after each row, returns false.
   * @returns whether the length is known.
   */
  measure(hasTime: () => boolean): boolean {
    if (this.#state.step(hasTime)) return false;
    const shape = this.#file.finish();
    this.#shape = shape;

    this.#rows.rewind();
    this.#file = new DbFileWriter((bytes, fillBytes) => this.#chunks.add(bytes, fillBytes));
    this.#state = new EtcdFile(this.#rows, this.#file);
    for (const page of headPages(shape)) this.#chunks.add(page, 0);
    return true;
  }

  /**
   * @returns the next `chunkBytes` of the file, or its shorter end, valid until the next call;
   * undefined if there was not enough time to read them, or at the end.
   */
  next(hasTime: () => boolean): Uint8Array | undefined {
    assert(this.#shape !== undefined, "a file is measured before it is written");
    this.#chunks.recycle();
    if (!this.#isWritten && !this.#chunks.hasFullChunk) this.#write(this.#shape, hasTime);
    return this.#chunks.hasFullChunk || this.#isWritten ? this.#chunks.take() : undefined;
  }

  #write(shape: FileShape, hasTime: () => boolean): void {
    if (this.#state.step(() => hasTime() && !this.#chunks.hasFullChunk)) return;
    const { rootPage, pageCount } = this.#file.finish();
    const isAsMeasured = rootPage === shape.rootPage && pageCount === shape.pageCount;
    assert(isAsMeasured, "the same rows make the same file");
    this.#isWritten = true;
  }
}

/** Splits written pages into pieces. */
class ChunkQueue {
  readonly #fullChunks: Buffer[] = [];
  readonly #size: number;
  #open: Buffer;
  #length = 0;
  /** The full piece that was taken last, and one whose memory can be used again. */
  #taken: Buffer | undefined;
  #spare: Buffer | undefined;

  constructor(size: number) {
    this.#size = size;
    this.#open = Buffer.allocUnsafeSlow(size);
  }

  get hasFullChunk(): boolean {
    return this.#fullChunks.length > 0;
  }

  get isEmpty(): boolean {
    return this.#fullChunks.length === 0 && this.#length === 0;
  }

  /** @param fillBytes number of zeros to add after the bytes. */
  add(bytes: Buffer, fillBytes: number): void {
    for (let at = 0; at < bytes.length;) {
      const count = Math.min(bytes.length - at, this.#size - this.#length);
      this.#open.set(count === bytes.length ? bytes : bytes.subarray(at, at + count), this.#length);
      at += count;
      this.#advance(count);
    }

    // A piece consists of whole pages, so the rest of a page always fits into the piece.
    this.#open.fill(0, this.#length, this.#length + fillBytes);
    if (fillBytes > 0) this.#advance(fillBytes);
  }

  /** Removes the oldest full piece, or the last one, which may be shorter. */
  take(): Uint8Array | undefined {
    this.#taken = this.#fullChunks.shift();
    if (this.#taken !== undefined || this.#length === 0) return this.#taken;

    const rest = this.#open.subarray(0, this.#length);
    this.#open = Buffer.allocUnsafeSlow(this.#size);
    this.#length = 0;
    return rest;
  }

  /** Invalidates the piece that was taken last. */
  recycle(): void {
    this.#spare ??= this.#taken;
    this.#taken = undefined;
  }

  #advance(count: number): void {
    this.#length += count;
    if (this.#length < this.#size) return;

    this.#fullChunks.push(this.#open);
    this.#open = this.#spare ?? Buffer.allocUnsafeSlow(this.#size);
    this.#spare = undefined;
    this.#length = 0;
  }
}
