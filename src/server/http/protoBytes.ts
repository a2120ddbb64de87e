// Writes a protobuf message from front to back, in the order of the JSON text. The length of a
// nested message is inserted at its end; if it needs more than one byte, the message is moved.

const capacityMin = 1024;
/** Larger buffers are released after their message. */
const keptBytesMax = 65_536;
const two32 = 0x1_0000_0000;

export class ProtoBytes {
  #buffer: Buffer = Buffer.allocUnsafeSlow(capacityMin);
  #length = 0;

  /** Returns the message, which is valid until the next one is started. */
  view(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  clear(): void {
    if (this.#buffer.length > keptBytesMax) this.#buffer = Buffer.allocUnsafeSlow(capacityMin);
    this.#length = 0;
  }

  varint(value: number): void {
    let rest = value;
    this.#reserve(10);
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest % 0x80) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.#buffer[this.#length++] = rest;
  }

  /** Writes 64 bits in two's complement. */
  integer(value: number | bigint): void {
    if (typeof value === "number" && value >= 0) {
      this.varint(value);
      return;
    }

    this.#reserve(10);
    let rest = BigInt.asUintN(64, BigInt(value));
    for (; rest >= 0x80n; rest >>= 7n) {
      this.#buffer[this.#length++] = Number(rest & 0x7fn) | 0x80;
    }
    this.#buffer[this.#length++] = Number(rest);
  }

  /** Starts a length-delimited part; `close` ends it. */
  open(): number {
    this.#reserve(1);
    this.#length++;
    return this.#length;
  }

  /** Inserts the length of everything since `open`. */
  close(start: number): void {
    const length = this.#length - start;
    if (length >= two32) throw new RangeError("a message must be smaller than 4 GiB");

    let shiftBytes = 0;
    for (let rest = length; rest >= 0x80; rest = Math.floor(rest / 0x80)) shiftBytes++;
    this.#reserve(shiftBytes + 10);
    if (shiftBytes > 0) this.#buffer.copyWithin(start + shiftBytes, start, this.#length);

    // Go back to the byte that `open` reserved, write the length, and return to the end.
    this.#length = start - 1;
    this.varint(length);
    this.#length = start + shiftBytes + length;
  }

  /** @returns the number of bytes written; smaller than expected if the text is not base64. */
  base64(text: string): number {
    this.#reserve(text.length);
    const written = this.#buffer.write(text, this.#length, "base64");
    this.#length += written;
    return written;
  }

  utf8(text: string): void {
    this.#reserve(text.length * 3);
    this.#length += this.#buffer.write(text, this.#length, "utf8");
  }

  #reserve(count: number): void {
    const needed = this.#length + count;
    if (needed <= this.#buffer.length) return;

    const larger = Buffer.allocUnsafeSlow(Math.max(2 * this.#buffer.length, needed));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }
}
