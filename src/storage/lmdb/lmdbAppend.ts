// Writes a batch so that rows at the end of a table fill their pages.
//
// When a new last row does not fit, LMDB moves the row before it to the new page as well, so every
// page stays one row short. MDB_APPEND prevents that, but fails for a row that is not last.
//
// The package lmdb creates a promise for each appended row, and keeps it until the next full
// garbage collection. Of the key table, only the rows that start a page are therefore appended.
//
// node-lmdb takes the flag only for a whole transaction, and a member's batches also overwrite its
// saved state. There, an empty row is put last in each full page. LMDB moves this spacer instead,
// and the same transaction deletes it:
//
//   | A B C spacer | + D   →   | A B C |  | spacer D |   →   | A B C |  | D E F |
//
// Without either method, a row of 1,100 bytes takes 2,063 bytes instead of 1,376. The file format
// is the same in all cases.
import { emptyBytes, precedes } from "../../base/bytes.ts";
import { type EngineBatch, Table } from "../engine.ts";
import { engineKeyBytesMax } from "../engineBatch.ts";
import type { PackedRow } from "../packedRow.ts";
import type { LmdbReader, LmdbWriter } from "./lmdbAddon.ts";
import { nodeHeadBytes } from "./lmdbPages.ts";
import { frameRow, type RowPacker } from "./lmdbRows.ts";
import type { LastLeaf } from "./lmdbTree.ts";

/** Each node has an offset of this size in its page. */
const offsetBytes = 2;

export interface BatchTarget {
  /** A reader of the newest state. */
  readonly reader: LmdbReader;
  readonly appendsPerRow: boolean;
  /** The last leaf of the key table, if it can be read. A wrong result only wastes space. */
  readonly lastLeaf: () => LastLeaf | undefined;
  readonly packer: RowPacker;
}

/**
 * Reads what it needs from the present state, which must not change before the batch is written.
 * @returns the function that fills the transaction.
 */
export function planBatch(batch: EngineBatch, target: BatchTarget): (rows: LmdbWriter) => void {
  const { reader, packer } = target;
  const puts = packer.packAll(batch.puts);
  const atEnd = tablesAtEnd(puts, reader);
  const mayAppend = target.appendsPerRow || !atEnd.includes(false);

  const needsLeaf = atEnd[Table.key] === true && (target.appendsPerRow || !mayAppend);
  const leaf = needsLeaf ? target.lastLeaf() : undefined;
  const pageStarts = leaf && mayAppend ? findPageStarts(puts, leaf) : undefined;
  const usesSpacers = leaf && !mayAppend && mayAddSpacer(reader, leaf);
  const spacers = usesSpacers ? placeSpacers(puts, leaf) : new Map<PackedRow, Uint8Array>();

  const appends = (row: PackedRow): boolean =>
    pageStarts !== undefined && row.table === Table.key
      ? pageStarts.has(row)
      : mayAppend && atEnd[row.table] === true;

  return (rows) => {
    for (const row of puts) {
      const spacer = spacers.get(row);
      if (spacer !== undefined) rows.put(Table.key, spacer, emptyBytes, false);
      rows.put(row.table, row.key, frameRow(row), appends(row));
    }
    for (const spacer of spacers.values()) rows.delete(Table.key, spacer);
    for (const { table, key } of batch.deletes) rows.delete(table, key);
  };
}

/** Says for each table with new rows whether they ascend and follow all stored rows. */
function tablesAtEnd(puts: readonly PackedRow[], reader: LmdbReader): (boolean | undefined)[] {
  const atEnd: (boolean | undefined)[] = [];
  const lastRows: (PackedRow | undefined)[] = [];
  for (const row of puts) {
    const { table } = row;
    const last = lastRows[table];
    if (last === undefined) atEnd[table] = !hasRowFrom(reader, table, row.key);
    else if (atEnd[table] && !last.precedes(row)) atEnd[table] = false;
    lastRows[table] = row;
  }
  return atEnd;
}

function hasRowFrom(reader: LmdbReader, table: Table, key: Uint8Array): boolean {
  const cursor = reader.cursor(table, key);
  try {
    return cursor.next() !== undefined;
  } finally {
    cursor.close();
  }
}

/** The rows of the key table that will start a page if they are appended. */
function findPageStarts(puts: readonly PackedRow[], leaf: LastLeaf): Set<PackedRow> {
  const starts = new Set<PackedRow>();
  let { freeBytes } = leaf;
  for (const row of puts) {
    if (row.table !== Table.key) continue;

    const bytes = rowBytes(leaf, row);
    if (bytes > freeBytes) {
      starts.add(row);
      freeBytes = leaf.capacityBytes;
    }
    freeBytes -= bytes;
  }
  return starts;
}

/** A spacer must never replace a stored row. */
const mayAddSpacer = (reader: LmdbReader, { lastKey }: LastLeaf): boolean =>
  lastKey.length < engineKeyBytesMax && !hasRowFrom(reader, Table.key, buildSuccessorKey(lastKey));

/** The rows of the key table that will start a page, each with the key of the spacer before it. */
function placeSpacers(puts: readonly PackedRow[], leaf: LastLeaf): Map<PackedRow, Uint8Array> {
  const spacers = new Map<PackedRow, Uint8Array>();
  let { lastKey, freeBytes } = leaf;
  for (const row of puts) {
    if (row.table !== Table.key) continue;

    const { key } = row;
    const bytes = rowBytes(leaf, row);
    const spacerBytes = leafBytes(leaf, lastKey.length + 1, 0);
    if (bytes + spacerBytes > freeBytes) {
      const spacer = buildSuccessorKey(lastKey);
      if (spacer.length <= engineKeyBytesMax && precedes(spacer, key)) spacers.set(row, spacer);
      freeBytes = leaf.capacityBytes - spacerBytes;
    }
    freeBytes -= bytes;
    lastKey = key;
  }
  return spacers;
}

const rowBytes = (leaf: LastLeaf, { from, keyBytes, to }: PackedRow): number =>
  leafBytes(leaf, keyBytes, to - from);

/** The space that a row takes in a leaf. Data that would fill over half get their own pages. */
function leafBytes(leaf: LastLeaf, keyBytes: number, dataBytes: number): number {
  const headBytes = offsetBytes + nodeHeadBytes + keyBytes;
  const isInline = 2 * (headBytes + dataBytes) <= leaf.capacityBytes;
  const bytes = headBytes + (isInline ? dataBytes : leaf.overflowReferenceBytes);
  // Nodes start at even offsets.
  return (bytes + 1) & ~1;
}

/** The lowest key above `key`. */
function buildSuccessorKey(key: Uint8Array): Uint8Array {
  // Allocate from Node's pool: the addon would have to move a small array out of the heap.
  const successor = Buffer.allocUnsafe(key.length + 1);
  successor.set(key);
  successor[key.length] = 0;
  return successor;
}
