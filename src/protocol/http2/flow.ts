// Receive windows: that of the connection, which is replenished in batches, and extra window lent to
// long messages.
import { Fifo } from "../../base/fifo.ts";
import { initialWindowBytes } from "./frames.ts";
import type { Http2Stream } from "./stream.ts";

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

/** Announces a larger window for a stream. */
export type Announce = (stream: Http2Stream, bytes: number) => void;

/**
 * Lends window to messages longer than the initial window, first come, first served. Each message
 * that was admitted can be completed, so that many long ones at once wait instead of blocking each
 * other.
 */
export class WindowLender {
  readonly #bytesMax: number;
  readonly #announce: Announce;
  readonly #waiting = new Fifo<{ readonly stream: Http2Stream; readonly bytes: number }>();
  #next: { readonly stream: Http2Stream; readonly bytes: number } | undefined;
  #lentBytes = 0;

  constructor(bytesMax: number, announce: Announce) {
    this.#bytesMax = bytesMax;
    this.#announce = announce;
  }

  request(stream: Http2Stream, bytes: number): void {
    stream.waitsForWindow = true;
    this.#waiting.push({ stream, bytes });
    this.#serve();
  }

  /** Counts the bytes as lent until `release`, without enlarging the window. */
  withhold(stream: Http2Stream, bytes: number): void {
    this.#lentBytes += bytes;
    stream.lentBytes += bytes;
  }

  /** The message is complete, or its stream was closed. */
  release(stream: Http2Stream): void {
    this.#lentBytes -= stream.lentBytes;
    stream.lentBytes = 0;
    this.#serve();
  }

  #serve(): void {
    for (;;) {
      this.#next ??= this.#waiting.shift();
      if (this.#next === undefined) return;
      const { stream, bytes } = this.#next;
      // A single loan is always granted, whatever the limit.
      const fits = this.#lentBytes === 0 || this.#lentBytes + bytes <= this.#bytesMax;
      if (!stream.closed && !fits) return;
      this.#next = undefined;
      stream.waitsForWindow = false;
      if (!stream.closed) this.#lend(stream, bytes);
    }
  }

  #lend(stream: Http2Stream, bytes: number): void {
    this.withhold(stream, bytes);
    stream.receiveWindow += bytes;
    this.#announce(stream, bytes);
  }
}
