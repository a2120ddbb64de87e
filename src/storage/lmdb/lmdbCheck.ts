// Checks an LMDB file before LMDB maps it: LMDB trusts every page, and a damaged one can lead it
// out of its map, which ends the process with all its members. The check reads each reachable page
// once: tree, order of keys, page counts, and the frame of each row (tables.ts).
// It also checks the meta pages, the free list and the set of tables, since LMDB would silently
// recreate a missing table.
import fs from "node:fs";
import type { OnProgress } from "../../base/ports.ts";
import { Table } from "../engine.ts";
import { ownerTableName, rowHeadBytes, tableNames } from "../tables.ts";
import { useNativeCrc } from "../wal/nativeCrc.ts";
import { PageChecksums } from "./lmdbChecksums.ts";
import { compareKeys, type Node, type NodeKey, NodePage } from "./lmdbNodes.ts";
import {
  type Database,
  dataBytesMax,
  databaseBytes,
  decodeTableName,
  depthMax,
  integerKeys,
  type Meta,
  NodeFlag,
  noRoot,
  PageFlag,
  type PageLayout,
  readDatabase,
  readMeta,
  readNumber,
} from "./lmdbPages.ts";
import { isIntactRow } from "./lmdbRows.ts";
import { PageReader } from "./pageReader.ts";

const metaPages = 2;
/** Pages between two reports of progress; even a very slow disk reads them within seconds. */
const reportedPages = 256;
const freePages = "free pages";

export interface StoreDamage {
  readonly page: number;
  readonly offset: number;
  readonly reason: string;
}

export interface RowSink {
  /** The row's key is bytes [at, from), and its value [from, to); valid only during the call. */
  addWithin(bytes: Uint8Array, at: number, from: number, to: number): void;
}

/**
 * @param onProgress called with the number of pages read; free pages are not read.
 * @param keyRows receives the rows of Table.key in order, each after it has passed.
 * @returns the first damage; undefined for an intact file.
 */
export function checkLmdbFile(
  file: string,
  onProgress?: OnProgress,
  keyRows?: RowSink,
): StoreDamage | undefined {
  useNativeCrc();
  const fd = fs.openSync(file, "r");
  try {
    new Check(fd, onProgress).run(keyRows);
    return undefined;
  } catch (error) {
    if (error instanceof Damage) return error.found;
    throw error;
  } finally {
    fs.closeSync(fd);
  }
}

class Damage extends Error {
  readonly found: StoreDamage;

  constructor(found: StoreDamage) {
    super(found.reason);
    this.found = found;
  }
}

/** The keys of a page are in [from, to); undefined means no limit. */
interface Bounds {
  readonly from: NodeKey | undefined;
  readonly to: NodeKey | undefined;
}

interface NamedTable {
  readonly name: string;
  readonly record: Database;
}

interface Counts {
  branchPages: number;
  leafPages: number;
  overflowPages: number;
  rows: number;
}

type OnLeaf = (page: NodePage) => void;

class Check {
  readonly #reader: PageReader;
  readonly #meta: Meta;
  readonly #layout: PageLayout;
  readonly #pageBytes: number;
  readonly #filePages: number;

  /** One bit for each page that is referenced, by a tree or by the list of free pages. */
  readonly #referencedPages: Uint8Array;
  #freePagesPastEnd = 0;

  readonly #onProgress: OnProgress | undefined;
  #pagesRead = 0;
  #nextReport = 0;
  /** Pages of the file, less the free ones that were found so far. */
  #usedPages: number;

  /** A reused buffer for the overflow pages of a row. */
  #overflow = Buffer.alloc(0);
  /** Page buffers by level of the tree, leaves first. */
  readonly #levels: NodePage[] = [];
  readonly #checksums: PageChecksums;
  #counts: Counts = { branchPages: 0, leafPages: 0, overflowPages: 0, rows: 0 };

  constructor(fd: number, onProgress: OnProgress | undefined) {
    this.#onProgress = onProgress;
    this.#reader = new PageReader(fd);
    this.#pageBytes = 4096;

    this.#meta = this.#readNewestMeta();
    this.#layout = this.#meta.layout;
    this.#pageBytes = this.#meta.pageBytes;
    this.#checksums = new PageChecksums(this.#pageBytes);

    this.#filePages = Math.floor(fs.fstatSync(fd).size / this.#pageBytes);
    this.#usedPages = this.#filePages;
    this.#referencedPages = new Uint8Array((this.#filePages >>> 3) + 1);
  }

