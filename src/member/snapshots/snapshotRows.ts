// The rows of a snapshot form one stream of bytes, which is split into chunks at any position:
//
//   row: | table u8 | key length u16 | value length u32 | key | value |    little endian
import { crc32c, joinedCrc32c } from "../../base/crc.ts";
import { requestBytesCeiling } from "../../base/requestLimits.ts";
import { type PinnedRows, type Table, type TableRow, tableCount } from "../../storage/engine.ts";
import { allocatePayload } from "../peer/messageFrame.ts";
import { chunkBytesMax } from "../peer/messages.ts";

/** Largest value in a row: the longest request and the data stored with it. */
const valueBytesMax = requestBytesCeiling + 65_536;
const keyBytesMax = 511;
const rowHeadBytes = 7;

/** Totals of a stream, which are compared at its end. */
export interface StreamTotals {
  readonly rows: number;
  readonly bytes: number;
  /** The CRC32C of all bytes. */
  readonly digest: number;
}

/** Writes pinned rows into chunks, a limited number of rows at a time. */
export class RowsToChunks {
  readonly #rows: PinnedRows;
  #chunk: Buffer | undefined;
  #length = 0;
  /** The part of a row that did not fit into earlier chunks. */
  #rest: Buffer | undefined;
  #isRead = false;

  #rowCount = 0;
  #bytes = 0;
  #digest = 0;
  #checksum = 0;

  constructor(rows: PinnedRows) {
    this.#rows = rows;
  }

  /** Whether all rows have been returned in chunks. */
  get isEnded(): boolean {
    return this.#isRead && this.#rest === undefined && this.#length === 0;
  }

  get totals(): StreamTotals {
    return { rows: this.#rowCount, bytes: this.#bytes, digest: this.#digest };
  }

  /** CRC32C of the chunk that was returned last. */
  get checksum(): number {
    return this.#checksum;
  }

  /**
   * Reads at most `rowsMax` rows, and stops when `hasTime` returns false.
   *
   * @returns the chunk, if it is full or the last one, from `allocatePayload`; undefined if
   * more rows must be read first or none are left.
   */
  next(rowsMax: number, hasTime: () => boolean = () => true): Buffer | undefined {
    this.#takeRest();

    let left = rowsMax;
    if (!this.#isRead && !this.#isFull && left > 0) {
      const more = this.#rows.next((row) => {
        this.#add(row);
        left--;
        return left > 0 && !this.#isFull && hasTime();
      });
      this.#isRead = !more;
    }

    const isLast = this.#isRead && this.#rest === undefined && this.#length > 0;
    return this.#isFull || isLast ? this.#finishChunk() : undefined;
  }

  get #isFull(): boolean {
    return this.#length === chunkBytesMax;
  }

  #add(row: TableRow): void {
    const bytes = rowHeadBytes + row.key.length + row.value.length;
    this.#rowCount++;
    this.#chunk ??= allocatePayload(chunkBytesMax);
    if (this.#length + bytes <= this.#chunk.length) {
      writeRow(this.#chunk, this.#length, row);
      this.#length += bytes;
      return;
    }

    this.#rest = Buffer.allocUnsafe(bytes);
    writeRow(this.#rest, 0, row);
    this.#takeRest();
  }

  #takeRest(): void {
    const rest = this.#rest;
    if (rest === undefined) return;

    this.#chunk ??= allocatePayload(chunkBytesMax);
    const count = Math.min(rest.length, this.#chunk.length - this.#length);
    rest.copy(this.#chunk, this.#length, 0, count);
    this.#length += count;
    this.#rest = count === rest.length ? undefined : rest.subarray(count);
  }

  #finishChunk(): Buffer {
    const buffer = this.#chunk ?? allocatePayload(0);
    const chunk = this.#isFull ? buffer : copyToPayload(buffer, this.#length);
    this.#chunk = undefined;
    this.#length = 0;

    this.#bytes += chunk.length;
    this.#checksum = crc32c(chunk);
    this.#digest = joinedCrc32c(this.#digest, this.#checksum, chunk.length);
    return chunk;
  }
}

function writeRow(to: Buffer, at: number, { table, key, value }: TableRow): void {
  to[at] = table;
  to.writeUInt16LE(key.length, at + 1);
  to.writeUInt32LE(value.length, at + 3);
  to.set(key, at + rowHeadBytes);
  to.set(value, at + rowHeadBytes + key.length);
}

function copyToPayload(bytes: Buffer, length: number): Buffer {
  const copy = allocatePayload(length);
  bytes.copy(copy, 0, 0, length);
  return copy;
}

/** A chunk arrived undamaged but contains invalid rows. */
export class RowsFault extends Error {
  override readonly name = "RowsFault";
}

