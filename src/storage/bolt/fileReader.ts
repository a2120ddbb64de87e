// Reads files as described in page.ts and written by bbolt: with any page size, and with small
// buckets stored in their entries.
import { emptyBytes } from "../../base/bytes.ts";
import {
  BoltPageFlag,
  boltMetaMagic,
  fnv1a,
  LeafFlag,
  metaVersion,
  pageHeadBytes,
} from "./page.ts";

const entryBytes = 16;
const metaBytes = 64;
/** Smallest and largest page size of all systems. */
const pageBytesMin = 1_024;
const pageBytesMax = 65_536;
/** The limit on the levels of a tree. No valid file comes close to it. */
const depthMax = 64;
/**
 * The limit on a page with its overflow pages. It is far more than two of the largest rows that
 * clients can write.
 */
const runBytesMax = 1 << 30;
/** An entry with a bucket has the root page and the sequence number before the page. */
const bucketHeadBytes = 16;

/** The file is damaged or not from bbolt. */
export class BoltFileError extends Error {
  override readonly name = "BoltFileError";
}

export interface ByteSource {
  readonly length: number;
  /** Returns fewer bytes at the end of the file. */
  read(at: number, length: number): Buffer;
}

export interface BoltEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}

export class BoltFile {
  /** Whether bbolt has committed a transaction. A new file, like ours, has the numbers 0 and 1. */
  readonly isModified: boolean;

  readonly #source: ByteSource;
  readonly #pageBytes: number;
  readonly #root: number;
  /** Number of pages that belong to the state. */
  readonly #pages: number;
  /** One bit per page: whether the present iteration has reached it. */
  #visitedPages = emptyBytes;

  /** @throws {BoltFileError} */
  constructor(source: ByteSource) {
    this.#source = source;
    const metas = [0, ...pageSizes()]
      .map((at) => readMeta(source.read(at + pageHeadBytes, metaBytes), at))
      .filter((meta) => meta !== undefined);
    const [first, second] = metas;
    if (first === undefined) throw new BoltFileError("invalid database");

    const meta = second !== undefined && second.transaction > first.transaction ? second : first;
    this.isModified = meta.transaction > 1n;
    this.#pageBytes = meta.pageBytes;
    this.#root = meta.root;
    this.#pages = meta.pages;
    if (this.bytes > source.length) {
      throw new BoltFileError(`the file is truncated: ${source.length} of ${this.bytes} bytes`);
    }
  }

  /** Size of the state. Bytes after it do not belong to the database. */
  get bytes(): number {
    return this.#pages * this.#pageBytes;
  }

  /**
   * Yields the names of the buckets in order, with their rows. Only one iteration may run at a
   * time.
   * @param options.descending reverses the order of each bucket's rows.
   * @throws {BoltFileError} also during the iteration.
   */
  *buckets({
    descending = false,
  } = {}): Generator<{ readonly name: Buffer; readonly rows: Iterable<BoltEntry> }, void> {
    this.#visitedPages = new Uint8Array(Math.ceil(this.#pages / 8));
    for (const { key, value, flag } of this.#entries(this.#readPage(this.#root), 0)) {
      if (flag !== LeafFlag.bucket) throw new BoltFileError("a row outside of all buckets");
      if (value.length < bucketHeadBytes) throw new BoltFileError("a bucket without a root");
      const root = Number(value.readBigUInt64LE(0));
      const page = root === 0 ? value.subarray(bucketHeadBytes) : this.#readPage(root);
      yield { name: key, rows: this.#entries(page, 0, descending) };
    }
  }

  *#entries(
    page: Buffer,
    depth: number,
    descending = false,
  ): Generator<BoltEntry & { readonly flag: number }, void> {
    if (depth > depthMax) throw new BoltFileError("a tree exceeds the maximum depth");
    if (page.length < pageHeadBytes) throw new BoltFileError("a bucket without its page");
    const kind = page.readUInt16LE(8);
    const end = pageHeadBytes + page.readUInt16LE(10) * entryBytes;
    if (end > page.length) throw new BoltFileError("the entry count exceeds the page size");

    for (let offset = 0; offset < end - pageHeadBytes; offset += entryBytes) {
      const at = descending ? end - entryBytes - offset : pageHeadBytes + offset;
      if (kind === BoltPageFlag.branch) {
        const child = Number(page.readBigUInt64LE(at + 8));
        yield* this.#entries(this.#readPage(child), depth + 1, descending);
      } else if (kind === BoltPageFlag.leaf) {
        const keyAt = at + page.readUInt32LE(at + 4);
        const valueAt = keyAt + page.readUInt32LE(at + 8);
        const valueEnd = valueAt + page.readUInt32LE(at + 12);
        if (valueEnd > page.length) throw new BoltFileError("a row extends beyond its page");
        yield {
          flag: page.readUInt32LE(at),
          key: page.subarray(keyAt, valueAt),
          value: page.subarray(valueAt, valueEnd),
        };
      } else {
        throw new BoltFileError(`expected a branch or leaf page, found type ${kind}`);
      }
    }
  }

  #readPage(id: number): Buffer {
    if (id < 2 || id >= this.#pages) throw new BoltFileError(`page ${id} is outside of the file`);
    this.#markVisited(id);

    const at = id * this.#pageBytes;
    const page = this.#source.read(at, this.#pageBytes);
    if (page.length < this.#pageBytes) throw new BoltFileError(`page ${id} is truncated`);
    if (Number(page.readBigUInt64LE(0)) !== id) {
      throw new BoltFileError(`page ${id} has a different page number in its header`);
    }

    const overflowPages = page.readUInt32LE(12);
    if (overflowPages === 0) return page;

    const length = (1 + overflowPages) * this.#pageBytes;
    if (at + length > this.bytes || length > runBytesMax) {
      throw new BoltFileError(`page ${id} has an invalid size of ${length} bytes`);
    }

    const run = this.#source.read(at, length);
    if (run.length < length) throw new BoltFileError(`page ${id} is truncated`);
    return run;
  }

  #markVisited(id: number): void {
    const at = Math.floor(id / 8);
    const bit = 1 << (id % 8);
    const before = this.#visitedPages[at] ?? 0;
    if ((before & bit) !== 0) throw new BoltFileError(`page ${id} is referenced twice`);
    this.#visitedPages[at] = before | bit;
  }
}

interface Meta {
  readonly pageBytes: number;
  readonly root: number;
  readonly pages: number;
  readonly transaction: bigint;
}

/**
 * Lists the possible offsets of the second meta page, as the first one's page size may be damaged.
 */
function pageSizes(): readonly number[] {
  const sizes: number[] = [];
  for (let size = pageBytesMin; size <= pageBytesMax; size *= 2) sizes.push(size);
  return sizes;
}

/** @returns undefined if the meta page is invalid. */
function readMeta(meta: Buffer, at: number): Meta | undefined {
  if (meta.length < metaBytes || meta.readUInt32LE(0) !== boltMetaMagic) return undefined;
  const pageBytes = meta.readUInt32LE(8);
  const isIntact = fnv1a(meta.subarray(0, 56)) === meta.readBigUInt64LE(56);
  if (meta.readUInt32LE(4) !== metaVersion || !isIntact) return undefined;
  if (at !== 0 && at !== pageBytes) return undefined;

  return {
    pageBytes,
    root: Number(meta.readBigUInt64LE(16)),
    pages: Number(meta.readBigUInt64LE(40)),
    transaction: meta.readBigUInt64LE(48),
  };
}
