// Divides the memory for receive windows among the HTTP/2 connections.
//
// All connections may start to send at once, so each begins with an equal share. One that is limited by
// this share becomes a sender, and divides the memory only with the other senders. It keeps its larger
// windows when it falls idle. If many former senders then start at once, the accounts of requests limit
// the memory (clientMemory.ts).

/** One connection alone must leave space for those that come later. */
const sharesMin = 8;
/** A connection counts as a sender for at least this long. */
const senderMsMin = 900;

export class WindowShares {
  /** The share of a connection that is not a sender. */
  equalBytes = 0;
  readonly #bytesMax: () => number;
  /** The senders of this period, and those that were senders only in the previous one. */
  #senders = new Set<object>();
  #earlierSenders = new Set<object>();
  #periodStartMs = Number.NEGATIVE_INFINITY;

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  divideAmong(connections: number): void {
    this.equalBytes = this.#shareAmong(connections);
  }

  /** Counts the connection as a sender. @returns its share. */
  addSender(connection: object): number {
    this.#earlierSenders.delete(connection);
    this.#senders.add(connection);
    return this.#shareAmong(this.#senders.size + this.#earlierSenders.size);
  }

  remove(connection: object): void {
    this.#senders.delete(connection);
    this.#earlierSenders.delete(connection);
  }

  /** Call it about once per second. */
  sweep(nowMs: number): void {
    if (nowMs - this.#periodStartMs < senderMsMin) return;
    this.#periodStartMs = nowMs;
    this.#earlierSenders = this.#senders;
    this.#senders = new Set();
  }

  #shareAmong(connections: number): number {
    return Math.floor(this.#bytesMax() / Math.max(sharesMin, connections));
  }
}
