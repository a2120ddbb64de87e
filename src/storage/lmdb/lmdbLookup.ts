// Finds rows in the pages of an LMDB file, for reads of many rows. An addon's `get` allocates memory
// outside the heap for every row, which costs more. Its `peek` is faster for scattered rows, but
// would keep the pages of a whole list resident.
//
// A row is returned only if its key and checksum match. In every other case the caller asks LMDB.
import fs from "node:fs";
import { crc32cWithin } from "../../base/crc.ts";
import { uint32LeAt } from "../../base/integers.ts";
import type { Table } from "../engine.ts";
import { rowHeadBytes } from "../tables.ts";
import { depthMax, NodeFlag, nodeHeadBytes, readNumber } from "./lmdbPages.ts";
import { LmdbTrees, readU16, type TreeLayout } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

/** Cached pages on each level of the tree, in the slot that their number selects. */
const leafSlots = 16;
const branchSlots = 1_024;
/** A row earns one credit, and reading a page costs this many. */
const pageCost = 3;
const creditMax = 64;
/** Longer values are left to LMDB, because the caller caches them. */
export const longValueBytesMax = 65_536;
/** Lookups that are left to LMDB when the credit is spent, because rows are scattered or large. */
const skippedLookups = 2_048;

interface Page {
  number: number;
  readonly bytes: Buffer;
  /** The buffer behind `bytes`. It is kept, since asking a view for it calls the runtime. */
  readonly memory: ArrayBuffer;
}

export class LmdbLookup {
  readonly #fd: number;
  readonly #table: Table;
  readonly #cachesPages: boolean;
  #tree: TreeLayout;
  readonly #pages = new Map<number, Page>();

  /** The position after the last row that was found. */
  #leaf: Page | undefined;
  #next = 0;
  /** Receives a value that has pages of its own. */
  #longValue: Page | undefined;
  #credit = creditMax;
  #lookupsToSkip = 0;

  private constructor(fd: number, table: Table, cachesPages: boolean) {
    this.#fd = fd;
    this.#table = table;
    this.#cachesPages = cachesPages;
    this.#tree = this.#readLayout();
  }

  /**
   * @param options.cachesPages if false, it keeps only one page of each level.
   * @returns undefined if the file cannot be read, for example for lack of descriptors.
   */
  static open(
    file: string,
    table: Table,
    { cachesPages } = { cachesPages: true },
  ): LmdbLookup | undefined {
    let fd: number | undefined;
    try {
      fd = fs.openSync(file, "r");
      return new LmdbLookup(fd, table, cachesPages);
    } catch {
      if (fd !== undefined) fs.closeSync(fd);
      return undefined;
    }
  }