/** Decodes rows from chunks, which must be pushed in order. */
export class ChunksToRows {
  #chunk: Buffer = Buffer.alloc(0);
  /** The chunk's buffer and offset are cached, since reading them from a view calls the runtime. */
  #chunkPlace: Place = placeOf(this.#chunk);
  #at = 0;
  /** A row that continues in the next chunk: first only its head, then the whole row. */
  #part: Buffer = Buffer.alloc(0);
  #partLength = 0;

  #rowCount = 0;
  #bytes = 0;
  #digest = 0;

  get totals(): StreamTotals {
    return { rows: this.#rowCount, bytes: this.#bytes, digest: this.#digest };
  }

  /** Whether the next chunk may be pushed. */
  get isDrained(): boolean {
    return this.#at === this.#chunk.length;
  }

  /** Whether the stream could end here. */
  get isBetweenRows(): boolean {
    return this.isDrained && this.#partLength === 0;
  }

  /**
   * The bytes must stay unchanged until their rows have been used.
   *
   * @param checksum CRC32C of the chunk, if the caller already knows it.
   */
  push(chunk: Uint8Array, checksum: number = crc32c(chunk)): void {
    this.#chunk = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength);
    this.#chunkPlace = placeOf(this.#chunk);
    this.#at = 0;
    this.#bytes += chunk.length;
    this.#digest = joinedCrc32c(this.#digest, checksum, chunk.length);
  }

  /**
   * @returns the next complete row; undefined if it needs the next chunk.
   * @throws {RowsFault} if the row is invalid, before memory is allocated for it.
   */
  next(): TableRow | undefined {
    const row = this.#partLength > 0 ? this.#fromParts() : this.#fromChunk();
    if (row !== undefined) this.#rowCount++;
    return row;
  }

  #fromChunk(): TableRow | undefined {
    const leftBytes = this.#chunk.length - this.#at;
    if (leftBytes === 0) return undefined;

    if (leftBytes >= rowHeadBytes) {
      const rowBytes = readRowLength(this.#chunk, this.#at);
      if (leftBytes >= rowBytes) {
        const from = this.#at;
        this.#at += rowBytes;
        return rowAt(this.#chunk, this.#chunkPlace, from);
      }
    }

    this.#part = Buffer.allocUnsafeSlow(rowHeadBytes);
    return this.#fromParts();
  }

  #fromParts(): TableRow | undefined {
    if (this.#partLength < rowHeadBytes && !this.#take(rowHeadBytes)) return undefined;
    if (this.#part.length === rowHeadBytes) {
      const buffer = Buffer.allocUnsafeSlow(readRowLength(this.#part, 0));
      this.#part.copy(buffer);
      this.#part = buffer;
    }

    if (!this.#take(this.#part.length)) return undefined;
    const row = rowAt(this.#part, placeOf(this.#part), 0);
    this.#part = Buffer.alloc(0);
    this.#partLength = 0;
    return row;
  }

  /** Copies bytes from the chunk until the part has `length` bytes. */
  #take(length: number): boolean {
    const count = Math.min(length - this.#partLength, this.#chunk.length - this.#at);
    this.#chunk.copy(this.#part, this.#partLength, this.#at, this.#at + count);
    this.#partLength += count;
    this.#at += count;
    return this.#partLength === length;
  }
}

function readRowLength(bytes: Buffer, at: number): number {
  const keyBytes = bytes.readUInt16LE(at + 1);
  const valueBytes = bytes.readUInt32LE(at + 3);
  if ((bytes[at] ?? tableCount) >= tableCount) throw new RowsFault("a row with an unknown table");
  if (keyBytes === 0 || keyBytes > keyBytesMax) throw new RowsFault(`a key of ${keyBytes} bytes`);
  if (valueBytes > valueBytesMax) throw new RowsFault(`a value of ${valueBytes} bytes`);
  return rowHeadBytes + keyBytes + valueBytes;
}

type Place = Pick<Uint8Array, "buffer" | "byteOffset">;

const placeOf = ({ buffer, byteOffset }: Uint8Array): Place => ({ buffer, byteOffset });

function rowAt(bytes: Buffer, { buffer, byteOffset }: Place, at: number): TableRow {
  const keyAt = byteOffset + at + rowHeadBytes;
  const keyBytes = bytes.readUInt16LE(at + 1);
  // These views cost half as much as Buffer's subarray.
  return {
    table: bytes[at] as Table,
    key: new Uint8Array(buffer, keyAt, keyBytes),
    value: new Uint8Array(buffer, keyAt + keyBytes, bytes.readUInt32LE(at + 3)),
  };
}