  run(keyRows: RowSink | undefined): void {
    const { free, names } = this.#meta;
    this.#walk(free, freePages, (page) => {
      for (const node of page.nodes()) this.#checkFreeList(node, page);
    });
    // The file may be shorter than its meta page says if only free pages are missing at the end.
    if (this.#meta.lastPage + 1 > this.#filePages + this.#freePagesPastEnd) {
      this.#fail(this.#filePages, "the file ends before its last page");
    }

    const tables: NamedTable[] = [];
    this.#walk(names, "names", (page) => {
      for (const node of page.nodes()) {
        const isRecord = node.flags === NodeFlag.database && node.dataBytes === databaseBytes;
        if (!isRecord) this.#fail(page.number, "invalid record of a table");
        tables.push({
          name: decodeTableName(node.key, this.#layout),
          record: readDatabase(page.bytes, node.dataOffset),
        });
      }
    });
    this.#checkNames(tables);

    for (const { name, record } of tables) {
      const sink = name === tableNames[Table.key] ? keyRows : undefined;
      this.#walk(record, `table ${name}`, (page) => this.#checkRows(page, sink));
    }
  }

  // LMDB would create a missing table, empty. A store without rows may lack tables: a crash
  // interrupted its creation.
  #checkNames(tables: readonly NamedTable[]): void {
    const page = this.#meta.names.root;
    const known = Object.values(tableNames);
    const unknownTable = tables.find(
      ({ name }) => name !== ownerTableName && !known.includes(name),
    );
    if (unknownTable !== undefined) {
      this.#fail(page, `unknown table ${JSON.stringify(unknownTable.name)}`);
    }

    const missing = known.find((name) => tables.every((table) => table.name !== name));
    const isInitialized = tables.some(
      ({ name, record }) => name === ownerTableName || record.rows > 0,
    );
    if (missing !== undefined && isInitialized) this.#fail(page, `table ${missing} is missing`);
  }

  #readNewestMeta(): Meta {
    const first = readMeta(this.#reader.read(0, this.#pageBytes));
    if (first === undefined) return this.#fail(0, "invalid meta page");

    const { layout, pageBytes } = first;
    const second = readMeta(this.#reader.read(pageBytes, pageBytes));
    if (second?.pageBytes !== pageBytes || second.layout !== layout) {
      return this.#fail(1, "invalid meta page");
    }

    // The two meta pages alternate; in a new file both have transaction 0.
    for (const [page, { transaction }] of [first, second].entries()) {
      const isOnExpectedPage = transaction === 0 || transaction % 2 === page;
      if (!isOnExpectedPage || !Number.isSafeInteger(transaction)) {
        this.#fail(page, "invalid transaction number");
      }
    }

    return second.transaction > first.transaction ? second : first;
  }

  #walk(database: Database, name: string, onLeaf: OnLeaf): void {
    this.#counts = { branchPages: 0, leafPages: 0, overflowPages: 0, rows: 0 };
    const { root, depth, flags } = database;
    const isIndexed = name === freePages;
    if (flags !== (isIndexed ? integerKeys : 0)) this.#fail(0, `${name}: invalid flags`);
    const isDepthValid = root === noRoot ? depth === 0 : depth > 0 && depth <= depthMax;
    if (!isDepthValid) this.#fail(0, `${name}: invalid depth`);

    if (root !== noRoot) {
      this.#checkSubtree(
        root,
        { level: depth, isIndexed, bounds: { from: undefined, to: undefined } },
        onLeaf,
      );
    }

    const { branchPages, leafPages, overflowPages, rows } = this.#counts;
    const countsMatch =
      branchPages === database.branchPages &&
      leafPages === database.leafPages &&
      overflowPages === database.overflowPages &&
      rows === database.rows;
    if (!countsMatch) {
      this.#fail(root === noRoot ? 0 : root, `${name}: the number of pages or rows is wrong`);
    }
  }

  #checkSubtree(
    number: number,
    at: { level: number; isIndexed: boolean; bounds: Bounds },
    onLeaf: OnLeaf,
  ): void {
    const { level, isIndexed } = at;
    this.#levels[level] ??= new NodePage(this.#layout, this.#pageBytes);
    const page = this.#levels[level];
    const isLeaf = level === 1;

    this.#readPages(number, 1, page.bytes);
    const damage = page.load(number, isLeaf);
    if (damage !== undefined) this.#fail(number, damage);
    // The first key of a branch is ignored: that child holds everything below the second key.
    this.#checkOrder(page, isLeaf ? 0 : 1, at);

    if (isLeaf) {
      this.#counts.leafPages++;
      this.#counts.rows += page.count;
      onLeaf(page);
      return;
    }

    this.#counts.branchPages++;
    let { from } = at.bounds;
    for (let i = 0; i < page.count; i++) {
      const to = i + 1 < page.count ? page.key(i + 1) : at.bounds.to;
      this.#checkSubtree(
        page.child(i),
        { level: level - 1, isIndexed, bounds: { from, to } },
        onLeaf,
      );
      from = to;
    }
  }

  #checkOrder(page: NodePage, first: number, at: { isIndexed: boolean; bounds: Bounds }): void {
    const { from, to } = at.bounds;
    const compare = at.isIndexed ? compareIndexes : compareKeys;
    // If the keys ascend, only the first and the last one can be out of bounds.
    const isAscending = !at.isIndexed && page.ascendsFrom(first);
    const step = isAscending ? Math.max(1, page.count - 1 - first) : 1;

    let previous = from;
    for (let i = first; i < page.count; i += step) {
      const key = page.key(i);
      if (at.isIndexed && key.to - key.from !== 8) this.#fail(page.number, "invalid key");
      const order = previous === undefined ? 1 : compare(key, previous);
      if (order < 0 || (order === 0 && i > 0)) this.#fail(page.number, "keys out of order");
      previous = key;
    }

    if (to !== undefined && previous !== undefined && previous !== from) {
      if (compare(previous, to) >= 0) this.#fail(page.number, "keys out of order");
    }
  }

  /**
   * A list of page numbers: the count, then each number. In version 2, a negative number -n means
   * that n pages follow each other, starting at the next number; zeros are unused slots.
   */
  #checkFreeList(node: Node, page: NodePage): void {
    // The keys are the transactions that freed the pages.
    if (readNumber(node.key, 0) > this.#meta.transaction) this.#fail(page.number, "invalid key");

    const list = this.#readData(node, page);
    const count = list.length >= 8 ? readNumber(list, 0) : -1;
    if (count < 0 || 8 * (count + 1) > list.length) {
      this.#fail(page.number, "invalid list of free pages");
    }

    const hasBlocks = this.#layout.version === 2;
    for (let i = 1; i <= count; i++) {
      let pages = 1;
      if (hasBlocks) {
        const entry = list.readBigInt64LE(8 * i);
        if (entry === 0n) continue;
        if (entry < 0n) {
          pages = -Number(entry);
          i++;
        }
      }

      const first = i <= count ? readNumber(list, 8 * i) : 0;
      if (first < metaPages || first + pages - 1 > this.#meta.lastPage) {
        this.#fail(page.number, "invalid free page");
      }
      for (let free = first; free < first + pages; free++) this.#markFree(free, page.number);
    }
  }

  #checkRows(page: NodePage, sink: RowSink | undefined): void {
    if (!this.#passesFastCheck(page)) {
      for (const node of page.nodes()) {
        const data = this.#checkedRow(node, page);
        sink?.addWithin(data, rowHeadBytes, rowHeadBytes + node.key.length, data.length);
      }
      return;
    }

    for (let i = 0; sink !== undefined && i < page.count; i++) {
      const dataOffset = page.dataOffset(i);
      const keyAt = dataOffset + rowHeadBytes;
      sink.addWithin(page.bytes, keyAt, keyAt + page.keyBytes(i), dataOffset + page.dataBytes(i));
    }
  }

  /** @returns false if a row is damaged, or has pages of its own. */
  #passesFastCheck(page: NodePage): boolean {
    this.#checksums.begin(page.bytes);
    for (let i = 0; i < page.count; i++) {
      if (!page.isPlainRow(i)) return false;
      const from = page.dataOffset(i);
      this.#checksums.add(page.nodeAt(i), from, from + page.dataBytes(i));
    }
    return this.#checksums.passes(page.nodesOffset);
  }

  #checkedRow(node: Node, page: NodePage): Buffer {
    const data = this.#readData(node, page);
    if (isIntactRow(data, node.key)) return data;
    const key = node.key.subarray(0, 32).toString("hex");
    this.#fail(page.number, `row ${key} fails its checksum`);
  }

  /** Any other flag would make LMDB read the row's bytes as pages. */
  #isInline({ flags }: Node, page: number): boolean {
    if (flags !== 0 && flags !== NodeFlag.big) this.#fail(page, "invalid type of row");
    return flags === 0;
  }

  #readData(node: Node, page: NodePage): Buffer {
    const { dataBytes: length, dataOffset } = node;
    if (this.#isInline(node, page.number)) {
      return page.bytes.subarray(dataOffset, dataOffset + length);
    }

    if (length > dataBytesMax) this.#fail(page.number, "invalid length of a row");
    const first = readNumber(page.bytes, dataOffset);
    const { headBytes, flagsOffset } = this.#layout;
    const count = Math.floor((headBytes - 1 + length) / this.#pageBytes) + 1;
    const head = this.#readPages(first, count);

    const isOverflow = head.readUInt16LE(flagsOffset) === PageFlag.overflow;
    const hasExpectedLength = head.readUInt32LE(flagsOffset + 2) === count;
    if (!isOverflow || !hasExpectedLength) this.#fail(first, "invalid overflow page");
    if (this.#layout.version === 2) {
      // LMDB uses these numbers to free or rewrite the pages when the row changes.
      const hasSameCount = readNumber(page.bytes, dataOffset + 16) === count;
      const hasSameTransaction = readNumber(page.bytes, dataOffset + 8) === readNumber(head, 8);
      if (!hasSameCount || !hasSameTransaction) {
        this.#fail(page.number, "wrong reference to an overflow page");
      }
    }

    this.#counts.overflowPages += count;
    return head.subarray(headBytes, headBytes + length);
  }

  /**
   * Reads `count` pages, and marks them as used.
   * @returns `target`, or else a buffer that is valid until the next call.
   */
  #readPages(first: number, count: number, target?: Buffer): Buffer {
    if (first < metaPages || first + count - 1 > this.#meta.lastPage) {
      this.#fail(0, `no page ${first}`);
    }
    if (first + count > this.#filePages) {
      this.#fail(first, "the page lies beyond the end of the file");
    }
    for (let i = 0; i < count; i++) this.#markSeen(first + i, first);

    if (this.#pagesRead >= this.#nextReport) {
      this.#onProgress?.(this.#pagesRead, this.#usedPages);
      this.#nextReport = this.#pagesRead + reportedPages;
    }
    this.#pagesRead += count;

    const length = count * this.#pageBytes;
    if (target === undefined && this.#overflow.length < length) {
      this.#overflow = Buffer.allocUnsafeSlow(length);
    }
    const bytes = target ?? this.#overflow;
    if (this.#reader.readInto(bytes, first * this.#pageBytes, length) < length) {
      this.#fail(first, "the page lies beyond the end of the file");
    }

    if (readNumber(bytes, 0) !== first) this.#fail(first, "page number mismatch");
    // LMDB would take the page for a new one of its next transaction, and overwrite it in place.
    const isLater = this.#layout.version === 2 && readNumber(bytes, 8) > this.#meta.transaction;
    if (isLater) this.#fail(first, "the page is newer than the file's state");
    return bytes;
  }

  #markSeen(page: number, from: number): void {
    const bit = 1 << (page & 7);
    const at = page >>> 3;
    const seen = this.#referencedPages[at] ?? 0;
    if ((seen & bit) !== 0) this.#fail(from, `page ${page} is used twice`);
    this.#referencedPages[at] = seen | bit;
  }

  #markFree(page: number, from: number): void {
    if (page >= this.#filePages) {
      this.#freePagesPastEnd++;
      return;
    }

    this.#markSeen(page, from);
    this.#usedPages--;
  }

  #fail(page: number, reason: string): never {
    throw new Damage({ page, offset: page * this.#pageBytes, reason });
  }
}

function compareIndexes(a: NodeKey, b: NodeKey): number {
  return Number(a.view.getBigUint64(a.from, true) - b.view.getBigUint64(b.from, true));
}
