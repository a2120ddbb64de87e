// Pages of a bbolt file, in which etcd keeps its state, as far as its readers look at them. All
// numbers are little-endian.
//
//   page      | id u64 | flags u16 | count u16 | overflow u32 | entries, then their bytes |
//   leaf      | flags u32 | from u32 | key length u32 | value length u32 |      key, then value
//   branch    | from u32 | key length u32 | page u64 |                          first key of that page
//   meta      | magic u32 | version u32 | page bytes u32 | flags u32 | root page u64 | sequence u64 |
//             | page of the freelist u64 | pages u64 | transaction u64 | FNV-1a of all before it u64 |
//
// `from` counts from the start of its own entry. `overflow` is the number of further pages that
// belong to this one.
import { assert } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import { setUint32Le, uint32LeAt } from "../../base/integers.ts";

export const pageBytes = 4096;
export const pageHeadBytes = 16;
const entryBytes = 16;
const two32 = 0x1_0000_0000;
/** Larger buffers are released after their page, so that one huge value does not keep memory. */
const keptBytesMax = 2 * 1_048_576;

export const BoltPageFlag = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
type BoltPageFlag = (typeof BoltPageFlag)[keyof typeof BoltPageFlag];

/** Flags of a leaf's entry. */
export const LeafFlag = { row: 0, bucket: 1 } as const;
export type LeafFlag = (typeof LeafFlag)[keyof typeof LeafFlag];

export const boltMetaMagic = 0xed0c_daed;
export const metaVersion = 2;

/** @param head the first bytes of a file. */
export const startsLikeBoltFile = (head: Uint8Array): boolean =>
  head.length >= pageHeadBytes + 4 &&
  new DataView(head.buffer, head.byteOffset).getUint32(pageHeadBytes, true) === boltMetaMagic;

interface Child {
  readonly key: Uint8Array;
  readonly page: number;
}

/** Collects the entries of one page, in the order of their keys. */
export class PageDraft {
  readonly #flag: BoltPageFlag;
  readonly #isMeasuring: boolean;
  #entries: Buffer = Buffer.allocUnsafeSlow(pageBytes);
  #count = 0;
  /** Keys and values; offsets in the entries count from its start until the page is built. */
  #data: Buffer = Buffer.allocUnsafeSlow(pageBytes);
  #dataBytes = 0;
  #pageBuffer: Buffer = Buffer.allocUnsafeSlow(pageBytes);

  /** @param isMeasuring makes a leaf build pages of the right length, but without content. */
  constructor(flag: BoltPageFlag, isMeasuring = false) {
    this.#flag = flag;
    this.#isMeasuring = isMeasuring;
  }

  get count(): number {
    return this.#count;
  }

  /** Size without the padding of the last page. */
  get bytes(): number {
    return pageHeadBytes + this.#count * entryBytes + this.#dataBytes;
  }

  /** Whether an entry with this many bytes of key and value still fits into one page. */
  fits(dataBytes: number): boolean {
    return this.bytes + entryBytes + dataBytes <= pageBytes;
  }

