// Divides the memory for receive windows among the HTTP/2 connections.
//
// All connections may start to send at once, so each begins with an equal share. One that is limited by
// this share becomes a sender, and divides the memory only with the other senders. It keeps its larger
// windows when it falls idle, until newer senders need the memory. A connection's window cannot be taken
// back, so it then gets the least initial window for its streams instead.

export interface WindowHolder {
  /** It must reduce its windows until it is a sender again. */
  onWithdrawn(): void;
  /** It must end its advance (streamWindows.ts), which another connection needs. */
  endAdvance(): void;
}

/** One connection alone must leave space for those that come later. */
const sharesMin = 8;
/** A connection counts as a sender for at least this long. */
const senderMsMin = 900;
/** Idle connections may keep all of the memory until the next sweep, so senders may exceed it by half. */
const lentFactorMax = 1.5;

export class WindowShares {
  /** The share of a connection that is not a sender. */
  equalBytes = 0;
  readonly #bytesMax: () => number;
  /** The senders of this period, and those that were senders only in the previous one. */
  #senders = new Set<WindowHolder>();
  #earlierSenders = new Set<WindowHolder>();
  #periodStartMs = Number.NEGATIVE_INFINITY;
  /** What connections have beyond the equal share, oldest first. */
  readonly #loans = new Map<WindowHolder, number>();
  #lentBytes = 0;
  readonly #advances = new Set<WindowHolder>();

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  divideAmong(connections: number): void {
    this.equalBytes = this.#shareAmong(connections);
  }

  /** Counts the connection as a sender. @returns its share. */
  addSender(holder: WindowHolder): number {
    this.#earlierSenders.delete(holder);
    this.#senders.add(holder);
    return this.#shareAmong(this.#senders.size + this.#earlierSenders.size);
  }

  /** Whether a sender may use a window that is left from earlier, and larger than its share. */
  mayLend(windowBytes: number): boolean {
    return this.#lentBytes + windowBytes <= lentFactorMax * this.#bytesMax();
  }

  /** Records how much a sender may now send at once. */
  lend(holder: WindowHolder, windowBytes: number): void {
    this.#endLoan(holder);
    const bytes = windowBytes - this.equalBytes;
    if (bytes <= 0) return;
    this.#loans.set(holder, bytes);
    this.#lentBytes += bytes;
  }

  /** Takes one of `countMax` advances, if necessary from an idle connection. @returns false if all are in use. */
  takeAdvance(holder: WindowHolder, countMax: number): boolean {
    this.#advances.delete(holder);
    for (const other of this.#advances) {
      if (this.#advances.size < countMax) break;
      if (this.#senders.has(other) || this.#earlierSenders.has(other)) continue;
      this.#advances.delete(other);
      other.endAdvance();
    }
    if (this.#advances.size >= countMax) return false;
    this.#advances.add(holder);
    return true;
  }

  remove(holder: WindowHolder): void {
    this.#advances.delete(holder);
    this.#senders.delete(holder);
    this.#earlierSenders.delete(holder);
    this.#endLoan(holder);
  }

  /** Call it about once per second. */
  sweep(nowMs: number): void {
    if (nowMs - this.#periodStartMs < senderMsMin) return;
    this.#periodStartMs = nowMs;
    this.#earlierSenders = this.#senders;
    this.#senders = new Set();
    this.withdrawExcess(this.#earlierSenders);
  }

  /** Ends the oldest loans until the others fit into the memory. */
  withdrawExcess(exempt?: ReadonlySet<WindowHolder>): void {
    for (const holder of this.#loans.keys()) {
      if (this.#lentBytes <= this.#bytesMax()) return;
      if (exempt?.has(holder)) continue;
      this.#endLoan(holder);
      holder.onWithdrawn();
    }
  }

  #endLoan(holder: WindowHolder): void {
    this.#lentBytes -= this.#loans.get(holder) ?? 0;
    this.#loans.delete(holder);
  }

  #shareAmong(connections: number): number {
    return Math.floor(this.#bytesMax() / Math.max(sharesMin, connections));
  }
}
