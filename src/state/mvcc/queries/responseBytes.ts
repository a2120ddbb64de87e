// Measures a response while its rows are read, so that one above the limit is not read completely.
import { errResponseTooLarge } from "../../../base/errors.ts";

export class ResponseBytes {
  readonly #max: number;
  #read: number;

  /** @param max bytes of all rows in the response, over all its ranges. */
  constructor(max: number, read = 0) {
    this.#max = max;
    this.#read = read;
  }

  get bytes(): number {
    return this.#read;
  }

  /** Whether a row exceeded the limit. */
  get isOver(): boolean {
    return this.#read > this.#max;
  }

  /**
   * Counts a row.
   * @param _read the same row as it was read, with its value.
   * @throws {EtcdError} if the response becomes too large.
   */
  add(row: Uint8Array, _read?: Uint8Array): void {
    this.#read += row.length;
    this.expect(0);
  }

  /** @throws {EtcdError} if the response would be too large with this many more bytes. */
  expect(bytes: number): void {
    if (this.#read + bytes > this.#max) throw errResponseTooLarge(this.#read + bytes, this.#max);
  }

  /** Called when a row had to be read from the disk. */
  onWait(): void {}

  /** A copy, for rows that are read before they become a part of the response. */
  fork(): ResponseBytes {
    return new ResponseBytes(this.#max, this.#read);
  }
}

/** Limits the work of a read: values count even if the response leaves them out, and so does the disk. */
export class ReadBytes extends ResponseBytes {
  #hasWaited = false;

  override add(row: Uint8Array, read = row): void {
    super.add(read);
    if (this.#hasWaited) throw errResponseTooLarge(this.bytes, this.bytes);
  }

  override get isOver(): boolean {
    return this.#hasWaited || super.isOver;
  }

  override onWait(): void {
    this.#hasWaited = true;
  }
}
