// A lagging watcher of a few keys finds its events in the key index. Its cost then follows the
// events that it receives, and not the length of the history.
import { unreachable } from "../../base/assert.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { KeyBounds } from "../mvcc/index/sortedKeys.ts";
import type { KeyChange } from "../mvcc/queries/keyChanges.ts";
import { rowOfStored } from "../mvcc/rows/row.ts";
import type { ListRow } from "../mvcc/rows/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";
import { KeyEvent } from "./event.ts";
import type { Chunk, ChunkOptions } from "./historyChunk.ts";
import { Backlog } from "./message.ts";
import type { WatchedRange } from "./stream.ts";

/** Finding one row takes about as long as visiting this many consecutive ones. */
export const seekRows = 16;
/** Limit of the changes that are kept for later chunks (about 16 MiB). Others are listed again. */
export const keptChangesMax = 262_144;

/** All changes of a range in the revisions from `from` to `last`, in order. */
interface ChangeList {
  readonly from: number;
  readonly last: number;
  readonly changes: readonly KeyChange[];
}

export interface IndexedRead {
  /** There is no chunk if the range has too many keys or changes, or its next revision is long. */
  readonly chunk: Chunk | undefined;
  /** The work done, in rows of history. */
  readonly cost: number;
}

export class IndexReader {
  readonly #options: ChunkOptions;
  /** The lists that take more than one chunk. */
  readonly #lists = new Map<WatchedRange, ChangeList>();
  #keptChanges = 0;

  constructor(options: ChunkOptions) {
    this.#options = options;
  }

  /**
   * @param from must not be compacted.
   * @param lastMax the chunk ends at this revision or earlier.
   */
  read(
    store: Store,
    span: WatchedRange,
    from: number,
    lastMax: number = store.revision,
  ): IndexedRead {
    const { list, visited } = this.#listChanges(store, span, from);
    if (list === undefined) return { chunk: undefined, cost: visited };

    const last = Math.min(list.last, lastMax);
    const { chunk, cost } = this.#readRows(store, span, from, { ...list, last });
    const isNew = list !== this.#lists.get(span);
    if (isNew && chunk !== undefined && chunk.last < list.last) this.#keep(span, list);
    return { chunk, cost: cost + visited };
  }

  /** Lists the rows that `read` needs, and returns the work done, in rows of history. */
  listRows(store: Store, span: WatchedRange, from: number, listRow: ListRow): number {
    const { list, visited } = this.#listChanges(store, span, from);
    const { needsPrevKv } = span;
    let events = 0;
    for (const { key, main, sub } of list?.changes ?? []) {
      if (main < from) continue;
      events++;
      if (events > this.#options.stepRowsMax) break;
      listRow({ modified: main, sub });
      if (needsPrevKv) listRow(store.read.versionAt(key, main - 1));
    }
    return visited + seekRows * events;
  }

  /** Call it when the range has no lagging watcher left. */
  forget(span: WatchedRange): void {
    this.#keptChanges -= this.#lists.get(span)?.changes.length ?? 0;
    this.#lists.delete(span);
  }

  clear(): void {
    this.#lists.clear();
    this.#keptChanges = 0;
  }

  /** @returns no list if the range has too many keys or changes. */
  #listChanges(
    store: Store,
    span: WatchedRange,
    from: number,
  ): { readonly list: ChangeList | undefined; readonly visited: number } {
    const kept = this.#lists.get(span);
    // A compaction removes a put from its own revision if that revision also deletes the key.
    const hasAllRows = from > store.compactedRevision;
    if (kept !== undefined && hasAllRows && kept.from <= from && from <= kept.last) {
      return { list: kept, visited: 0 };
    }

    const { rowsMax, stepRowsMax } = this.#options;
    const revisions = store.revision - from + 1;
    // Reading the history is cheaper than visiting many keys, or than finding most of its rows.
    const { changes, visited } = store.read.keyChanges({
      keys: toQueryKeys(span.interval),
      from,
      keysMax: Math.min(Math.ceil(rowsMax / 8), revisions),
      changesMax: Math.min(32 * stepRowsMax, Math.max(4 * stepRowsMax, revisions / seekRows)),
    });
    return { list: changes && { from, last: store.revision, changes }, visited };
  }

  #keep(span: WatchedRange, list: ChangeList): void {
    this.forget(span);
    if (this.#keptChanges + list.changes.length > keptChangesMax) return;
    this.#lists.set(span, list);
    this.#keptChanges += list.changes.length;
  }

  /** The chunk ends before the revision that exceeds a limit. */
  #readRows(store: Store, span: WatchedRange, from: number, list: ChangeList): IndexedRead {
    const { coding, stepRowsMax, bytesMax } = this.#options;
    const { needsPrevKv } = span;
    const events: KeyEvent[] = [];
    let { last } = list;
    let bytes = 0;

    const cursor = store.rows.cursor();
    cursor.beginStep();
    for (const change of list.changes) {
      if (change.main < from) continue;
      if (change.main > last) break;
      const hasWaited = cursor.hasWaited && change.main !== events[0]?.revision;
      if (events.length >= stepRowsMax || bytes >= bytesMax || hasWaited) {
        last = change.main - 1;
        break;
      }

      cursor.advance();
      const event = readEvent(store, change);
      events.push(event);
      bytes += event.encoded(needsPrevKv, coding).length;
    }

    const cost = seekRows * events.length + costOfBytes(bytes);
    if (last < from) return { chunk: undefined, cost };
    const backlog = new Backlog(events.filter(({ revision }) => revision <= last));
    return { chunk: { from, last, backlogs: new Map([[span, backlog]]) }, cost };
  }
}

/** Converts bytes to rows of history. A mebibyte counts as much as 8,192 rows. */
export const costOfBytes = (bytes: number): number => bytes / 128;

/**
 * Whether the interval is one key that has no change from this revision on, so that its watcher has
 * nothing to catch up on. That is usual for a client that reads a key and then watches it, as each
 * waiter for a lock does.
 */
export function isUnchangedKey(store: Store, interval: Interval, from: number): boolean {
  if (!isOneKey(interval) || from <= store.compactedRevision) return false;
  const query = { keys: interval.from, from, keysMax: 1, changesMax: 0 };
  return store.read.keyChanges(query).changes !== undefined;
}

const isOneKey = ({ from, to }: Interval): boolean => to === `${from}\0`;

function toQueryKeys(interval: Interval): string | KeyBounds {
  const { from, to } = interval;
  if (isOneKey(interval)) return from;
  return {
    from: Buffer.from(from, "latin1"),
    to: to === undefined ? undefined : Buffer.from(to, "latin1"),
  };
}

function readEvent(store: Store, change: KeyChange): KeyEvent {
  const { key, main, sub, isDeletion } = change;
  let row: Uint8Array | undefined;
  store.history(change, (foundMain, foundSub, stored) => {
    if (foundMain === main && foundSub === sub) row = Buffer.from(rowOfStored(stored));
    return false;
  });

  return new KeyEvent({
    revision: main,
    kind: isDeletion ? "delete" : "put",
    key,
    row: row ?? unreachable(`the history lacks revision ${main}.${sub} that the index knows`),
  });
}
