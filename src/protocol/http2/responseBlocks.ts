// HPACK encoder for responses. Two fields that every response repeats (one header, one trailer) are
// added to the peer's dynamic table once, and then cost one byte each. Nothing else is ever added.
import { copyBytes } from "../../base/bytes.ts";
import { headerTableBytes, staticTable } from "./hpackTable.ts";

export type FieldPair = readonly [name: string, value: string];

/** Encodes fields as literals that no table stores, so they are valid on every connection. */
export function literalFields(fields: readonly FieldPair[]): Buffer {
  return Buffer.concat(fields.map(([name, value]) => literal(name, value, 0x00, 4)));
}

/** Encodes fields that the peer adds to its dynamic table. */
export function storedFields(fields: readonly FieldPair[]): Buffer {
  return Buffer.concat(fields.map(([name, value]) => literal(name, value, 0x40, 6)));
}

/** The two repeated fields in each of their encodings. Shared by all connections. */
export class DefaultFields {
  readonly header: FieldForms;
  readonly trailer: FieldForms;

  constructor(fields: { readonly header: FieldPair; readonly trailer: FieldPair }) {
    this.header = fieldForms(fields.header);
    this.trailer = fieldForms(fields.trailer);
  }

  /** Space of both fields in the dynamic table (RFC 7541, 4.1). */
  get tableBytes(): number {
    return this.header.tableBytes + this.trailer.tableBytes;
  }
}

interface FieldForms {
  readonly literal: Buffer;
  readonly inserting: Buffer;
  readonly tableBytes: number;
}

function fieldForms([name, value]: FieldPair): FieldForms {
  return {
    literal: literal(name, value, 0x00, 4),
    inserting: literal(name, value, 0x40, 6),
    tableBytes: name.length + value.length + 32,
  };
}

// A byte with its high bit set is a table index. Entry 8 is `:status 200`, and the dynamic table
// follows the static one, newest entry first.
const statusOk = 0x88;
const newestIndex = Buffer.from([0x80 | (staticTable.length + 1)]);
const secondIndex = Buffer.from([0x80 | (staticTable.length + 2)]);
const statusOkBlock = Buffer.from([statusOk]);
/** The usual head once both fields are in the peer's table, as from the second response on. */
const indexedHead = Buffer.concat([statusOkBlock, secondIndex]);
const noBytes = Buffer.alloc(0);

/** Encoder state of one connection. Send the blocks in the order in which they were created. */
export class ResponseBlocks {
  readonly #defaultFields: DefaultFields;
  #tableBytes = headerTableBytes;
  #useTable = true;
  #isHeaderIndexed = false;
  #isTrailerIndexed = false;
  #pendingSizeUpdate: Uint8Array = noBytes;

  constructor(defaultFields: DefaultFields) {
    this.#defaultFields = defaultFields;
  }

  /** The peer's SETTINGS_HEADER_TABLE_SIZE, effective from the next block on. */
  onTableSize(bytes: number): void {
    // Only a smaller table must be acknowledged in the next block (RFC 7541, 4.2); a larger one has
    // no use here.
    if (bytes >= this.#tableBytes) return;

    this.#tableBytes = bytes;
    // For simplicity, a table too small for both fields is not used at all. No known peer asks for
    // such a table.
    if (bytes < this.#defaultFields.tableBytes) this.#useTable = false;
    this.#pendingSizeUpdate = copyBytes(encodeInteger(this.#useTable ? bytes : 0, 0x20, 5));
  }

  /** Encodes `:status 200` and the usual header. */
  head(): Uint8Array {
    if (this.#isSettled) return indexedHead;
    return Buffer.concat([this.#takeSizeUpdate(), statusOkBlock, this.#header()]);
  }

  /**
   * Encodes head and trailers in one block: `status`, the usual header, and then `fields`, which
   * come from `literalFields`.
   */
  headWith(status: number, fields: Uint8Array): Uint8Array {
    const statusBlock = status === 200 ? statusOkBlock : literal(":status", `${status}`, 0x00, 4);
    return Buffer.concat([this.#takeSizeUpdate(), statusBlock, this.#header(), fields]);
  }

  /** Encodes only the default trailer. */
  trailers(): Uint8Array {
    if (this.#isSettled) return newestIndex;
    if (!this.#useTable) return this.trailersWith(this.#defaultFields.trailer.literal);
    if (this.#isTrailerIndexed) return this.trailersWith(newestIndex);
    this.#isTrailerIndexed = true;
    return this.trailersWith(this.#defaultFields.trailer.inserting);
  }

  /** Makes a block of trailers that come from `literalFields`. */
  trailersWith(fields: Uint8Array): Uint8Array {
    return this.#pendingSizeUpdate.length === 0
      ? fields
      : Buffer.concat([this.#takeSizeUpdate(), fields]);
  }

  /** Whether both fields are in the peer's table, and no change of its size is due. */
  get #isSettled(): boolean {
    return this.#isTrailerIndexed && this.#useTable && this.#pendingSizeUpdate.length === 0;
  }

  #header(): Uint8Array {
    if (!this.#useTable) return this.#defaultFields.header.literal;
    if (this.#isHeaderIndexed) return this.#isTrailerIndexed ? secondIndex : newestIndex;
    this.#isHeaderIndexed = true;
    return this.#defaultFields.header.inserting;
  }

  #takeSizeUpdate(): Uint8Array {
    const update = this.#pendingSizeUpdate;
    this.#pendingSizeUpdate = noBytes;
    return update;
  }
}

// A literal field (RFC 7541, 6.2) without Huffman coding.
function literal(name: string, value: string, typeBits: number, prefixBits: number): Buffer {
  const nameIndex = staticTable.findIndex((field) => field.name === name) + 1;
  const parts = [encodeInteger(nameIndex, typeBits, prefixBits)];
  if (nameIndex === 0) parts.push(encodeText(name));
  parts.push(encodeText(value));
  return Buffer.concat(parts);
}

function encodeText(value: string): Buffer {
  const bytes = Buffer.from(value, "latin1");
  return Buffer.concat([encodeInteger(bytes.length, 0, 7), bytes]);
}

function encodeInteger(value: number, typeBits: number, prefixBits: number): Buffer {
  const prefixMax = (1 << prefixBits) - 1;
  if (value < prefixMax) return Buffer.from([typeBits | value]);

  const bytes = [typeBits | prefixMax];
  let rest = value - prefixMax;
  while (rest >= 128) {
    bytes.push((rest % 128) | 128);
    rest = Math.floor(rest / 128);
  }
  bytes.push(rest);
  return Buffer.from(bytes);
}
