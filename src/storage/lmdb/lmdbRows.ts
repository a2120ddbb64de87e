// The frame of rows in LMDB (drawn in tables.ts): written for a batch, checked on reading.
import { crc32c, crc32cWithin } from "../../base/crc.ts";
import { setUint32Le } from "../../base/integers.ts";
import type { EngineBatch, EngineRow, Table, TableRow } from "../engine.ts";
import { EngineFault } from "../engineFault.ts";
import { PackedRow, type RowMemory } from "../packedRow.ts";
import { rowHeadBytes } from "../tables.ts";

/** A larger buffer is released with the next batch that needs less than a quarter of this size. */
const keptBytesMax = 4 * 1024 * 1024;
const arenaBytesMin = 64 * 1024;

const framedRowBytes = (row: TableRow): number =>
  row instanceof PackedRow ? row.to - row.from : rowHeadBytes + row.key.length + row.value.length;

/** Bytes of all framed values of a batch. */
export function framedBytes(batch: EngineBatch): number {
  let bytes = 0;
  for (const row of batch.puts) bytes += framedRowBytes(row);
  return bytes;
}

/** Copies unpacked rows into reused memory. Each call invalidates earlier copies. */
export class RowPacker {
  #arena = newArena(arenaBytesMin);
  #length = 0;

  packAll(rows: readonly TableRow[]): PackedRow[] {
    let bytes = 0;
    for (const row of rows) {
      if (!(row instanceof PackedRow)) bytes += framedRowBytes(row);
    }
    this.#start(bytes);
    return rows.map((row) => (row instanceof PackedRow ? row : this.#copy(row)));
  }

  pack(row: TableRow): PackedRow {
    this.#start(framedRowBytes(row));
    return this.#copy(row);
  }

  /** Releases the memory of a large last batch. */
  trim(): void {
    this.#start(0);
  }

  #start(bytes: number): void {
    this.#length = 0;
    const capacity = this.#arena.bytes.length;
    const isOversized = capacity > keptBytesMax && bytes <= keptBytesMax / 4;
    if (bytes <= capacity && !isOversized) return;

    let want = arenaBytesMin;
    while (want < bytes) want *= 2;
    this.#arena = newArena(want);
  }

  #copy({ table, key, value }: TableRow): PackedRow {
    const from = this.#length;
    this.#length += rowHeadBytes + key.length + value.length;
    this.#arena.bytes.set(key, from + rowHeadBytes);
    this.#arena.bytes.set(value, from + rowHeadBytes + key.length);
    return new PackedRow(table, this.#arena, from, key.length, this.#length);
  }
}

function newArena(lengthBytes: number): RowMemory {
  const bytes = Buffer.allocUnsafeSlow(lengthBytes);
  return { bytes, buffer: bytes.buffer };
}

/** Writes the head of a row. @returns the bytes that LMDB stores, as a view. */
export function frameRow({ memory, from, keyBytes, to }: PackedRow): Uint8Array {
  const { bytes, buffer } = memory;
  bytes[from + 4] = keyBytes;
  bytes[from + 5] = keyBytes >>> 8;
  setUint32Le(bytes, from, crc32cWithin(bytes, buffer, from + 4, to));
  // This view costs half as much as Buffer's subarray.
  return new Uint8Array(buffer, from, to - from);
}

/**
 * The value within LMDB's bytes for `key`, as a view.
 *
 * @throws {EngineFault} damaged.
 */
export function unframeValue(table: Table, key: Uint8Array, framed: Buffer): Uint8Array {
  if (!isIntactRow(framed, key)) throw new EngineFault({ kind: "damaged", table, key });
  return framed.subarray(rowHeadBytes + key.length);
}

/**
 * Key and value of a scanned row, as views.
 *
 * @throws {EngineFault} damaged.
 */
export function unframeRow(table: Table, framed: Buffer): EngineRow {
  const keyTo = keyEnd(framed);
  if (keyTo === undefined) {
    const key = framed.subarray(rowHeadBytes, rowHeadBytes + 16);
    throw new EngineFault({ kind: "damaged", table, key });
  }
  return { key: framed.subarray(rowHeadBytes, keyTo), value: framed.subarray(keyTo) };
}

/** End of the key; undefined if the checksum is wrong. */
function keyEnd(framed: Buffer): number | undefined {
  if (framed.length < rowHeadBytes) return undefined;
  const keyTo = rowHeadBytes + framed.readUInt16LE(4);
  const passes = keyTo <= framed.length && framed.readUInt32LE(0) === crc32c(framed, 4);
  return passes ? keyTo : undefined;
}

/** Whether the row passes its checksum and has this key. */
export function isIntactRow(framed: Buffer, key: Uint8Array): boolean {
  if (keyEnd(framed) !== rowHeadBytes + key.length) return false;
  // A loop over the 12 bytes of a revision costs less than a view and a call of the runtime.
  for (let i = 0; i < key.length; i++) {
    if (framed[rowHeadBytes + i] !== key[i]) return false;
  }
  return true;
}
