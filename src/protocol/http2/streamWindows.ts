// The receive windows of a connection and its streams. They limit the memory of unfinished requests
// by slowing the client.
//
// A stream may always have its initial window in memory. A longer message gets credit for the rest,
// first come, first served. The credit covers the whole message, so messages never block each
// other. Thousands of initial windows also add up, so a connection that holds too much gets a
// smaller initial window. Closing the connection's window instead could deadlock, since the client
// chooses the streams on which to spend it, and would block its lease renewals.
//
// Only the requests that a connection holds now can reduce its initial window. What it or another
// connection has sent earlier never does, so on an idle member it is served like a new connection.

import {
  type ClientMemory,
  computeStreamWindow,
  reducedWindowBytes,
} from "../memory/clientMemory.ts";
import type { CreditWaiter } from "../memory/creditPool.ts";
import type { ConnectionWindow } from "./flow.ts";
import { initialWindowBytes, Setting } from "./frames.ts";
import type { Output } from "./output.ts";
import type { Http2Stream } from "./stream.ts";
import type { StreamTable } from "./streamTable.ts";

export interface StreamWindowsParts {
  readonly window: ConnectionWindow;
  readonly streams: StreamTable;
  readonly memory: ClientMemory;
  readonly out: Output;
  readonly onOutput: () => void;
}

/**
 * A sweep refills a connection's window only below this share of a new connection's, so that not
 * every request causes an update.
 */
const idleWindowShareMin = 15 / 16;

export class StreamWindows implements CreditWaiter {
  readonly #parts: StreamWindowsParts;
  /** The streams that wait for credit, in the order of their arrival. */
  readonly #waiting = new Set<Http2Stream>();
  #creditBytes = 0;
  /** Whether the initial window is the least one because the connection holds too much. */
  #isHeavy = false;
  /** The initial window of streams, as last announced. */
  initialBytes = initialWindowBytes;

  constructor(parts: StreamWindowsParts) {
    this.#parts = parts;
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
    const increment = freeBytes - this.#effectiveWindow(stream);
    const lackingBytes = this.#lackingBytes(stream);

    if (lackingBytes <= 0) {
      // The message fits already, so send an update only for at least half a window.
      if (increment * 2 >= initialBytes) this.#enlarge(stream, increment);
    } else if (lackingBytes <= increment) {
      // The message fits into a refilled window, without credit.
      this.#enlarge(stream, increment);
    } else if (stream.creditBytes > 0) {
      // A message that already has credit does not queue again.
      this.#grant(stream, lackingBytes);
    } else if (!stream.waitsForWindow) {
      stream.waitsForWindow = true;
      this.#waiting.add(stream);
      this.onTurn();
    }
  }

  /** Counts the bytes as credit until `release`, without enlarging the window. */
  withhold(stream: Http2Stream, bytes: number): void {
    this.#creditBytes += bytes;
    this.#parts.memory.credit.add(bytes);
    stream.creditBytes += bytes;
  }

  /** The message is complete, or its stream was closed. */
  release(stream: Http2Stream): void {
    const { creditBytes } = stream;
    this.#creditBytes -= creditBytes;
    stream.creditBytes = 0;
    stream.waitsForWindow = false;
    this.#waiting.delete(stream);
    this.#parts.memory.credit.release(creditBytes);
    this.onTurn();
  }

