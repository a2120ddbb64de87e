// HPACK decoder (RFC 7541): turns a header block into shared fields and keeps the dynamic table in
// step with the peer's.
import { ConnectionFault, ErrorCode } from "./frames.ts";
import { type HeaderField, headerField, headerFieldLike } from "./headerField.ts";
import { DynamicTable, headerTableBytes, staticTable } from "./hpackTable.ts";
import { huffmanDecode, huffmanDecodedBytesMax } from "./huffman.ts";

const scratchBytes = 512;
/** Larger than any index, length or table size in a valid block. */
const integerMax = 2 ** 24;

export class HpackDecoder {
  readonly #table = new DynamicTable();
  readonly #scratch = Buffer.allocUnsafeSlow(scratchBytes);
  readonly #listBytesMax: number;
  #bytes: Buffer = this.#scratch;
  #at = 0;
  #to = 0;
  /** Size of the last block's fields, as in SETTINGS_MAX_HEADER_LIST_SIZE. */
  listBytes = 0;

  /** Fields of the last block: the first `count` elements. The next `decode` reuses the array. */
  readonly fields: HeaderField[] = [];
  count = 0;

  constructor(options: { readonly listBytesMax: number }) {
    this.#listBytesMax = options.listBytesMax;
  }

  /** Releases the fields of the last block. */
  forget(): void {
    this.fields.length = 0;
    this.count = 0;
  }

  /** Bytes in the dynamic table, for tests. */
  get tableBytes(): number {
    return this.#table.bytes;
  }

  /**
   * Decodes the complete block `bytes[from, to)` into `fields`.
   * @returns false if the list exceeds the limit; the dynamic table is up to date even then.
   * @throws {ConnectionFault} COMPRESSION_ERROR.
   */
  decode(bytes: Buffer, from: number, to: number): boolean {
    this.#bytes = bytes;
    this.#at = from;
    this.#to = to;
    this.listBytes = 0;
    this.count = 0;

    this.#readSizeUpdates();
    while (this.#at < to) {
      const field = this.#readField(bytes[this.#at] as number);
      this.listBytes += field.sizeBytes;
      if (this.listBytes <= this.#listBytesMax) {
        this.fields[this.count] = field;
        this.count++;
      }
    }

    this.#bytes = this.#scratch;
    return this.listBytes <= this.#listBytesMax;
  }

  #readSizeUpdates(): void {
    // A size update starts with the bits 001 (RFC 7541, 6.3).
    while (this.#at < this.#to && (this.#peek() & 0xe0) === 0x20) {
      const bytesMax = this.#readInteger(5);
      if (bytesMax > headerTableBytes) throw compressionFault("table size above the setting");
      this.#table.resize(bytesMax);
    }
  }

  #readField(firstByte: number): HeaderField {
    // The leading bits select the form (RFC 7541, 6): 1 for an index, 01 for a literal that enters
    // the table, 001 for a size update, and 000 for any other literal.
    if (firstByte >= 0x80) return this.#lookUp(this.#readInteger(7, firstByte));
    if (firstByte >= 0x40) {
      const field = this.#readLiteral(6);
      this.#table.insert(field);
      return field;
    }
    if (firstByte >= 0x20) throw compressionFault("table size update after a field");
    return this.#readLiteral(4);
  }

  #readLiteral(prefixBits: number): HeaderField {
    // The index refers to a field with the same name. If it is 0, the name follows as text.
    const index = this.#readInteger(prefixBits);
    if (index > 0) {
      const known = this.#lookUp(index);
      return headerFieldLike(known, this.#readText());
    }

    const name = this.#readText();
    return headerField(name, this.#readText());
  }

  #lookUp(index: number): HeaderField {
    const field =
      index > staticTable.length
        ? this.#table.at(index - staticTable.length - 1)
        : staticTable[index - 1];
    if (field === undefined) throw compressionFault("index outside the tables");
    return field;
  }

  #peek(): number {
    if (this.#at >= this.#to) throw compressionFault("block ends within a field");
    return this.#bytes[this.#at] as number;
  }

  // See RFC 7541, 5.1.
  #readInteger(prefixBits: number, firstByte = this.#peek()): number {
    const prefixMax = (1 << prefixBits) - 1;
    let value = firstByte & prefixMax;
    this.#at += 1;
    if (value < prefixMax) return value;

    for (let scale = 1; ; scale *= 128) {
      const byte = this.#peek();
      this.#at += 1;
      value += (byte & 0x7f) * scale;
      if (value > integerMax || scale > integerMax) throw compressionFault("integer too large");
      if (byte < 0x80) return value;
    }
  }

  // See RFC 7541, 5.2. The text is copied, so that the block can be released.
  #readText(): string {
    const isHuffmanCoded = this.#peek() >= 0x80;
    const length = this.#readInteger(7);
    const from = this.#at;
    const to = from + length;
    if (to > this.#to) throw compressionFault("string exceeds the header block");

    this.#at = to;
    return isHuffmanCoded
      ? this.#decodeHuffman(from, to)
      : this.#bytes.toString("latin1", from, to);
  }

  #decodeHuffman(from: number, to: number): string {
    const neededBytes = huffmanDecodedBytesMax(to - from);
    const target = neededBytes <= scratchBytes ? this.#scratch : Buffer.allocUnsafe(neededBytes);
    const length = huffmanDecode(this.#bytes, from, to, target);
    if (length < 0) throw compressionFault("invalid Huffman code");
    return target.toString("latin1", 0, length);
  }
}

const compressionFault = (reason: string): ConnectionFault =>
  new ConnectionFault(ErrorCode.compressionError, `header block: ${reason}`);
