// A late watcher of a few keys finds its events in the key index. Its cost then follows the events
// that it receives, and not the length of the history.
import { unreachable } from "../../base/assert.ts";
import type { Interval } from "../../base/rangeTree.ts";
import type { KeyChange } from "../mvcc/keyChanges.ts";
import { rowOfStored } from "../mvcc/row.ts";
import type { KeyBounds } from "../mvcc/sortedKeys.ts";
import type { Store } from "../mvcc/store.ts";
import { type EventCoding, KeyEvent } from "./event.ts";
import { Want } from "./flags.ts";
import { Backlog } from "./message.ts";
import type { Watcher } from "./watcher.ts";

export interface IndexedLimits {
  /** Most keys and most changes of one watcher. */
  readonly keysMax: number;
  readonly changesMax: number;
  /** The events end before a revision that exceeds one of these. */
  readonly eventsMax: number;
  readonly bytesMax: number;
}

export interface IndexedEvents {
  readonly backlog: Backlog;
  /** The events are complete up to this revision. It is below the watcher's next if there are none. */
  readonly last: number;
  /** Keys and changes that were visited, and bytes that were read. */
  readonly visited: number;
  readonly bytes: number;
}

/** The watcher's next revision must not be compacted. */
export function indexedEvents(
  store: Store,
  { span, next, wants, stream }: Watcher,
  { coding, limits }: { readonly coding: EventCoding; readonly limits: IndexedLimits },
): IndexedEvents {
  // Reading a few revisions is cheaper than visiting many keys.
  const keysMax = Math.min(limits.keysMax, Math.max(1, store.revision - next + 1));
  const query = { keys: keysOf(span.interval), from: next, keysMax, changesMax: limits.changesMax };
  const { changes, visited } = store.read.keyChanges(query);
  const events: KeyEvent[] = [];
  let last = changes === undefined ? next - 1 : store.revision;
  let bytes = 0;
  for (const change of changes ?? []) {
    // No row is read for a stream that accepts no message.
    if (stream.stalled || events.length >= limits.eventsMax || bytes >= limits.bytesMax) {
      last = change.main - 1;
      while (events.at(-1)?.revision === change.main) events.pop();
      break;
    }
    const event = eventOf(store, change);
    events.push(event);
    bytes += event.encoded((wants & Want.prevKv) !== 0, coding).length;
  }
  return { backlog: new Backlog(events), last, visited, bytes };
}

function keysOf({ from, to }: Interval): string | KeyBounds {
  if (to === `${from}\0`) return from;
  return {
    from: Buffer.from(from, "latin1"),
    to: to === undefined ? to : Buffer.from(to, "latin1"),
  };
}

function eventOf(store: Store, change: KeyChange): KeyEvent {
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