  /**
   * @param isScattered reads a page for each row if necessary, without using credit.
   * @returns the value, valid until the next call; undefined if LMDB must be asked.
   */
  find(key: Uint8Array, isScattered = false): Uint8Array | undefined {
    if (isScattered) {
      const credit = this.#credit;
      const found = this.#take(key) ?? this.#search(key);
      this.#credit = credit;
      return found;
    }

    const isSkipped = this.#lookupsToSkip > 0;
    this.#lookupsToSkip--;
    if (isSkipped) return undefined;

    const value = this.#take(key) ?? this.#search(key);
    this.#credit = Math.min(creditMax, this.#credit + (value === undefined ? -1 : 1));
    this.#lookupsToSkip = this.#credit < 0 ? skippedLookups : 0;
    if (this.#lookupsToSkip > 0) this.#credit = creditMax;
    return value;
  }

  /** Reads the pages of a row, including those of a long value, so that the system caches them. */
  load(key: Uint8Array, buffer: Buffer): void {
    if (this.#search(key) !== undefined || this.#leaf === undefined) return;

    const { bytes } = this.#leaf;
    const at = this.#nodeAt(bytes, this.#next);
    if (readU16(bytes, at + 4) !== NodeFlag.big || compareKey(bytes, at, key) !== 0) return;

    const from = this.#longValueOffset(bytes, at, key);
    const to = Math.min(this.#tree.fileBytes, from + uint32LeAt(bytes, at));
    for (let offset = from; offset < to; offset += buffer.length) {
      fs.readSync(this.#fd, buffer, 0, Math.min(buffer.length, to - offset), offset);
    }
  }

  /** Continues with the newest state of the file. @throws {EngineFault} damaged. */
  refresh(): void {
    for (const page of this.#pages.values()) page.number = Number.NaN;
    this.#leaf = undefined;
    this.#tree = this.#readLayout();
  }

  close(): void {
    fs.closeSync(this.#fd);
  }

  #readLayout(): TreeLayout {
    return new LmdbTrees(new PageReader(this.#fd, { isScattered: true })).layout(this.#table);
  }

  #search(key: Uint8Array): Uint8Array | undefined {
    let number = this.#tree.root;
    for (let level = Math.min(this.#tree.depth, depthMax); level > 0; level--) {
      const page = this.#read(level, number);
      if (page === undefined) return undefined;
      const { bytes } = page;

      // Find the last node at or below the key. The first node of a branch has no key.
      let low = 0;
      for (let high = this.#count(bytes); low + 1 < high;) {
        const middle = (low + high) >>> 1;
        if (compareKey(bytes, this.#nodeAt(bytes, middle), key) <= 0) low = middle;
        else high = middle;
      }

      const at = this.#nodeAt(bytes, low);
      number = uint32LeAt(bytes, at) + readU16(bytes, at + 4) * 2 ** 32;
      this.#leaf = level === 1 ? page : undefined;
      this.#next = low;
    }
    return this.#take(key);
  }

  /** The value at the current position, if it belongs to the key. */
  #take(key: Uint8Array): Uint8Array | undefined {
    const leaf = this.#leaf;
    if (leaf === undefined || this.#next >= this.#count(leaf.bytes)) return undefined;

    const at = this.#nodeAt(leaf.bytes, this.#next);
    const flags = readU16(leaf.bytes, at + 4);
    const length = uint32LeAt(leaf.bytes, at);
    let value: Uint8Array | undefined;
    if (flags === 0) value = unframe(leaf, at + nodeHeadBytes + key.length, length, key);
    else if (flags === NodeFlag.big) value = this.#readLongValue(leaf.bytes, at, key);

    if (value !== undefined) this.#next++;
    return value;
  }

  #readLongValue(leaf: Buffer, at: number, key: Uint8Array): Uint8Array | undefined {
    const length = uint32LeAt(leaf, at);
    if (length > longValueBytesMax || compareKey(leaf, at, key) !== 0) return undefined;
    const offset = this.#longValueOffset(leaf, at, key);
    if (!(offset + length <= this.#tree.fileBytes)) return undefined;

    this.#longValue ??= newPage(longValueBytesMax);
    if (fs.readSync(this.#fd, this.#longValue.bytes, 0, length, offset) < length) return undefined;
    // LMDB would allocate this much memory, which costs more than reading the leaf as well.
    this.#credit += pageCost;
    return unframe(this.#longValue, 0, length, key);
  }

  /** The position in the file of the value of the node at an offset. */
  #longValueOffset(leaf: Buffer, at: number, key: Uint8Array): number {
    const { pageBytes, layout } = this.#tree;
    return readNumber(leaf, at + nodeHeadBytes + key.length) * pageBytes + layout.headBytes;
  }

  #read(level: number, number: number): Page | undefined {
    const { pageBytes, fileBytes } = this.#tree;
    const slots = level === 1 ? leafSlots : branchSlots;
    const slot = level * branchSlots + (this.#cachesPages ? number % slots : 0);
    const page = this.#pages.get(slot) ?? newPage(pageBytes);
    if (page.number === number) return page;

    if (number < 0 || (number + 1) * pageBytes > fileBytes) return undefined;
    this.#credit -= pageCost;
    fs.readSync(this.#fd, page.bytes, 0, pageBytes, number * pageBytes);
    page.number = number;
    this.#pages.set(slot, page);
    return page;
  }

  #count(page: Buffer): number {
    const { flagsOffset, nodeOffsetBase, headBytes } = this.#tree.layout;
    return (readU16(page, flagsOffset + 2) + nodeOffsetBase - headBytes) >> 1;
  }

  #nodeAt(page: Buffer, position: number): number {
    const { headBytes, nodeOffsetBase } = this.#tree.layout;
    return readU16(page, headBytes + 2 * position) + nodeOffsetBase;
  }
}

function newPage(pageBytes: number): Page {
  const memory = new ArrayBuffer(pageBytes);
  return { number: Number.NaN, bytes: Buffer.from(memory), memory };
}

/** @returns the value of a framed row, if its key and checksum match. */
function unframe(
  { bytes, memory }: Page,
  from: number,
  length: number,
  key: Uint8Array,
): Uint8Array | undefined {
  const to = from + length;
  const valueFrom = from + rowHeadBytes + key.length;
  if (valueFrom > to || to > bytes.length) return undefined;

  // The frame repeats length and key under its checksum, two bytes earlier than a node has them.
  if (compareKey(bytes, from + rowHeadBytes - nodeHeadBytes, key) !== 0) return undefined;
  if (uint32LeAt(bytes, from) !== crc32cWithin(bytes, memory, from + 4, to)) return undefined;
  return new Uint8Array(memory, valueFrom, to - valueFrom);
}

/** Compares the key of the node at an offset with `key`. */
function compareKey(page: Buffer, at: number, key: Uint8Array): number {
  const length = readU16(page, at + 6);
  for (let i = 0; i < length && i < key.length; i++) {
    const difference = (page[at + nodeHeadBytes + i] ?? 0) - (key[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return length - key.length;
}
