// The receive window of a connection, which is replenished in batches.
import { initialWindowBytes } from "./frames.ts";

/** Tracks how much the peer may still send on the connection. */
export class ConnectionWindow {
  #sizeBytes = initialWindowBytes;
  #leftBytes = initialWindowBytes;
  /** Whether the window should be replenished, usually because half is used. */
  isLow = false;
  /** What the peer has sent beyond the expected bytes, since the owner last reset this number. */
  demandBytes = 0;
  /** What the peer is about to send. The owner lowers it if a message is abandoned. */
  expectedBytes = 0;

  get leftBytes(): number {
    return this.#leftBytes;
  }

  /** The peer is about to send this much, and should not have to wait for the window halfway. */
  expect(bytes: number): void {
    this.expectedBytes += bytes;
    this.isLow ||= this.expectedBytes > this.#leftBytes;
  }

  /** @returns false if the peer exceeded the window. */
  take(bytes: number): boolean {
    this.#leftBytes -= bytes;
    const expected = Math.min(bytes, this.expectedBytes);
    this.expectedBytes -= expected;
    this.demandBytes += bytes - expected;

    this.isLow ||= this.#leftBytes * 2 <= this.#sizeBytes;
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
