// The frame of rows in LMDB (drawn in tables.ts): written for a batch, checked on reading.
import { crc32c, crc32cWithin } from "../../base/crc.ts";
import type { EngineBatch, EngineRow, Table } from "../engine.ts";
import { EngineFault } from "../engineFault.ts";
import { rowHeadBytes } from "../tables.ts";

/** A larger buffer is released with the next batch that needs less than a quarter of this size. */
const keptBytesMax = 4 * 1024 * 1024;

/** Bytes of all framed values of a batch. */
export function framedBytes(batch: EngineBatch): number {
  let bytes = 0;
  for (const { key, value } of batch.puts) bytes += rowHeadBytes + key.length + value.length;
  return bytes;
}

/** Frames the values of a batch one after the other in reused memory. */
export class RowFramer {
  #arena = Buffer.allocUnsafeSlow(64 * 1024);
  /** The arena's memory, since asking for it calls the runtime. */
  #memory = this.#arena.buffer;
  #view = new DataView(this.#memory);
  #length = 0;

  /** Invalidates all values framed before. */
  start(bytes: number): void {
    this.#length = 0;
    const have = this.#arena.length;
    if (bytes <= have && (have <= keptBytesMax || bytes > keptBytesMax / 4)) return;
    let want = 64 * 1024;
    while (want < bytes) want *= 2;
    this.#arena = Buffer.allocUnsafeSlow(want);
    this.#memory = this.#arena.buffer;
    this.#view = new DataView(this.#memory);
  }

  frame(row: EngineRow): Uint8Array {
    const { key, value } = row;
    const arena = this.#arena;
    const at = this.#length;
    const to = at + rowHeadBytes + key.length + value.length;
    this.#view.setUint16(at + 4, key.length, true);
    arena.set(key, at + rowHeadBytes);
    arena.set(value, at + rowHeadBytes + key.length);
    this.#view.setUint32(at, crc32cWithin(arena, this.#memory, at + 4, to), true);
    this.#length = to;
    // Costs half as much as Buffer's subarray.
    return new Uint8Array(this.#memory, at, to - at);
  }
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

// A loop over the 12 bytes of a revision costs less than a view and a call of the runtime.
/** Whether the row passes its checksum and has this key. */
export function isIntactRow(framed: Buffer, key: Uint8Array): boolean {
  if (keyEnd(framed) !== rowHeadBytes + key.length) return false;
  for (let i = 0; i < key.length; i++) if (framed[rowHeadBytes + i] !== key[i]) return false;
  return true;
}
