// Reads a limited part of the history of all keys, and collects its events for every range that has
// a lagging watcher. A chunk ends before a long revision, which longRevision.ts reads.
import type { RangeTree } from "../../base/collections/rangeTree.ts";
import { rowKeyText } from "../../protocol/proto/row.ts";
import { runBytes } from "../../storage/engine.ts";
import type { ReadAhead } from "../mvcc/rows/readAhead.ts";
import { rowOfStored } from "../mvcc/rows/row.ts";
import type { ListRow, RowCursor } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";
import { createEventFromRow, type EventCoding, type KeyEvent } from "./event.ts";
import { Backlog, messageRevisionsMax } from "./message.ts";
import type { WatchedRange } from "./stream.ts";

/** A revision with more bytes, previous key-values included, is long. */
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
  /** Whether its first revision is long. The chunk then has no events. */
  startsWithLongRevision = false;
  /** Ends the hold that keeps these revisions from being compacted. */
  readonly release: () => void;

  readonly #store: Store;
  readonly #tree: RangeTree<WatchedRange>;
  readonly #options: ChunkOptions;
  readonly #rangesWithPrevKv = new Set<WatchedRange>();
  #revisions = 0;
  #rows = 0;
  #bytes = 0;
  #matches = 0;
  /** The cursor's positions are the rows of the history, at which previous key-values are read. */
  readonly #cursor: RowCursor;

  constructor(store: Store, tree: RangeTree<WatchedRange>, from: number, options: ChunkOptions) {
    this.#store = store;
    this.#cursor = store.rows.cursor((list) => this.#listPrevious(list));
    this.#tree = tree;
    this.#options = options;
    this.from = from;
    this.release = store.hold(from);
    this.last = store.revision;
  }

  /** @returns false if its rows must be fetched first. Otherwise the chunk is complete. */
  step(ahead: ReadAhead): boolean {
    if (this.#store.rows.wantFrom(ahead, this.from, 0) || !this.#cursor.beginStep()) return false;
    this.#read();
    return true;
  }

  /** Chooses the rows of the chunk, and lists their previous key-values. */
  #listPrevious(list: ListRow): void {
    const { rowsMax, stepRowsMax } = this.#options;
    const needsPrevKv = new Map<WatchedRange, boolean>();
    let rows = 0;
    let bytes = 0;
    let revisions = 0;
    let current = 0;
    let hasSpace = true;

    this.#store.history({ main: this.from, sub: 0 }, (main, sub, stored) => {
      const isFull = rows >= rowsMax || bytes >= runBytes || !hasSpace;
      if (sub >= stepRowsMax || bytes >= bytesAtOnceMax) return false;
      if (main !== current) {
        if (isFull || revisions === messageRevisionsMax) return false;
        revisions++;
        current = main;
      }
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

  #read(): void {
    let current = 0;
    this.last = this.#store.revision;
    this.#store.history({ main: this.from, sub: 0 }, (main, sub, stored) => {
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
  }

  /** Leaves out a revision that turned out to be long. */
  #onLongRevision(main: number): void {
    for (const { events } of this.backlogs.values()) {
      while (events.at(-1)?.revision === main) events.pop();
    }
    this.startsWithLongRevision = this.#revisions === 1;
    this.last = main - 1;
  }

  /** Gives the event of a row to the ranges that contain its key. */
  #collect(revision: number, stored: Uint8Array): void {
    const key = rowKeyText(rowOfStored(stored));
    let event: KeyEvent | undefined;
    this.#tree.visit(key, (span) => {
      if (span.behind.length === 0) return;
      if (event === undefined) {
        this.#bytes += stored.length;
        event = createEventFromRow(revision, key, stored);
      }

      let backlog = this.backlogs.get(span);
      if (backlog === undefined) {
        backlog = new Backlog([]);
        this.backlogs.set(span, backlog);
        if (span.needsPrevKv) this.#rangesWithPrevKv.add(span);
      }
      backlog.events.push(event);
      this.#matches++;

      // Encode now, since the previous key-value counts towards the size of the chunk.
      if (this.#rangesWithPrevKv.has(span)) {
        this.#bytes += event.encoded(true, this.#options.coding).length - event.row.length;
      }
    });

    this.#rows++;
    this.#cursor.advance();
  }
}
