// Reads a table's rows from the pages of an LMDB file, without LMDB. That costs a fraction of the
// two calls and the copy that LMDB needs for each row, and maps nothing into memory.
//
// The table's pages must stay unchanged, so use it without writers or under a read transaction.
import fs from "node:fs";
import { compareBytes, copyBytes, emptyBytes } from "../../base/bytes.ts";
import { crc32cWithin } from "../../base/crc.ts";
import { uint32LeAt } from "../../base/integers.ts";
import { Table } from "../engine.ts";
import { EngineFault } from "../engineFault.ts";
import { ownerTableName, rowHeadBytes, tableNames } from "../tables.ts";
import {
  type Database,
  dataBytesMax,
  databaseBytes,
  decodeTableName,
  depthMax,
  type Meta,
  NodeFlag,
  nodeHeadBytes,
  noRoot,
  PageFlag,
  type PageLayout,
  readDatabase,
  readMeta,
  readNumber,
} from "./lmdbPages.ts";
import type { PageReader } from "./pageReader.ts";

/** @returns false to stop; the bytes are valid only during the call. */
export type VisitRow = (key: Uint8Array, value: Uint8Array) => boolean;

/** The last page of a table, to which appended rows are added. */
export interface LastLeaf extends Pick<PageLayout, "overflowReferenceBytes"> {
  readonly lastKey: Uint8Array;
  readonly freeBytes: number;
  /** Free bytes of an empty page. */
  readonly capacityBytes: number;
}

export type TreeLayout = Pick<TreeParts, "layout" | "pageBytes" | "fileBytes"> &
  Pick<Database, "root" | "depth">;

/** The newest state of an open file. */
export class LmdbTrees {
  readonly #reader: PageReader;
  readonly #fileBytes: number;
  readonly #meta: Meta | undefined;