  /** Grants credit to the waiting messages, as far as the limits allow. */
  onTurn(): void {
    const { credit } = this.#parts.memory;
    for (const stream of this.#waiting) {
      const isOver = stream.remoteEnded || stream.missingBytes === 0;
      const bytes = isOver ? 0 : this.#lackingBytes(stream);
      if (bytes > 0) {
        // A single message always gets credit, whatever the limit.
        if (this.#creditBytes > 0 && this.#creditBytes + bytes > this.#creditBytesMax) break;
        // What has arrived also counts, or the complete messages would exceed the shared limit.
        if (!credit.mayGrant(this, stream.bufferedBytes + bytes)) return;
        this.withhold(stream, stream.bufferedBytes);
        this.#grant(stream, bytes);
      }

      this.#waiting.delete(stream);
      stream.waitsForWindow = false;
    }
    credit.withdraw(this);
  }

  /** Announces the windows that differ from the protocol's. */
  start(): void {
    this.#setInitial(this.#parts.memory.streamWindowBytes);
    this.replenish();
  }

  /** Refills the connection's window, and enlarges it if the peer uses it quickly. */
  replenish(): void {
    const { memory, window, out } = this.#parts;
    const equalBytes = this.#equalShareBytes;
    const { windows, limits, hasSpareWindow } = memory;
    const isSender = 2 * window.demandBytes >= equalBytes;
    const share = isSender ? Math.min(limits.connectionWindowBytes, windows.addSender(this)) : 0;
    windows.release(this, window.leftBytes - equalBytes);

    // The window for messages with credit is used up by them, so it needs nothing from the pool.
    window.expectedBytes = Math.min(window.expectedBytes, this.#creditBytes);
    const extraBytes = hasSpareWindow
      ? windows.enlarge(this, share - equalBytes) + window.expectedBytes
      : 0;
    const bytes = Math.min(limits.connectionWindowBytes, equalBytes + extraBytes);
    out.windowUpdate(0, window.replenish(Math.max(equalBytes, bytes)));
  }

  /** Raises the initial window if only idle connections make it too small for this message. */
  raiseIfLimiting(stream: Http2Stream): void {
    if (this.initialBytes === initialWindowBytes || this.#isHeavy) return;
    const messageBytes = stream.bufferedBytes + stream.missingBytes;
    // A message above the largest initial window needs credit in any case.
    if (messageBytes < this.initialBytes / 2 || messageBytes > initialWindowBytes) return;

    const { memory } = this.#parts;
    const bytes = computeStreamWindow(memory.windows.addSender(this));
    if (bytes > this.initialBytes && !memory.isShort) this.#setInitial(bytes);
  }

  close(): void {
    this.#parts.memory.windows.remove(this);
  }

  /** @param requestBytes the memory that the connection's requests use now. */
  reduceIfHeavy(requestBytes: number): void {
    if (this.#isHeavy || requestBytes <= initialWindowBytes) return;
    if (requestBytes <= 2 * this.#creditBytesMax && !this.#parts.memory.isShort) return;

    this.#isHeavy = true;
    this.#setInitial(reducedWindowBytes);
    // The change also shrinks the windows of open streams (RFC 9113, 6.9.2).
    for (const stream of this.#parts.streams.open.values()) {
      if (!stream.remoteEnded) this.update(stream);
    }
  }

  /**
   * Raises the windows to those of a new connection if this one holds little. Call it about once
   * per second.
   */
  sweep(requestBytes: number): void {
    this.onTurn();

    const { memory, window } = this.#parts;
    window.demandBytes = 0;
    memory.windows.release(this, window.leftBytes - this.#equalShareBytes);

    const holdsTooMuch =
      this.#waiting.size > 0 || requestBytes > (memory.isShort ? 0 : this.#creditBytesMax);
    if (holdsTooMuch) return;

    this.#isHeavy = false;
    this.#setInitial(Math.max(this.initialBytes, memory.streamWindowBytes));

    if (window.leftBytes >= idleWindowShareMin * this.#equalShareBytes) return;
    window.isLow = true;
    this.#parts.onOutput();
  }

  /** The window of a new connection. */
  get #equalShareBytes(): number {
    return Math.max(initialWindowBytes, this.#parts.memory.connectionWindowBytes);
  }

  /**
   * Further messages wait while this much credit is granted. It falls when other connections need
   * memory.
   */
  get #creditBytesMax(): number {
    const { limits, credit, unfinishedRequests } = this.#parts.memory;
    const share = credit.bytesMax() / Math.max(1, unfinishedRequests.activeCount);
    return Math.min(limits.creditBytesPerConnectionMax, share);
  }

  #setInitial(bytes: number): void {
    if (bytes === this.initialBytes) return;
    this.initialBytes = bytes;
    this.#parts.out.settings([[Setting.initialWindowSize, bytes]]);
    this.#parts.onOutput();
  }

  // `receiveWindow` ignores the reduction, so that data already on its way is no violation.
  #effectiveWindow(stream: Http2Stream): number {
    return stream.receiveWindow - (initialWindowBytes - this.initialBytes);
  }

  #lackingBytes(stream: Http2Stream): number {
    return Math.max(1, stream.missingBytes) - this.#effectiveWindow(stream);
  }

  #grant(stream: Http2Stream, bytes: number): void {
    this.withhold(stream, bytes);
    this.#parts.window.expect(stream.missingBytes);
    this.#enlarge(stream, bytes);
  }

  #enlarge(stream: Http2Stream, bytes: number): void {
    stream.receiveWindow += bytes;
    this.#parts.out.windowUpdate(stream.id, bytes);
    this.#parts.onOutput();
  }
}
