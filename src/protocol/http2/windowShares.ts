// Divides the memory for receive windows among the HTTP/2 connections.
//
// All connections may start to send at once, so each begins with an equal share. One that is
// limited by this share becomes a sender, and divides the memory only with the other senders. It
// keeps its larger window when it falls idle, so all enlargements together are limited to a pool of
// their own. The equal share does not depend on that pool.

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
  /** What each connection may send beyond the equal share, and the sum. */
  readonly #enlargements = new Map<object, number>();
  #enlargedBytes = 0;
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

  /**
   * A connection gets only a part of what the others have left, so a few cannot empty the pool.
   * @returns its enlargement: at most `wantedBytes`.
   */
  enlarge(connection: object, wantedBytes: number): number {
    const heldBytes = this.#enlargements.get(connection) ?? 0;
    const freeBytes = this.#bytesMax() - this.#enlargedBytes + heldBytes;
    const bytes = Math.max(0, Math.min(wantedBytes, Math.floor(freeBytes / sharesMin)));
    if (bytes > heldBytes) this.#setEnlargement(connection, bytes);
    return bytes;
  }

  /** Returns the connection's enlargement to the pool, except for what it can still send. */
  release(connection: object, unusedBytes: number): void {
    const heldBytes = this.#enlargements.get(connection);
    if (heldBytes !== undefined && unusedBytes < heldBytes) {
      this.#setEnlargement(connection, Math.max(0, unusedBytes));
    }
  }

  remove(connection: object): void {
    this.release(connection, 0);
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

  #setEnlargement(connection: object, bytes: number): void {
    this.#enlargedBytes += bytes - (this.#enlargements.get(connection) ?? 0);
    if (bytes > 0) this.#enlargements.set(connection, bytes);
    else this.#enlargements.delete(connection);
  }

  #shareAmong(connections: number): number {
    return Math.floor(this.#bytesMax() / Math.max(sharesMin, connections));
  }
}
