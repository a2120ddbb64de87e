// The receive window of a connection, which is replenished in batches.
import { initialWindowBytes } from "./frames.ts";

/** Tracks how much the peer may still send on the connection. */
export class ConnectionWindow {
  readonly #sizeBytes: number;
  #leftBytes: number;
  /** Whether half is used, so that the window should be replenished. */
  isLow = false;

  constructor(sizeBytes: number) {
    this.#sizeBytes = Math.max(sizeBytes, initialWindowBytes);
    this.#leftBytes = this.#sizeBytes;
  }

  /** Increment of the first WINDOW_UPDATE, on top of the protocol's initial window. */
  get openingBytes(): number {
    return this.#sizeBytes - initialWindowBytes;
  }

  /** @returns false if the peer exceeded the window. */
  take(bytes: number): boolean {
    this.#leftBytes -= bytes;
    this.isLow = this.#leftBytes * 2 <= this.#sizeBytes;
    return this.#leftBytes >= 0;
  }

  /** @returns the increment to announce. */
  replenish(): number {
    this.isLow = false;
    const increment = this.#sizeBytes - this.#leftBytes;
    this.#leftBytes = this.#sizeBytes;
    return increment;
  }
}
