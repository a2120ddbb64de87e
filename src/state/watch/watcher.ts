// One watcher, and the span that it shares with others. A live watcher gets each change as it is
// applied. Of a watcher that is behind, the hub keeps only the revision that it needs next.
import type { Interval } from "../../base/rangeTree.ts";
import type { KeyEvent } from "./event.ts";
import { Want } from "./flags.ts";
import type { WatchStream } from "./stream.ts";

/** A signed 64-bit id: a number if it is a safe integer, else a bigint. */
export type WatcherId = number | bigint;

export const Pace = {
  /** Receives changes as they are applied. */
  live: 0,
  /** Reads history, whenever it is its turn and its stream accepts messages. */
  behind: 1,
} as const;
export type Pace = (typeof Pace)[keyof typeof Pace];

export class Watcher {
  readonly id: WatcherId;
  readonly stream: WatchStream;
  readonly span: WatchedRange;
  readonly wants: number;
  /** Behind: the first revision not sent yet. Live: older revisions are not sent. */
  next: number;
  pace: Pace = Pace.live;
  /** Index in `span.live` or `span.behind`. */
  slot = 0;
  /** Its neighbours in `stream.lagging`. */
  predecessor: Watcher | undefined = undefined;
  successor: Watcher | undefined = undefined;
  /** Whether it got an event since the last time for a progress message. */
  hasSentEvent = false;

  constructor(parts: {
    readonly id: WatcherId;
    readonly stream: WatchStream;
    readonly span: WatchedRange;
    readonly wants: number;
    readonly next: number;
  }) {
    this.id = parts.id;
    this.stream = parts.stream;
    this.span = parts.span;
    this.wants = parts.wants;
    this.next = parts.next;
  }
}

/** All watchers of the same keys. */
export class WatchedRange {
  readonly interval: Interval;
  live: Watcher[] = noWatchers;
  behind: Watcher[] = noWatchers;
  /** Changes of this turn for the live watchers. */
  newEvents: KeyEvent[] | undefined = undefined;

  constructor(interval: Interval) {
    this.interval = interval;
  }

  get isEmpty(): boolean {
    return this.live.length === 0 && this.behind.length === 0;
  }

  /** Whether a watcher that is behind wants previous pairs. */
  get needsPrevKv(): boolean {
    return this.behind.some(({ wants }) => (wants & Want.prevKv) !== 0);
  }

  add(watcher: Watcher): void {
    // Start with an array of length one: most spans never get a second watcher.
    if (watcher.pace === Pace.live) this.live = withWatcher(this.live, watcher);
    else this.behind = withWatcher(this.behind, watcher);
  }

  remove(watcher: Watcher): void {
    const among = watcher.pace === Pace.live ? this.live : this.behind;
    const last = among.at(-1);
    if (last === undefined) return;
    among[watcher.slot] = last;
    last.slot = watcher.slot;
    among.length--;
  }
}

const noWatchers: Watcher[] = [];

function withWatcher(among: Watcher[], watcher: Watcher): Watcher[] {
  watcher.slot = among.length;
  if (among === noWatchers) return [watcher];
  among.push(watcher);
  return among;
}
