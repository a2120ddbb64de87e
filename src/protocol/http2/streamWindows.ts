// The receive windows of a connection and its streams. They limit the memory of unfinished requests by
// slowing the client.
//
// A stream may always have its initial window in memory. A longer message gets credit for the rest, first
// come, first served. The credit covers the whole message, so messages never block each other. Thousands
// of initial windows also add up, so a connection that holds too much gets a smaller initial window.
// Closing the connection's window instead could deadlock, since the client chooses the streams on
// which to spend it, and would block its lease renewals.
//
// Credit costs a round trip. A connection that sends one long message at a time therefore gets an advance:
// the announced initial window is larger than the one with which credit is computed.

import { type ClientMemory, reducedWindowBytes, streamWindowOf } from "./clientMemory.ts";
import type { CreditWaiter } from "./creditPool.ts";
import type { ConnectionWindow } from "./flow.ts";
import { initialWindowBytes, Setting } from "./frames.ts";
import type { Output } from "./output.ts";
import type { Http2Stream } from "./stream.ts";
import type { StreamTable } from "./streamTable.ts";
import type { WindowHolder } from "./windowShares.ts";

export interface StreamWindowsParts {
  readonly window: ConnectionWindow;
  readonly streams: StreamTable;
  readonly memory: ClientMemory;
  readonly out: Output;
  readonly onOutput: () => void;
}

export class StreamWindows implements CreditWaiter, WindowHolder {
  readonly #parts: StreamWindowsParts;
  /** Longest-waiting first. */
  readonly #waiting = new Set<Http2Stream>();
  #creditBytes = 0;
  /** Why the initial window is the least one, if the connection's share would allow more. */
  #reducedAs: "heavy" | "withdrawn" | undefined;
  /** As last announced, without the advance. */
  initialBytes = initialWindowBytes;
  #advanceBytes = 0;
  /** The largest so far, since data may be on its way when an advance ends. */
  advanceBytesMax = 0;
  /** Whether its requests have used too much memory for an advance since the last sweep. */
  #isBusy = false;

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
    const increment = freeBytes - this.#windowOf(stream);
    const lacking = this.#lackingBytes(stream);
    if (lacking <= 0) {
      if (increment * 2 >= initialBytes) this.#enlarge(stream, increment);
    } else if (lacking <= increment) this.#enlarge(stream, increment);
    else if (stream.creditBytes > 0) this.#grant(stream, lacking);
    else if (!stream.waitsForWindow) {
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
    const equalBytes = Math.max(initialWindowBytes, memory.connectionWindowBytes);
    const isSender = 2 * window.demandBytes >= equalBytes;
    const share = isSender ? memory.windows.addSender(this) : 0;
    const bytes = memory.hasSpareWindow ? Math.min(memory.limits.connectionWindowBytes, share) : 0;
    out.windowUpdate(0, window.replenish(Math.max(equalBytes, bytes)));
    if (bytes <= equalBytes) return;
    memory.windows.lend(this, window.sizeBytes);
    memory.windows.withdrawExcess();
  }

  /** Raises the initial window if it is too small for the stream's message only because of idle connections. */
  raiseIfLimiting(stream: Http2Stream): void {
    if (this.initialBytes === initialWindowBytes || this.#reducedAs === "heavy") return;
    if (stream.bufferedBytes + stream.missingBytes < this.initialBytes / 2) return;
    const { memory, window } = this.#parts;
    const share = memory.windows.addSender(this);
    const bytes = streamWindowOf(share);
    if (bytes <= this.initialBytes || memory.isShort) return;
    if (window.sizeBytes > share && !memory.windows.mayLend(window.sizeBytes)) return;
    this.#reducedAs = undefined;
    this.#setInitial(bytes);
    memory.windows.lend(this, window.sizeBytes);
  }

  /** Call it when a message with credit is complete, so that the next one need not wait for credit. */
  advanceFor(messageBytes: number): void {
    if (this.#isBusy || this.#creditBytes > 0 || this.initialBytes < initialWindowBytes) return;
    const { memory, window } = this.#parts;
    const bytes = 2 ** Math.ceil(Math.log2(messageBytes));
    if (bytes > Math.min(window.sizeBytes, memory.windows.addSender(this)) || memory.isShort)
      return;
    // An advance admits two connection windows without credit: one until it ends, and one in transit.
    const countMax = Math.floor(
      memory.credit.bytesMax() / (2 * memory.limits.connectionWindowBytes),
    );
    if (!memory.windows.takeAdvance(this, Math.max(1, countMax))) this.endAdvance();
    else this.#setInitial(initialWindowBytes, Math.max(bytes, this.#advanceBytes));
  }

  endAdvance(): void {
    this.#setInitial(this.initialBytes);
  }

  onWithdrawn(): void {
    this.#reduce(this.#reducedAs ?? "withdrawn");
  }

  close(): void {
    this.#parts.memory.windows.remove(this);
  }

  /** @param requestBytes the memory that the connection's requests use now. */
  reduceIfHeavy(requestBytes: number): void {
    if (this.#reducedAs === "heavy" || requestBytes <= initialWindowBytes) return;
    const { memory } = this.#parts;
    this.#isBusy ||= requestBytes > memory.limits.connectionWindowBytes;
    if (requestBytes > 2 * this.#creditBytesMax || memory.isShort) this.#reduce("heavy");
    else if (this.#isBusy) this.endAdvance();
  }

  #reduce(reason: "heavy" | "withdrawn"): void {
    this.#reducedAs = reason;
    this.#setInitial(reducedWindowBytes);
    // The change also shrinks the windows of open streams (RFC 9113, 6.9.2).
    for (const stream of this.#parts.streams.open.values())
      if (!stream.remoteEnded) this.update(stream);
  }

  /** Restores the initial window if the connection holds little. Call it about once per second. */
  sweep(requestBytes: number): void {
    this.onTurn();
    const { memory, window } = this.#parts;
    window.demandBytes = 0;
    this.#isBusy = false;
    if (this.initialBytes === initialWindowBytes || this.#waiting.size > 0) return;
    if (requestBytes > (memory.isShort ? 0 : this.#creditBytesMax)) return;
    const equalBytes = Math.max(initialWindowBytes, memory.connectionWindowBytes);
    if (this.#reducedAs === "withdrawn" && window.sizeBytes > equalBytes) return;
    this.#reducedAs = undefined;
    this.#setInitial(Math.max(this.initialBytes, memory.streamWindowBytes));
  }

  /** Further messages wait while this much credit is granted. It falls when other connections need memory. */
  get #creditBytesMax(): number {
    const { limits, credit, unfinishedRequests } = this.#parts.memory;
    const share = credit.bytesMax() / Math.max(1, unfinishedRequests.activeCount);
    return Math.min(limits.creditBytesPerConnectionMax, share);
  }

  #setInitial(bytes: number, advanceBytes = 0): void {
    if (bytes === this.initialBytes && advanceBytes === this.#advanceBytes) return;
    this.initialBytes = bytes;
    this.#advanceBytes = advanceBytes;
    this.advanceBytesMax = Math.max(this.advanceBytesMax, advanceBytes);
    this.#parts.out.settings([[Setting.initialWindowSize, bytes + advanceBytes]]);
    this.#parts.onOutput();
  }

  // `receiveWindow` ignores the reduction, so that data already on its way is no violation.
  #windowOf(stream: Http2Stream): number {
    return stream.receiveWindow - (initialWindowBytes - this.initialBytes);
  }

  #lackingBytes(stream: Http2Stream): number {
    return Math.max(1, stream.missingBytes) - this.#windowOf(stream);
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
