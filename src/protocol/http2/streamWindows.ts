// The receive windows of a connection's streams. They limit the memory of unfinished requests by
// slowing the client.
//
// A stream may always have its initial window in memory. A longer message gets credit for the rest, first
// come, first served. The credit covers the whole message, so messages never block each other. Thousands
// of initial windows also add up, so a connection that holds too much gets a smaller initial window.
// Closing the connection's window instead could deadlock, since the client chooses the streams on
// which to spend it, and would block its lease renewals.

import { Fifo } from "../../base/fifo.ts";
import type { CreditPool, CreditWaiter } from "./creditPool.ts";
import { initialWindowBytes } from "./frames.ts";
import type { Http2Stream } from "./stream.ts";

/** Enough for lease renewals, and for most reads and watch requests. */
export const reducedWindowBytes = 2_048;

export interface StreamWindowsHost {
  readonly openStreams: ReadonlyMap<number, Http2Stream>;
  readonly credit: CreditPool;
  /** The initial window while the connection holds little. */
  usualBytes(): number;
  /** Whether the connections together hold so much that each with more than one window is heavy. */
  isMemoryShort(): boolean;
  /** Further messages wait while this much credit is granted. It falls when other connections need memory. */
  creditBytesMax(): number;
  announce(stream: Http2Stream, increment: number): void;
  announceInitial(bytes: number): void;
}

export class StreamWindows implements CreditWaiter {
  readonly #host: StreamWindowsHost;
  #waiting = new Fifo<Http2Stream>();
  #creditBytes = 0;
  /** As last announced. */
  initialBytes = initialWindowBytes;

  constructor(host: StreamWindowsHost) {
    this.#host = host;
  }

  /** Enlarges the stream's window as far as its present message needs, now or later. */
  update(stream: Http2Stream): void {
    const { initialBytes } = this;
    // Without credit, stored bytes and remaining window together stay within the initial window.
    // Some clients need one byte of window to end the stream.
    const freeBytes = Math.max(
      initialBytes - stream.bufferedBytes,
      stream.missingBytes > 0 ? 0 : 1,
    );
    const increment = freeBytes - this.#windowOf(stream);
    const lacking = this.#lackingBytes(stream);
    if (lacking <= 0) {
      if (increment * 2 >= initialBytes) this.#enlarge(stream, increment);
    } else if (lacking <= increment) this.#enlarge(stream, increment);
    else if (stream.creditBytes > 0) this.#grant(stream, lacking);
    else if (!stream.waitsForWindow) {
      stream.waitsForWindow = true;
      this.#waiting.push(stream);
      this.#serve();
    }
  }

  /** Counts the bytes as credit until `release`, without enlarging the window. */
  withhold(stream: Http2Stream, bytes: number): void {
    this.#creditBytes += bytes;
    this.#host.credit.add(bytes);
    stream.creditBytes += bytes;
  }

  /** The message is complete, or its stream was closed. */
  release(stream: Http2Stream): void {
    const { creditBytes } = stream;
    this.#creditBytes -= creditBytes;
    stream.creditBytes = 0;
    this.#host.credit.release(creditBytes);
    this.#serve();
  }

  onTurn(): void {
    this.#serve();
  }

  /** Announces the initial window if it differs from the protocol's. */
  start(): void {
    this.#setInitial(this.#host.usualBytes());
  }

  /** @param requestBytes the memory that the connection's requests use now. */
  reduceIfHeavy(requestBytes: number): void {
    if (this.initialBytes === reducedWindowBytes || requestBytes <= initialWindowBytes) return;
    if (requestBytes <= 2 * this.#host.creditBytesMax() && !this.#host.isMemoryShort()) return;
    this.#setInitial(reducedWindowBytes);
    // The change also shrinks the windows of open streams (RFC 9113, 6.9.2).
    for (const stream of this.#host.openStreams.values())
      if (!stream.remoteEnded) this.update(stream);
  }

  /** Restores the initial window if the connection holds little. Call it about once per second. */
  sweep(requestBytes: number): void {
    this.#forgetClosed();
    this.#serve();
    const usualBytes = this.#host.usualBytes();
    if (this.initialBytes >= usualBytes || this.#waiting.length > 0) return;
    const lightBytesMax = this.#host.isMemoryShort() ? 0 : this.#host.creditBytesMax();
    if (requestBytes <= lightBytesMax) this.#setInitial(usualBytes);
  }

  // They would accumulate behind a message whose client does not finish it.
  #forgetClosed(): void {
    if (this.#waiting.length <= 2 * this.#host.openStreams.size) return;
    const open = new Fifo<Http2Stream>();
    this.#waiting.visit((stream) => {
      if (!stream.closed) open.push(stream);
    });
    this.#waiting = open;
  }

  #setInitial(bytes: number): void {
    if (bytes === this.initialBytes) return;
    this.initialBytes = bytes;
    this.#host.announceInitial(bytes);
  }

  // `receiveWindow` ignores the reduction, so that data already on its way is no violation.
  #windowOf(stream: Http2Stream): number {
    return stream.receiveWindow - (initialWindowBytes - this.initialBytes);
  }

  #lackingBytes(stream: Http2Stream): number {
    return Math.max(1, stream.missingBytes) - this.#windowOf(stream);
  }

  #serve(): void {
    const { credit } = this.#host;
    for (let stream = this.#waiting.first; stream !== undefined; stream = this.#waiting.first) {
      const isOver = stream.closed || stream.remoteEnded || stream.missingBytes === 0;
      const bytes = isOver ? 0 : this.#lackingBytes(stream);
      // A single message always gets credit, whatever the limit.
      const fits =
        this.#creditBytes === 0 || this.#creditBytes + bytes <= this.#host.creditBytesMax();
      if (bytes > 0 && !fits) break;
      // What has arrived also counts, or the complete messages would exceed the shared limit.
      const receivedBytes = stream.bufferedBytes;
      if (bytes > 0 && !credit.mayGrant(this, receivedBytes + bytes)) return;
      this.#waiting.shift();
      stream.waitsForWindow = false;
      if (bytes <= 0) continue;
      this.withhold(stream, receivedBytes);
      this.#grant(stream, bytes);
    }
    credit.withdraw(this);
  }

  #grant(stream: Http2Stream, bytes: number): void {
    this.withhold(stream, bytes);
    this.#enlarge(stream, bytes);
  }

  #enlarge(stream: Http2Stream, bytes: number): void {
    stream.receiveWindow += bytes;
    this.#host.announce(stream, bytes);
  }
}
