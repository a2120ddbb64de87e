// Reads the pages of a file through a small cache of blocks.
//
// A tree that was written in order is read in order, one block per system call. In a fragmented
// file, consecutive pages of a tree lie in different blocks. A block that has left the cache is
// therefore read again only for consecutive pages: otherwise each page would cost a whole block.
import fs from "node:fs";

const blockBytes = 64 * 1024;
const blocksMax = 4;

interface Block {
  number: number;
  /** The number of valid bytes, which is less than the buffer's size at the end of the file. */
  length: number;
  readonly memory: ArrayBuffer;
}

const newBlock = (): Block => ({ number: -1, length: 0, memory: new ArrayBuffer(blockBytes) });

export class PageReader {
  readonly fd: number;
  readonly #isScattered: boolean;
  /** The cached blocks, with the most recently used one first. */
  readonly #blocks: Block[] = [];
  /** A bit for each block that was read before, 32 to an entry. */
  readonly #seenBlocks = new Map<number, number>();
  /** The end of the last read that bypassed the cache. */
  #directEnd = -1;

  /** @param options.isScattered reads only the requested bytes, as others may be on disk. */
  constructor(fd: number, { isScattered } = { isScattered: false }) {
    this.fd = fd;
    this.#isScattered = isScattered;
  }

  /** A copy of the bytes at `offset`, fewer at the end of the file. */
  read(offset: number, count: number): Buffer {
    const bytes = Buffer.allocUnsafe(count);
    return bytes.subarray(0, this.readInto(bytes, offset, count));
  }

  /**
   * Fills the first `count` bytes of `target`.
   * @returns their number, less at the end of the file.
   */
  readInto(target: Buffer, offset: number, count: number): number {
    if (this.#isScattered || 2 * count > blockBytes) {
      return this.#readFile(target, 0, offset, count);
    }

    for (let done = 0; done < count;) {
      const at = offset + done;
      const from = at % blockBytes;
      const block = this.#blockAt(at);
      if (block === undefined) {
        this.#directEnd = offset + count;
        return done + this.#readFile(target, done, at, count - done);
      }
      if (from >= block.length) return done;

      const length = Math.min(count - done, block.length - from);
      // `set` costs less than Buffer's copy.
      target.set(new Uint8Array(block.memory, from, length), done);
      done += length;
    }
    return count;
  }

  /** Call it after the file has changed. */
  invalidate(): void {
    for (const block of this.#blocks) block.number = -1;
  }

  /** Like `invalidate`, but also forgets which blocks were read before. */
  reset(): void {
    this.invalidate();
    this.#seenBlocks.clear();
  }

  /** @returns undefined if the block is not worth reading. */
  #blockAt(offset: number): Block | undefined {
    const number = Math.floor(offset / blockBytes);
    const blocks = this.#blocks;
    if (blocks[0]?.number === number) return blocks[0];

    const cached = blocks.findIndex((each) => each.number === number);
    if (cached < 0) {
      const wasSeen = this.#markSeen(number);
      if (wasSeen && offset !== this.#directEnd) return undefined;
    }

    const isReused = cached >= 0 || blocks.length === blocksMax;
    // Without a cached block, position -1 selects the least recently used one.
    const [block = newBlock()] = isReused ? blocks.splice(cached, 1) : [];
    if (cached < 0) {
      block.length = this.#readFile(Buffer.from(block.memory), 0, number * blockBytes, blockBytes);
      block.number = number;
    }
    blocks.unshift(block);
    return block;
  }

  /** @returns whether the block was seen before. */
  #markSeen(number: number): boolean {
    const entry = Math.floor(number / 32);
    const bits = this.#seenBlocks.get(entry) ?? 0;
    const bit = 1 << (number % 32);
    this.#seenBlocks.set(entry, bits | bit);
    return (bits & bit) !== 0;
  }

  #readFile(target: Buffer, at: number, offset: number, count: number): number {
    let length = 0;
    while (length < count) {
      const got = fs.readSync(this.fd, target, at + length, count - length, offset + length);
      if (got === 0) break;
      length += got;
    }
    return length;
  }
}