  constructor(reader: PageReader) {
    this.#reader = reader;
    this.#fileBytes = fs.fstatSync(reader.fd).size;
    const first = readMeta(this.#reader.read(0, 4096));
    const second = first && readMeta(this.#reader.read(first.pageBytes, first.pageBytes));
    this.#meta = first && second && second.transaction > first.transaction ? second : first;
  }

  /**
   * The rows of a table from the first one; their checksums are verified unless `isChecked`.
   *
   * @throws {EngineFault} damaged; reading the rows may throw it, too.
   */
  rows(table: Table, { isChecked } = { isChecked: false }): TreeRows {
    return new TreeRows({ ...this.#findTree(table), isChecked });
  }

  /** The rows of a table at or above a key. @throws as `rows`. */
  rowsFrom(table: Table, from: Uint8Array, options?: RowOptions): TreeRows {
    return new TreeRows({ ...this.#findTree(table), ...options }, from);
  }

  /** @returns undefined for an empty table. @throws {EngineFault} damaged. */
  lastLeaf(table: Table): LastLeaf | undefined {
    return new TreeNodes(this.#findTree(table)).lastLeaf();
  }

  /** Where a table's tree starts. @throws {EngineFault} damaged. */
  layout(table: Table): TreeLayout {
    const { layout, pageBytes, fileBytes, record } = this.#findTree(table);
    return { layout, pageBytes, fileBytes, root: record.root, depth: record.depth };
  }

  /** Rows of the owner's table (lmdbOwner.ts). */
  ownerRows(): TreeRows {
    return new TreeRows(this.#findTree(Table.meta, ownerTableName));
  }

  /**
   * Bytes of all pages that tables use.
   * @throws {EngineFault} damaged.
   */
  usedBytes(): number {
    const { pageBytes } = this.#meta ?? fail(Table.meta);
    let pages = 0;
    this.#eachTable(Table.meta, (_, record) => {
      pages += record.branchPages + record.leafPages + record.overflowPages;
      return true;
    });
    return pages * pageBytes;
  }

  /** @param table the table that a fault names. */
  #findTree(table: Table, name: string = tableNames[table]): TreeParts {
    let record: Database | undefined;
    this.#eachTable(table, (found, itsRecord) => {
      if (found === name) record = itsRecord;
      return record === undefined;
    });
    return this.#parts(table, record ?? emptyTree);
  }

  /** Visits the tables' records until `visit` returns false. */
  #eachTable(table: Table, visit: (name: string, record: Database) => boolean): void {
    const { layout, names, pageBytes } = this.#meta ?? fail(table);
    const nodes = new TreeNodes(this.#parts(table, names));
    nodes.next((page, at) => {
      const dataOffset = at + nodeHeadBytes + readU16(page, at + 6);
      const isRecord = readU16(page, at + 4) === NodeFlag.database;
      if (!isRecord || dataOffset + databaseBytes > pageBytes) nodes.fail();
      const name = decodeTableName(page.subarray(at + nodeHeadBytes, dataOffset), layout);
      return visit(name, readDatabase(page, dataOffset));
    });
  }

  #parts(table: Table, record: Database): TreeParts {
    const { layout, pageBytes } = this.#meta ?? fail(table);
    return {
      reader: this.#reader,
      fileBytes: this.#fileBytes,
      layout,
      pageBytes,
      table,
      isChecked: false,
      record,
    };
  }
}

const emptyTree = {
  flags: 0,
  depth: 0,
  branchPages: 0,
  leafPages: 0,
  overflowPages: 0,
  rows: 0,
  root: noRoot,
};

interface RowOptions {
  readonly isChecked: boolean;
  /** A buffer for the long values that fit. Its `byteOffset` must be 0. */
  readonly valueBuffer?: Buffer;
}

interface TreeParts extends RowOptions {
  /** No reachable page lies beyond this. */
  readonly fileBytes: number;
  readonly reader: PageReader;
  readonly layout: PageLayout;
  readonly pageBytes: number;
  readonly table: Table;
  readonly record: Database;
}

/** The leaf nodes of a tree in key order. */
class TreeNodes {
  readonly #parts: TreeParts;
  /** Copies of the pages from the root down, since reading other pages invalidates them. */
  readonly #pages: Buffer[] = [];
  /** In each page, the position of the next node's offset, and the end of the offsets. */
  readonly #next: number[] = [];
  readonly #ends: number[] = [];
  /** Number of pages from the root to the present one. */
  #level = 0;

  constructor(parts: TreeParts) {
    this.#parts = parts;
    const { root, depth } = parts.record;
    if (root === noRoot) return;
    if (depth < 1 || depth > depthMax) this.fail();
    this.#enter(root);
  }

  /**
   * Visits nodes until `visit` returns false; the next call continues after that node.
   * @returns false if none is left.
   */
  next(visit: (page: Buffer, at: number) => boolean): boolean {
    const { depth } = this.#parts.record;
    const { layout, pageBytes } = this.#parts;
    while (this.#level > 0) {
      const i = this.#level - 1;
      const page = this.#pages[i] ?? this.fail();
      const end = this.#ends[i] ?? 0;
      let next = this.#next[i] ?? 0;

      if (next >= end) {
        this.#level--;
        continue;
      }
      if (this.#level < depth) {
        this.#enterChild(next);
        continue;
      }

      while (next < end) {
        const at = readU16(page, next) + layout.nodeOffsetBase;
        if (at + nodeHeadBytes > pageBytes) this.fail();
        next += 2;
        this.#next[i] = next;
        if (!visit(page, at)) return true;
      }
    }
    return false;
  }

  /** Moves from the root to the first node at or above `key`. */
  seek(key: Uint8Array): void {
    const { layout, record } = this.#parts;
    while (this.#level > 0) {
      const i = this.#level - 1;
      const page = this.#pages[i] ?? this.fail();
      const isLeaf = this.#level === record.depth;

      // The first key of a branch is ignored: that child holds everything below the second key.
      let next = layout.headBytes + (isLeaf ? 0 : 2);
      for (let end = this.#ends[i] ?? 0; next < end;) {
        const middle = next + (((end - next) >>> 2) << 1);
        const order = compareBytes(this.#keyAt(page, middle), key);
        if (order < 0 || (order === 0 && !isLeaf)) next = middle + 2;
        else end = middle;
      }

      if (isLeaf) {
        this.#next[i] = next;
        return;
      }
      this.#enterChild(next - 2);
    }
  }

  /** Moves from the root to the last leaf. */
  lastLeaf(): LastLeaf | undefined {
    const { layout, pageBytes, record } = this.#parts;
    if (this.#level === 0) return undefined;

    const lastOffset = (): number => (this.#ends[this.#level - 1] ?? 0) - 2;
    while (this.#level < record.depth) this.#enterChild(lastOffset());

    const page = this.#pages[this.#level - 1] ?? this.fail();
    return {
      lastKey: this.#keyAt(page, lastOffset()),
      freeBytes: readU16(page, layout.flagsOffset + 4) - readU16(page, layout.flagsOffset + 2),
      capacityBytes: pageBytes - layout.headBytes,
      overflowReferenceBytes: layout.overflowReferenceBytes,
    };
  }

  /** @param key the row's key, or the damaged bytes in its place; empty for branches. */
  fail(key: Uint8Array = emptyBytes): never {
    return fail(this.#parts.table, key);
  }

  #nodeAt(page: Buffer, next: number): number {
    const { layout, pageBytes } = this.#parts;
    const at = readU16(page, next) + layout.nodeOffsetBase;
    return at + nodeHeadBytes > pageBytes ? this.fail() : at;
  }

  #keyAt(page: Buffer, next: number): Buffer {
    const at = this.#nodeAt(page, next);
    return page.subarray(at + nodeHeadBytes, at + nodeHeadBytes + readU16(page, at + 6));
  }

  /** @param next position of the child's offset in the present branch. */
  #enterChild(next: number): void {
    const page = this.#pages[this.#level - 1] ?? this.fail();
    this.#next[this.#level - 1] = next + 2;
    const at = this.#nodeAt(page, next);
    this.#enter(page.readUInt32LE(at) + readU16(page, at + 4) * 2 ** 32);
  }

  #enter(number: number): void {
    const { reader, layout, pageBytes, fileBytes, record } = this.#parts;
    if ((number + 1) * pageBytes > fileBytes) this.fail();

    const i = this.#level;
    this.#level++;
    const page = this.#pages[i] ?? Buffer.alloc(pageBytes);
    this.#pages[i] = page;
    const read = reader.readInto(page, number * pageBytes, pageBytes);
    if (read < pageBytes || readNumber(page, 0) !== number) this.fail();

    const flags = readU16(page, layout.flagsOffset);
    if (flags !== (this.#level === record.depth ? PageFlag.leaf : PageFlag.branch)) this.fail();
    const end = readU16(page, layout.flagsOffset + 2) + layout.nodeOffsetBase;
    if (end > pageBytes) this.fail();

    this.#next[i] = layout.headBytes;
    this.#ends[i] = end;
  }
}

export class TreeRows {
  readonly #parts: TreeParts;
  readonly #nodes: TreeNodes;
  /** Buffer for the data of the present row, if they have pages of their own. */
  #data: Buffer = Buffer.alloc(0);
  readonly #isFromFirst: boolean;
  #count = 0;
  /** The bytes of the last row and their memory, since asking for that calls the runtime. */
  #lastRowData: Buffer = this.#data;
  #memory: ArrayBufferLike = this.#data.buffer;

  constructor(parts: TreeParts, from?: Uint8Array) {
    this.#parts = parts;
    this.#nodes = new TreeNodes(parts);
    this.#data = parts.valueBuffer ?? this.#data;
    this.#isFromFirst = from === undefined;
    if (from !== undefined) this.#nodes.seek(from);
  }

  /** Number of all rows, as the table's record states it. */
  get total(): number {
    return this.#parts.record.rows;
  }

  /**
   * Visits the next rows until `visit` returns false; the next call continues after that row.
   *
   * @returns false if no row is left.
   * @throws {EngineFault} damaged.
   */
  next(visit: VisitRow): boolean {
    const more = this.#nodes.next((page, at) => {
      this.#count++;
      const dataOffset = at + nodeHeadBytes + readU16(page, at + 6);
      const length = uint32LeAt(page, at);
      const flags = readU16(page, at + 4);
      if (flags !== 0 && flags !== NodeFlag.big) this.#nodes.fail();
      return flags === 0
        ? this.#visitRow(page, dataOffset, dataOffset + length, visit)
        : this.#visitRow(this.#readOverflow(page, dataOffset, length), 0, length, visit);
    });

    if (!more && this.#isFromFirst && this.#count !== this.#parts.record.rows) this.#nodes.fail();
    return more;
  }

  #readOverflow(page: Buffer, dataOffset: number, length: number): Buffer {
    const { fileBytes, layout, pageBytes, reader } = this.#parts;
    if (dataOffset + layout.overflowReferenceBytes > pageBytes) this.#nodes.fail();
    const first = readNumber(page, dataOffset) * pageBytes + layout.headBytes;
    if (length > dataBytesMax || first + length > fileBytes) this.#nodes.fail();

    if (this.#data.length < length) this.#data = Buffer.allocUnsafeSlow(length);
    if (reader.readInto(this.#data, first, length) < length) this.#nodes.fail();
    return this.#data;
  }

  #visitRow(bytes: Buffer, from: number, to: number, visit: VisitRow): boolean {
    if (to > bytes.length || to - from < rowHeadBytes) this.#nodes.fail();
    const keyFrom = from + rowHeadBytes;
    const keyTo = keyFrom + readU16(bytes, from + 4);

    if (bytes !== this.#lastRowData) {
      this.#lastRowData = bytes;
      this.#memory = bytes.buffer;
    }
    const passes =
      this.#parts.isChecked ||
      uint32LeAt(bytes, from) === crc32cWithin(bytes, this.#memory, from + 4, to);
    if (keyTo > to || !passes) {
      this.#nodes.fail(bytes.subarray(keyFrom, Math.min(keyFrom + 16, to)));
    }

    // `bytes` has a `byteOffset` of 0. These views cost half as much as Buffer's subarray.
    const key = new Uint8Array(this.#memory, keyFrom, keyTo - keyFrom);
    return visit(key, new Uint8Array(this.#memory, keyTo, to - keyTo));
  }
}

function fail(table: Table, key: Uint8Array = emptyBytes): never {
  throw new EngineFault({ kind: "damaged", table, key: copyBytes(key) });
}

// This costs a quarter of Buffer's own method, which checks its argument first.
export const readU16 = (bytes: Buffer, at: number): number =>
  (bytes[at] ?? 0) + ((bytes[at + 1] ?? 0) << 8);
