// Reads a limited part of the history of all keys, and collects its events for every range that has
// a lagging watcher. A revision with very many changes is a chunk of its own, and takes several steps.
import type { RangeTree } from "../../base/rangeTree.ts";
import { rowKeyText } from "../../protocol/proto/row.ts";
import { runBytes } from "../../storage/engine.ts";
import type { ReadAhead } from "../mvcc/readAhead.ts";
import { isTombstone, rowOfStored } from "../mvcc/row.ts";
import type { ListRow, RowCursor } from "../mvcc/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";
import { type EventCoding, KeyEvent } from "./event.ts";
import { Backlog, messageRevisionsMax } from "./message.ts";
import type { WatchedRange, Watcher } from "./watcher.ts";

/** A revision with more bytes, previous pairs included, is long. */
export const bytesAtOnceMax = 4 << 20;
/** Limit of events in a chunk, each counted once for every range that contains its key. */
const matchesMax = 65_536;

export interface ChunkOptions {
  readonly coding: EventCoding;
  /** A chunk ends with the revision in which it reaches one of these limits. */
  readonly rowsMax: number;
  readonly bytesMax: number;
  /** A revision with more rows is long, and a step reads and encodes this many of them. */
  readonly stepRowsMax: number;
  /** The memory for the events of one long revision. Default: no limit. */
  readonly revisionBytesMax?: number | undefined;
}

/** The events of some ranges in the revisions from `from` to `last`. */
export interface Chunk {
  readonly from: number;
  readonly last: number;
  readonly backlogs: ReadonlyMap<WatchedRange, Backlog>;
}

export class HistoryChunk implements Chunk {
  readonly from: number;
  last: number;
  /** A range that is missing has no events. */
  readonly backlogs = new Map<WatchedRange, Backlog>();
  /** Whether it is one revision that is too long for one step. */
  isOversizedRevision = false;
  /** Set if a long revision is too large for all ranges at once. The others need a chunk of their own. */
  onlyRange: WatchedRange | undefined;
  /** Whether it is too large even for that range. The chunk is then incomplete, and must not be sent. */
  isTooLarge = false;
  /** Ends the hold that keeps these revisions from being compacted. */
  readonly release: () => void;
  readonly #store: Store;
  readonly #tree: RangeTree<WatchedRange>;
  readonly #options: ChunkOptions;
  readonly #rangesWithPrevKv = new Set<WatchedRange>();
  /** Position of the next row. */
  #position: { readonly main: number; readonly sub: number };
  #isRead = false;
  #revisions = 0;
  #rows = 0;
  #bytes = 0;
  #matches = 0;
  readonly #firstRange: WatchedRange;
  /** The encoded events of a long revision: for all ranges, and for the first one. */
  #longBytes = 0;
  #firstRangeBytes = 0;
  /** Its positions are the rows of the history, at which previous key-values are read. */
  readonly #cursor: RowCursor;

  /** @param first the watcher whose turn it is. The chunk begins with its next revision. */
  constructor(store: Store, tree: RangeTree<WatchedRange>, first: Watcher, options: ChunkOptions) {
    const from = first.next;
    this.#firstRange = first.span;
    this.#store = store;
    this.#cursor = store.rows.cursor((list) => this.#listPrevious(list));
    this.#tree = tree;
    this.#options = options;
    this.from = from;
    this.release = store.hold(from);
    this.last = store.revision;
    this.#position = { main: from, sub: 0 };
  }

  /** Whether no event was collected yet. */
  get isUnread(): boolean {
    return !this.#isRead && !this.isOversizedRevision;
  }

