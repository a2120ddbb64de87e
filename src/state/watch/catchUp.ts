// Serves the watchers that are behind. Each first tries the key index. The others read the history
// together: a round reads one limited piece, from the revision that one watcher needs, and serves all
// watchers whose position is in the piece. A revision with very many changes is a piece of its own,
// which takes several rounds. Clients take turns, however many watchers each has.
import { FairQueue } from "../../base/fairQueue.ts";
import type { RangeTree } from "../../base/rangeTree.ts";
import { rowKeyText } from "../../protocol/proto/row.ts";
import { isTombstone, rowOfStored } from "../mvcc/row.ts";
import type { Store } from "../mvcc/store.ts";
import { type EventCoding, KeyEvent } from "./event.ts";
import { Want } from "./flags.ts";
import { type IndexedEvents, type IndexedLimits, indexedEvents } from "./indexedCatchUp.ts";
import { Backlog, type EventMessage, messageRevisionsMax } from "./message.ts";
import { Pace, type WatchedRange, type Watcher } from "./watcher.ts";

/** A round ends with the revision in which it reaches one of these limits. */
export const roundRowsMax = 8192;
const roundBytesMax = 1 << 20;
/** A revision with more rows is long, and a round reads and encodes this many of them. */
const longRoundRowsMax = 256;
/** A revision with more bytes, previous pairs included, is long as well. */
export const bytesAtOnceMax = 4 << 20;
/** Limit of events in a round, each counted once for every span that contains its key. */
const roundMatchesMax = 65_536;
/** Most bytes that a round sends to streams; the remaining watchers wait for the next one. */
const roundSentBytesMax = 16 << 20;

/** A watcher takes about as long to look up as this many rows to visit. */
const lookupRows = 16;

export interface CatchUpHost {
  readonly roundRowsMax: number;
  readonly tree: RangeTree<WatchedRange>;
  readonly coding: EventCoding;
  /**
   * Sends what the stream accepts; if that is not all, the watcher leaves the queue.
   * @returns bytes sent.
   */
  send(watcher: Watcher, messages: readonly EventMessage[]): number;
  onCompacted(watcher: Watcher, floor: number): void;
  onCaughtUp(watcher: Watcher): void;
  /** The watcher has left the queue, and must be added again when its stream accepts messages. */
  onBlocked(watcher: Watcher): void;
  /** Called after watchers have advanced. */
  onDistributed(): void;
}

/** A part of the history: the revisions from `from` to `last`. */
class HistoryChunk {
  readonly store: Store;
  readonly from: number;
  /** Ends the hold that keeps these revisions from being compacted. */
  readonly end: () => void;
  readonly spans: WatchedRange[] = [];
  /** Those of them with a watcher that wants previous pairs. */
  readonly rangesWithPrevKv = new Set<WatchedRange>();
  last: number;
  /** Position of the next row. */
  position: { readonly main: number; readonly sub: number };
  /** Whether it is one revision that is too long for one round. */
  isOversizedRevision = false;
  isRead = false;
  revisions = 0;
  rows = 0;
  bytes = 0;
  matches = 0;
  /** Watchers that were added after the piece was started. They get none of it. */
  readonly lateWatchers = new Set<Watcher>();

  constructor(store: Store, from: number) {
    this.store = store;
    this.from = from;
    this.end = store.hold(from);
    this.last = store.revision;
    this.position = { main: from, sub: 0 };
  }

  /** Leaves out a revision that turned out to be long; the piece consists of it if it is the first. */
  onLongRevision(main: number): void {
    for (const { catchUpBacklog: found } of this.spans) {
      while (found?.events.at(-1)?.revision === main) found.events.pop();
    }
    this.isOversizedRevision = this.revisions === 1;
    this.last = this.isOversizedRevision ? main : main - 1;
  }

  /** Whether the piece must end with the current revision. */
  isFull(rowsMax: number): boolean {
    return (
      this.revisions === messageRevisionsMax ||
      this.rows >= rowsMax ||
      this.bytes >= roundBytesMax ||
      this.matches >= roundMatchesMax
    );
  }
}

export class CatchUp {
  readonly #host: CatchUpHost;
  /** The longest-waiting watcher is first. */
  readonly #queue = new Set<Watcher>();
  /** Watchers that have not tried the index yet. The queue may also contain some that have left. */
  readonly #arrivals = new Set<Watcher>();
  readonly #arrivalOrder = new FairQueue<Watcher>(16 * lookupRows, () => lookupRows);
  readonly #indexedLimits: IndexedLimits;
  /** For each client, the number of the last piece that began at one of its watchers. */
  readonly #lastPieces = new Map<unknown, number>();
  #pieceCount = 0;
  /** The piece that is partly read. */
  #chunk: HistoryChunk | undefined;

