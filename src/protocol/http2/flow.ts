// The receive window of a connection, which is replenished in batches.
import { initialWindowBytes } from "./frames.ts";

/** Tracks how much the peer may still send on the connection. */
export class ConnectionWindow {
  #sizeBytes = initialWindowBytes;
  #leftBytes = initialWindowBytes;
  /** Whether half is used, so that the window should be replenished. */
  isLow = false;

  /** @returns false if the peer exceeded the window. */
  take(bytes: number): boolean {
    this.#leftBytes -= bytes;
    this.isLow = this.#leftBytes * 2 <= this.#sizeBytes;
    return this.#leftBytes >= 0;
  }

  /**
   * @param sizeBytes the size of the window from now on.
   * @returns the increment to announce.
   */
  replenish(sizeBytes: number): number {
    this.isLow = false;
    // Window that was announced cannot be withdrawn, and an increment must not be 0.
    this.#sizeBytes = Math.max(sizeBytes, initialWindowBytes, this.#leftBytes + 1);
    const increment = this.#sizeBytes - this.#leftBytes;
    this.#leftBytes = this.#sizeBytes;
    return increment;
  }
}