  /** @returns whether the chunk is complete. */
  step(ahead: ReadAhead): boolean {
    if (this.#isRead) return true;
    const { main, sub } = this.#position;
    if (this.#store.rows.wantFrom(ahead, main, sub) || !this.#cursor.beginStep()) return false;
    this.#isRead = this.isOversizedRevision ? this.#readLong() : this.#read();
    this.#cursor.skipListed();
    return this.#isRead;
  }

  /** Chooses the rows of the next step, and lists their previous key-values. */
  #listPrevious(list: ListRow): void {
    const { rowsMax, stepRowsMax } = this.#options;
    const needsPrevKv = new Map<WatchedRange, boolean>();
    let [rows, bytes, revisions, current, hasSpace] = [0, 0, 0, 0, true];
    this.#store.history(this.#position, (main, sub, stored) => {
      const isFull = rows >= rowsMax || bytes >= runBytes || !hasSpace;
      if (this.isOversizedRevision) {
        if (main > this.last || rows >= stepRowsMax || isFull) return false;
      } else if (sub >= stepRowsMax || bytes >= bytesAtOnceMax) return false;
      else if (main !== current && (isFull || revisions++ === messageRevisionsMax)) return false;
      current = main;
      rows++;
      bytes += stored.length;
      const key = rowKeyText(rowOfStored(stored));
      let isNeeded = false;
      this.#tree.visit(key, (span) => {
        if (!needsPrevKv.has(span)) needsPrevKv.set(span, span.needsPrevKv);
        isNeeded ||= needsPrevKv.get(span) === true;
      });
      hasSpace = list(isNeeded ? this.#store.read.versionAt(key, main - 1) : undefined);
      return true;
    });
  }

  /** Whether the chunk must end with the current revision. */
  get #isFull(): boolean {
    return (
      this.#revisions === messageRevisionsMax ||
      this.#rows >= this.#options.rowsMax ||
      this.#bytes >= this.#options.bytesMax ||
      this.#matches >= matchesMax ||
      this.#cursor.isStepOver
    );
  }

  /** @returns false if the chunk starts with a long revision. */
  #read(): boolean {
    let current = 0;
    this.last = this.#store.revision;
    this.#store.history(this.#position, (main, sub, stored) => {
      if (main !== current) {
        if (this.#isFull) {
          this.last = main - 1;
          return false;
        }
        current = main;
        this.#revisions++;
      }
      if (sub >= this.#options.stepRowsMax || this.#bytes >= bytesAtOnceMax) {
        this.#onLongRevision(main);
        return false;
      }
      this.#collect(main, stored);
      return true;
    });
    return !this.isOversizedRevision;
  }

  /** Leaves out a revision that turned out to be long; the chunk consists of it if it is the first. */
  #onLongRevision(main: number): void {
    for (const { events } of this.backlogs.values()) {
      while (events.at(-1)?.revision === main) events.pop();
    }
    this.isOversizedRevision = this.#revisions === 1;
    this.last = this.isOversizedRevision ? main : main - 1;
  }

  /** @returns false if the next step must continue. */
  #readLong(): boolean {
    const { stepRowsMax, bytesMax } = this.#options;
    let isComplete = true;
    this.#rows = this.#bytes = 0;
    this.#store.history(this.#position, (main, sub, stored) => {
      if (main > this.last || this.isTooLarge) return false;
      isComplete = this.#rows < stepRowsMax && this.#bytes < bytesMax && !this.#cursor.isStepOver;
      if (isComplete) this.#collect(main, stored);
      else this.#position = { main, sub };
      return isComplete;
    });
    return isComplete;
  }

  /** Gives the event of a row to the ranges that contain its key. */
  #collect(revision: number, stored: Uint8Array): void {
    const { coding, stepRowsMax, bytesMax } = this.#options;
    const borrowed = rowOfStored(stored);
    const key = rowKeyText(borrowed);
    const kind = isTombstone(stored) ? "delete" : "put";
    let event: KeyEvent | undefined;
    this.#tree.visit(key, (span) => {
      if (span.behind.length === 0 || span !== (this.onlyRange ?? span)) return;
      if (event === undefined) this.#bytes += stored.length;
      event ??= new KeyEvent({ revision, kind, key, row: Buffer.from(borrowed) });
      let backlog = this.backlogs.get(span);
      if (backlog === undefined) {
        backlog = new Backlog([]);
        this.backlogs.set(span, backlog);
        if (span.needsPrevKv) this.#rangesWithPrevKv.add(span);
      }
      backlog.events.push(event);
      this.#matches++;
      // Encode now, since the previous pair counts for the size of the chunk.
      const withPrevious = this.#rangesWithPrevKv.has(span);
      if (withPrevious || this.isOversizedRevision)
        this.#bytes += event.encoded(withPrevious, coding).length - event.row.length;
      if (!this.isOversizedRevision) return;
      if (backlog.events.length >= stepRowsMax || this.#bytes >= bytesMax)
        backlog.pack(span.behind, coding);
      this.#countLong(span, event.encoded(withPrevious, coding).length);
    });
    this.#rows++;
    this.#cursor.advance();
  }

  #countLong(span: WatchedRange, bytes: number): void {
    const { revisionBytesMax = Number.POSITIVE_INFINITY } = this.#options;
    this.#longBytes += bytes;
    if (span === this.#firstRange) this.#firstRangeBytes += bytes;
    this.isTooLarge = this.#firstRangeBytes > revisionBytesMax;
    if (this.#longBytes <= revisionBytesMax || this.onlyRange !== undefined) return;
    this.onlyRange = this.#firstRange;
    for (const other of this.backlogs.keys())
      if (other !== this.onlyRange) this.backlogs.delete(other);
  }
}