  constructor(host: CatchUpHost) {
    this.#host = host;
    this.#indexedLimits = {
      keysMax: Math.ceil(host.roundRowsMax / 8),
      changesMax: 32 * this.#longRowsMax,
      eventsMax: this.#longRowsMax,
      bytesMax: roundBytesMax,
    };
  }

  get hasWork(): boolean {
    return this.#arrivalOrder.length > 0 || this.#queue.size > 0 || this.#chunk !== undefined;
  }

  add(watcher: Watcher): void {
    this.#arrivals.add(watcher);
    const key = watcher.stream.clientKey as string | object;
    this.#arrivalOrder.push({ group: key, connection: key }, watcher);
  }

  delete(watcher: Watcher): void {
    this.#arrivals.delete(watcher);
    this.#queue.delete(watcher);
  }

  /**
   * Serves some watchers from the index, and one piece of history.
   * @returns true if another round has work to do now.
   */
  round(store: Store): boolean {
    if (this.#arrivalOrder.length > 0) this.#serveArrivals(store);
    return this.#servePiece(store) || this.#arrivalOrder.length > 0;
  }

  #serveArrivals(store: Store): void {
    const { coding } = this.#host;
    let [rows, bytes] = [0, 0];
    while (rows < roundRowsMax && bytes < roundBytesMax) {
      const watcher = this.#arrivalOrder.shift();
      if (watcher === undefined) break;
      rows += lookupRows;
      if (!this.#arrivals.delete(watcher)) continue;
      // Without the history, the watcher is cancelled, unless a hold protects it.
      if (watcher.next < store.compactedRevision) {
        this.#enqueue(watcher);
        continue;
      }
      const found = indexedEvents(store, watcher, { coding, limits: this.#indexedLimits });
      const visited = found.visited + lookupRows * found.backlog.events.length;
      this.#arrivalOrder.charge(visited);
      rows += visited;
      bytes += found.bytes;
      this.#sendIndexed(watcher, found, store.revision);
    }
    this.#host.onDistributed();
  }

  #sendIndexed(watcher: Watcher, { backlog, last }: IndexedEvents, revision: number): void {
    this.#host.send(watcher, backlog.messages(watcher, this.#host.coding, revision));
    if (watcher.pace === Pace.parked) return;
    watcher.next = Math.max(watcher.next, last + 1);
    if (watcher.next > revision) this.#host.onCaughtUp(watcher);
    else if (watcher.stream.stalled) this.#host.onBlocked(watcher);
    else if (backlog.events.length > 0) this.add(watcher);
    else this.#enqueue(watcher);
  }

  #enqueue(watcher: Watcher): void {
    this.#queue.add(watcher);
    this.#chunk?.lateWatchers.add(watcher);
  }

  /** @returns true if there is more to do now. */
  #servePiece(store: Store): boolean {
    if (this.#chunk !== undefined && this.#chunk.store !== store) this.#drop(this.#chunk);
    if (this.#queue.size === 0) {
      if (this.#chunk !== undefined) this.#drop(this.#chunk);
      this.#lastPieces.clear();
      return false;
    }
    const chunk = this.#chunk ?? this.#begin(store);
    if (chunk === undefined) return false;
    this.#chunk = chunk;
    if (!chunk.isRead)
      chunk.isRead = chunk.isOversizedRevision ? this.#readLong(chunk) : this.#read(chunk);
    if (!chunk.isRead) return true;
    const isServed = this.#distribute(chunk, store.revision);
    // Keep a long piece for the remaining watchers, since reading it again takes many rounds.
    if (isServed || !chunk.isOversizedRevision) this.#drop(chunk);
    this.#host.onDistributed();
    return this.#queue.size > 0;
  }

  #begin(store: Store): HistoryChunk | undefined {
    this.#cancelBelow(store.compactedRevision);
    const watcher = this.#nextInTurn();
    if (watcher === undefined) return undefined;
    if (this.#lastPieces.size > 2 * this.#queue.size + 16) this.#lastPieces.clear();
    this.#lastPieces.set(watcher.stream.clientKey, ++this.#pieceCount);
    return new HistoryChunk(store, watcher.next);
  }

  /** The longest-waiting watcher of the client that has waited longest. */
  #nextInTurn(): Watcher | undefined {
    let next: Watcher | undefined;
    let oldestPiece = Number.POSITIVE_INFINITY;
    for (const watcher of this.#queue) {
      const piece = this.#lastPieces.get(watcher.stream.clientKey) ?? 0;
      if (piece < oldestPiece) [next, oldestPiece] = [watcher, piece];
    }
    return next;
  }

  #drop(chunk: HistoryChunk): void {
    chunk.end();
    for (const span of chunk.spans) span.catchUpBacklog = undefined;
    this.#chunk = undefined;
  }

  /** Cancels watchers that need compacted revisions; they get no further events. */
  #cancelBelow(floor: number): void {
    for (const watcher of this.#queue) {
      if (watcher.next < floor) this.#host.onCompacted(watcher, floor);
    }
  }

  get #longRowsMax(): number {
    return Math.min(this.#host.roundRowsMax, longRoundRowsMax);
  }

  /** @returns false if the piece starts with a long revision. */
  #read(chunk: HistoryChunk): boolean {
    if (chunk.from > chunk.last) return true;
    let current = 0;
    chunk.store.history(chunk.position, (main, sub, stored) => {
      if (main !== current) {
        if (chunk.isFull(this.#host.roundRowsMax)) {
          chunk.last = main - 1;
          return false;
        }
        current = main;
        chunk.revisions++;
      }
      if (sub >= this.#longRowsMax || chunk.bytes >= bytesAtOnceMax) {
        chunk.onLongRevision(main);
        return false;
      }
      this.#find(chunk, main, stored);
      return true;
    });
    return !chunk.isOversizedRevision;
  }

  /** @returns false if the next round must continue. */
  #readLong(chunk: HistoryChunk): boolean {
    let isComplete = true;
    chunk.rows = chunk.bytes = 0;
    chunk.store.history(chunk.position, (main, sub, stored) => {
      if (main > chunk.last) return false;
      isComplete = chunk.rows < this.#longRowsMax && chunk.bytes < roundBytesMax;
      if (isComplete) this.#find(chunk, main, stored);
      else chunk.position = { main, sub };
      return isComplete;
    });
    return isComplete;
  }

  /** Gives the event of a row to the spans that contain its key. */
  #find(chunk: HistoryChunk, revision: number, stored: Uint8Array): void {
    const { coding } = this.#host;
    const borrowed = rowOfStored(stored);
    const key = rowKeyText(borrowed);
    const kind = isTombstone(stored) ? "delete" : "put";
    let event: KeyEvent | undefined;
    this.#host.tree.visit(key, (span) => {
      if (span.behind.length === 0) return;
      if (event === undefined) chunk.bytes += stored.length;
      event ??= new KeyEvent({ revision, kind, key, row: Buffer.from(borrowed) });
      if (span.catchUpBacklog !== undefined) span.catchUpBacklog.events.push(event);
      else {
        span.catchUpBacklog = new Backlog([event]);
        chunk.spans.push(span);
        if (span.behind.some(wantsPrevious)) chunk.rangesWithPrevKv.add(span);
      }
      chunk.matches++;
      // Encode now, since the previous pair counts for the size of the round.
      const withPrevious = chunk.rangesWithPrevKv.has(span);
      if (withPrevious || chunk.isOversizedRevision)
        chunk.bytes += event.encoded(withPrevious, coding).length - event.row.length;
      if (!chunk.isOversizedRevision) return;
      const isFull =
        span.catchUpBacklog.events.length >= this.#longRowsMax || chunk.bytes >= roundBytesMax;
      if (isFull) span.catchUpBacklog.pack(span.behind, coding);
    });
    chunk.rows++;
  }

  /** @returns false if some watchers have to wait for the next round. */
  #distribute({ from, last, lateWatchers: late }: HistoryChunk, revision: number): boolean {
    const ready: Watcher[] = [];
    for (const watcher of this.#queue) {
      const { next } = watcher;
      if (late.has(watcher)) continue;
      if ((next >= from && next <= last + 1) || next > revision) ready.push(watcher);
    }
    let sentBytes = 0;
    for (const watcher of ready) {
      if (sentBytes >= roundSentBytesMax) return false;
      sentBytes += this.#advance(watcher, last, revision);
    }
    return true;
  }

  #advance(watcher: Watcher, last: number, revision: number): number {
    const messages =
      watcher.span.catchUpBacklog?.messages(watcher, this.#host.coding, revision) ?? [];
    const sentBytes = this.#host.send(watcher, messages);
    // Its stream stopped accepting, so the watcher is parked at its position.
    if (watcher.pace === Pace.parked) return sentBytes;
    watcher.next = Math.max(watcher.next, last + 1);
    this.#queue.delete(watcher);
    if (watcher.next > revision) this.#host.onCaughtUp(watcher);
    else this.#queue.add(watcher);
    return sentBytes;
  }
}

const wantsPrevious = ({ wants }: Watcher): boolean => (wants & Want.prevKv) !== 0;
