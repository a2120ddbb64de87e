// Measures a response while its rows are read, so that one above the limit is not read completely.
import { errResponseTooLarge } from "../../../base/errors.ts";

export class ResponseBytes {
  bytes = 0;
  protected readonly bytesMax: number;

  /** @param bytesMax limits all rows in the response, over all its ranges. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /**
   * Counts a row.
   * @param _read the same row as it was read, with its value.
   * @throws {EtcdError} if the response becomes too large.
   */
  add(row: Uint8Array, _read?: Uint8Array): void {
    this.bytes += row.length;
    this.expect(0);
  }

  /** @throws {EtcdError} if the response would be too large with this many more bytes. */
  expect(moreBytes: number): void {
    const bytes = this.bytes + moreBytes;
    if (bytes > this.bytesMax) throw errResponseTooLarge(bytes, this.bytesMax);
  }

  /** Called when a row had to be read from the disk. */
  onWait(): void {}
}

/** Whoever creates a `ReadAttempt` catches this, and starts the read again in steps. */
export const errNeedsSteps = new Error("the read is too long for one step");

/**
 * Aborts a single-step read that has read too many bytes, whether it returns them or not, or that
 * has waited for the disk.
 */
export class ReadAttempt extends ResponseBytes {
  #hasWaited = false;

  override add(row: Uint8Array, read = row): void {
    this.bytes += read.length;
    if (this.#hasWaited || this.bytes > this.bytesMax) throw errNeedsSteps;
  }

  override onWait(): void {
    this.#hasWaited = true;
  }
}
