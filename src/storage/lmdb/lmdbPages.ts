// The format of pages in an LMDB file, to read them without LMDB.
//
//   page                                  node, at a multiple of 2 in [upper, end of the page)
//    0 u64 its own number                  0 u32 bytes of data     (branch: u48 page of the child)
//   10 u16 flags                           4 u16 flags: 1 the data lies in overflow pages,
//   12 u16 end of the node offsets              2 the data is the record of a database
//   14 u16 start of the nodes              6 u16 bytes of the key
//        (overflow: u32 count of pages)    8 key, then data (big: u64 first overflow page)
//   16 u16 offsets of nodes, in key order
//
//   meta, pages 0 and 1, from byte 16                 database record, 48 bytes
//    0 u32 magic   4 u32 version   16 u64 map          0 u32 page bytes, in the first record
//   24 record of free pages   72 record of names       4 u16 flags   6 u16 depth
//  120 u64 last page   128 u64 transaction             8 u64 branch, leaf, overflow pages, rows, root
//
// Little-endian, as on every machine that Node runs on. This is LMDB's data version 1. In version
// 2, the number of the state that wrote a page follows the page's own number, so everything behind
// it moves by 8 bytes; offsets within a page count from byte 24; and a reference to long data has
// three numbers: first page, state, number of pages.
import fs from "node:fs";
import type { DataVersion } from "./lmdbAddon.ts";

/** LMDB's limit for the depth of a tree. */
export const depthMax = 32;

/**
 * This limit is far above the largest row or list of free pages. It rejects a damaged length, which
 * can exceed what Node reads at once.
 */
export const dataBytesMax = 1 << 30;

/** All 16 bits of a page's flags: LMDB clears its others (dirty, loose, keep) when it writes. */
export const PageFlag = { branch: 1, leaf: 2, overflow: 4, meta: 8 } as const;
/**
 * Flags of a leaf's node; at most one is set. LMDB's third one (4, many values to a key) is not
 * used here.
 */
export const NodeFlag = { big: 1, database: 2 } as const;
/** Flag of the database of free pages, whose keys are numbers; our other tables have no flags. */
export const integerKeys = 8;
export const nodeHeadBytes = 8;

/** The differences between the versions. */
export interface PageLayout {
  readonly version: DataVersion;
  readonly headBytes: number;
  /** Offset of the flags; the node bounds, or the number of pages, follow them. */
  readonly flagsOffset: number;
  /** Offsets within a page count from here. */
  readonly nodeOffsetBase: number;
  /** Length of the reference that a row holds if its data have pages of their own. */
  readonly overflowReferenceBytes: number;
}

/** The layouts of data versions 1 and 2. */
export const pageLayouts: readonly [PageLayout, PageLayout] = [
  { version: 1, headBytes: 16, flagsOffset: 10, nodeOffsetBase: 0, overflowReferenceBytes: 8 },
  { version: 2, headBytes: 24, flagsOffset: 18, nodeOffsetBase: 24, overflowReferenceBytes: 24 },
];
/** Root of an empty table. */
export const noRoot: number = 2 ** 64;

export const metaMagic = 0xbeefc0de;
/** Length of a meta page's content after the page header. */
const metaBytes = 136;
const pageBytesMin = 512;
const pageBytesMax = 65_536;

export interface Database {
  readonly flags: number;
  readonly depth: number;
  readonly branchPages: number;
  readonly leafPages: number;
  readonly overflowPages: number;
  readonly rows: number;
  readonly root: number;
}

export interface Meta {
  readonly layout: PageLayout;
  readonly pageBytes: number;
  readonly free: Database;
  readonly names: Database;
  readonly lastPage: number;
  readonly transaction: number;
}

/** Length of a table's record. */
export const databaseBytes = 48;

export function readDatabase(bytes: Buffer, at: number): Database {
  return {
    flags: bytes.readUInt16LE(at + 4),
    depth: bytes.readUInt16LE(at + 6),
    branchPages: readNumber(bytes, at + 8),
    leafPages: readNumber(bytes, at + 16),
    overflowPages: readNumber(bytes, at + 24),
    rows: readNumber(bytes, at + 32),
    root: readNumber(bytes, at + 40),
  };
}

/** @returns undefined if the bytes are not a meta page. */
export function readMeta(bytes: Buffer): Meta | undefined {
  for (const layout of pageLayouts) {
    const at = layout.headBytes;
    if (bytes.length < at + metaBytes || bytes.readUInt16LE(layout.flagsOffset) !== PageFlag.meta) {
      continue;
    }
    if (bytes.readUInt32LE(at) !== metaMagic) continue;
    if (bytes.readUInt32LE(at + 4) !== layout.version) continue;

    const pageBytes = bytes.readUInt32LE(at + 24);
    const isPowerOfTwo = (pageBytes & (pageBytes - 1)) === 0;
    if (!isPowerOfTwo || pageBytes < pageBytesMin || pageBytes > pageBytesMax) continue;

    return {
      layout,
      pageBytes,
      free: readDatabase(bytes, at + 24),
      names: readDatabase(bytes, at + 72),
      lastPage: readNumber(bytes, at + 120),
      transaction: readNumber(bytes, at + 128),
    };
  }
  return undefined;
}

/** Data version of a file; undefined if it is missing, empty, or not LMDB's. */
export function readDataVersion(file: string): DataVersion | undefined {
  if (!fs.existsSync(file)) return undefined;

  const fd = fs.openSync(file, "r");
  try {
    const bytes = Buffer.alloc(pageBytesMin);
    return readMeta(bytes.subarray(0, fs.readSync(fd, bytes)))?.layout.version;
  } finally {
    fs.closeSync(fd);
  }
}

/** The table's name from the key of its record; version 2 appends a zero byte. */
export function decodeTableName(key: Buffer, { version }: PageLayout): string {
  const hasTerminator = version === 2 && key.at(-1) === 0;
  return key.toString("latin1", 0, hasTerminator ? key.length - 1 : key.length);
}

/** Reads a u64. It is inexact from 2^53 on, but only damaged files contain such numbers. */
export function readNumber(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}