  /** Copies a row or a bucket into a leaf; a large one may exceed one page. */
  addRow(flag: LeafFlag, key: Uint8Array, value: Uint8Array): void {
    if (this.#isMeasuring) {
      this.countRow(key.length + value.length);
      return;
    }

    const at = this.#addEntry(key.length + value.length);
    const entries = this.#entries;
    setUint32Le(entries, at, flag);
    setUint32Le(entries, at + 4, this.#dataBytes);
    setUint32Le(entries, at + 8, key.length);
    setUint32Le(entries, at + 12, value.length);
    this.#append(key);
    this.#append(value);
  }

  /** Adds only the size of a row, to a leaf that is being measured. */
  countRow(dataBytes: number): void {
    this.#count++;
    this.#dataBytes += dataBytes;
  }

  /** Adds a child page and its first key to a branch. */
  addChild({ key, page }: Child): void {
    const at = this.#addEntry(key.length);
    setUint32Le(this.#entries, at, this.#dataBytes);
    setUint32Le(this.#entries, at + 4, key.length);
    writeU64(this.#entries, at + 8, page);
    this.#append(key);
  }

  /** Removes the last child of a branch. */
  takeLastChild(): Child {
    assert(this.#count > 0 && this.#flag === BoltPageFlag.branch, "a branch with a child");
    this.#count--;
    const at = this.#count * entryBytes;
    this.#dataBytes = this.#entries.readUInt32LE(at);
    const to = this.#dataBytes + this.#entries.readUInt32LE(at + 4);
    const key = copyBytes(this.#data.subarray(this.#dataBytes, to));
    return { key, page: readU64(this.#entries, at + 8) };
  }

  /**
   * Builds the page from the entries, without padding; the draft is empty afterwards.
   *
   * @returns a view that the next call overwrites.
   */
  take(id: number): Buffer {
    const length = this.bytes;
    if (length > this.#pageBuffer.length) this.#pageBuffer = Buffer.allocUnsafeSlow(length);
    const page = this.#pageBuffer.subarray(0, length);
    if (!this.#isMeasuring) this.#build(page, id);

    this.#count = 0;
    this.#dataBytes = 0;
    if (Math.max(this.#data.length, length) > keptBytesMax) {
      this.#data = Buffer.allocUnsafeSlow(pageBytes);
      this.#pageBuffer = Buffer.allocUnsafeSlow(pageBytes);
    }
    return page;
  }

  #build(page: Buffer, id: number): void {
    const overflow = Math.ceil(page.length / pageBytes) - 1;
    writePageHead(page, { id, flag: this.#flag, count: this.#count, overflow });

    const dataAt = pageHeadBytes + this.#count * entryBytes;
    const entries = this.#entries;
    for (let at = pageHeadBytes; at < dataAt; at++) page[at] = entries[at - pageHeadBytes] ?? 0;
    this.#data.copy(page, dataAt, 0, this.#dataBytes);

    // The entry of a leaf begins with its flags.
    const fromAt = this.#flag === BoltPageFlag.leaf ? 4 : 0;
    for (let at = pageHeadBytes; at < dataAt; at += entryBytes) {
      setUint32Le(page, at + fromAt, uint32LeAt(page, at + fromAt) + dataAt - at);
    }
  }

  /**
   * Makes space for an entry and its data.
   * @returns the position of the entry.
   */
  #addEntry(dataBytes: number): number {
    const at = this.#count * entryBytes;
    this.#count++;

    if (at + entryBytes > this.#entries.length) this.#entries = growBuffer(this.#entries, 0);
    if (this.#dataBytes + dataBytes > this.#data.length) {
      this.#data = growBuffer(this.#data, this.#dataBytes + dataBytes);
    }
    return at;
  }

  #append(bytes: Uint8Array): void {
    this.#data.set(bytes, this.#dataBytes);
    this.#dataBytes += bytes.length;
  }
}

function growBuffer(bytes: Buffer, lengthMin: number): Buffer {
  const larger = Buffer.allocUnsafeSlow(Math.max(2 * bytes.length, lengthMin));
  bytes.copy(larger);
  return larger;
}

interface PageHead {
  readonly id: number;
  readonly flag: BoltPageFlag;
  readonly count: number;
  /** Number of further pages that belong to this one. */
  readonly overflow: number;
}

function writePageHead(page: Buffer, { id, flag, count, overflow }: PageHead): void {
  writeU64(page, 0, id);
  page.writeUInt16LE(flag, 8);
  page.writeUInt16LE(count, 10);
  setUint32Le(page, 12, overflow);
}

/** Content of a meta page. Its transaction equals the page's number, so page 1 is the newer one. */
export interface FileMeta {
  readonly rootPage: number;
  readonly freelistPage: number;
  readonly pageCount: number;
}

/**
 * @param id 0 or 1.
 * @returns one page.
 */
export function metaPage(id: number, { rootPage, freelistPage, pageCount }: FileMeta): Buffer {
  const page = Buffer.alloc(pageBytes);
  writePageHead(page, { id, flag: BoltPageFlag.meta, count: 0, overflow: 0 });

  const meta = page.subarray(pageHeadBytes);
  meta.writeUInt32LE(boltMetaMagic, 0);
  meta.writeUInt32LE(metaVersion, 4);
  meta.writeUInt32LE(pageBytes, 8);
  writeU64(meta, 16, rootPage);
  writeU64(meta, 32, freelistPage);
  writeU64(meta, 40, pageCount);
  writeU64(meta, 48, id);
  meta.writeBigUInt64LE(fnv1a(meta.subarray(0, 56)), 56);
  return page;
}

/**
 * An empty list of free pages.
 * @returns one page.
 */
export function emptyFreelistPage(id: number): Buffer {
  const page = Buffer.alloc(pageBytes);
  writePageHead(page, { id, flag: BoltPageFlag.freelist, count: 0, overflow: 0 });
  return page;
}

/** 64-bit hash FNV-1a by Fowler, Noll and Vo. */
export function fnv1a(bytes: Uint8Array): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n);
  return hash;
}

export function writeU64(target: Buffer, at: number, value: number): void {
  setUint32Le(target, at, value >>> 0);
  setUint32Le(target, at + 4, Math.floor(value / two32));
}

function readU64(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * two32;
}
