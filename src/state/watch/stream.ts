// One client stream with its watchers, and the interface to its client. A live watcher gets each
// change as it is applied. For a watcher that is behind, the hub keeps only its next revision.

import type { Client, ClientKey } from "../../base/collections/fairQueue.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { KeyEvent } from "./event.ts";
import { Want, type WatchFlags } from "./flags.ts";
import { LaggingWatchers } from "./laggingWatchers.ts";
import type { EventMessage } from "./message.ts";

/**
 * The client's side of a stream. No method may call back into the hub. `onEvents`, `onCompacted`
 * and `onProgress` return false if the client accepts no more for now; `WatchStream.drained`
 * resumes.
 */
export interface WatchSink {
  /** Names the client in the dashboard and the load report. The member's own watchers have none. */
  readonly client?: { readonly user: string; readonly address: string };
  /** The client whose turns the stream uses to catch up. By default, the stream has its own. */
  readonly queueClient?: Client;
  /** Whether memory is too short for a message now. `WatchStream.drained` resumes. */
  mustPostpone?(bytes: number): boolean;
  /** Only `onDenied` and `onStopped` can come between the parts and fragments of one revision. */
  onEvents(id: WatcherId, message: EventMessage): boolean;
  /** The watcher was cancelled, because it needs revisions below `compactRevision`. */
  onCompacted(id: WatcherId, compactRevision: number): boolean;
  /**
   * The watcher has received everything up to `revision`; without an id, all watchers of the stream
   * have.
   */
  onProgress(id: WatcherId | undefined, revision: number): boolean;
  /**
   * The watcher was cancelled, because the caller may no longer see its keys, or because of a
   * limit. A revision that has begun is still completed, unless the error is `errWatchInterrupted`.
   */
  onDenied(id: WatcherId, error: EtcdError): void;
  /** The member stops; nothing more follows. */
  onStopped(): void;
}

/** @returns why a client may not see these keys; undefined if it may. */
export type WatchGuard = (interval: Interval) => EtcdError | undefined;

export interface WatchSpec {
  readonly key: Uint8Array;
  /** An empty end selects only `key`, and a single zero byte selects all keys from `key` on. */
  readonly rangeEnd: Uint8Array;
  /** The first revision to send, or 0 to send only future changes. */
  readonly start: number;
  readonly wants: WatchFlags;
  /** With 0, the stream chooses the next free ID. */
  readonly id: WatcherId;
}

export type CreateRejection = "emptyRange" | "duplicateId" | "tooMany";
export type CreateResult = WatcherId | CreateRejection;

/** The hub as its streams see it. */
export interface WatchStreamHost {
  create(stream: WatchStream, spec: WatchSpec): CreateResult;
  remove(watcher: Watcher): void;
  watcherCountOf(group: ClientKey): number;
  requestProgress(stream: WatchStream): void;
  drained(stream: WatchStream): void;
  close(stream: WatchStream): void;
}

export class WatchStream {
  readonly sink: WatchSink;
  readonly guard: WatchGuard;
  readonly queueClient: Client;
  readonly #host: WatchStreamHost;

  readonly watchers = new Map<WatcherId, Watcher>();
  /** Watchers that want progress messages. */
  readonly progressWatchers = new Set<Watcher>();
  /** Watchers that are not live. */
  readonly lagging = new LaggingWatchers<Watcher>();
  /**
   * Ids of watchers cancelled by a compaction: in use until the client cancels them, as in etcd.
   */
  readonly compacted = new Set<WatcherId>();

  /** Events written since the client stopped accepting more. */
  waitingEvents = 0;
  /** The client accepts nothing at the moment. */
  stalled = false;
  /** Requests that wait for the end of a long message. */
  progressRequests = 0;
  /** Bytes of the latest delivery to live watchers, and the revision at which it took place. */
  lastDeliveryBytes = 0;
  lastDeliveryRevision = 0;
  /** No watcher starts after this revision. May be too high after a watcher was removed. */
  startRevisionMax = 0;
  /** Tick of the next progress messages. */
  nextProgressTick = 0;
  #nextId = 0;

  constructor(host: WatchStreamHost, sink: WatchSink, guard: WatchGuard) {
    this.#host = host;
    this.sink = sink;
    this.guard = guard;
    this.queueClient = sink.queueClient ?? { group: this, connection: this };
  }

  /** Creates a watcher. Its first event comes at the end of this turn at the earliest. */
  create(spec: WatchSpec): CreateResult {
    return this.#host.create(this, spec);
  }

  isUsed(id: WatcherId): boolean {
    return this.watchers.has(id) || this.compacted.has(id);
  }

  /** The watchers of all streams of this user, or otherwise of this connection. */
  get clientWatcherCount(): number {
    return this.#host.watcherCountOf(this.queueClient.group);
  }

  /** Ids in use. */
  get idCount(): number {
    return this.watchers.size + this.compacted.size;
  }

  /** @returns false if there is no such watcher. */
  cancel(id: WatcherId): boolean {
    if (this.compacted.delete(id)) return true;
    const watcher = this.watchers.get(id);
    if (watcher === undefined) return false;
    this.#host.remove(watcher);
    return true;
  }

  /**
   * Requests one progress message, which follows any deferred events. Ignored if the client lags.
   */
  requestProgress(): void {
    this.#host.requestProgress(this);
  }

  /** Stops sending until `drained`: the client did not accept other data written to it. */
  stall(): void {
    this.stalled = true;
  }

  drained(): void {
    this.#host.drained(this);
  }

  /** Removes all watchers. Idempotent. */
  close(): void {
    this.#host.close(this);
  }

  /** The lowest id that was never chosen here and is not in use. */
  pickId(): WatcherId {
    while (this.isUsed(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }
}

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
  /** No revision before this one is sent. If the watcher is behind, it is the next to send. */
  next: number;
  pace: Pace = Pace.live;
  /** Index in `span.live` or `span.behind`. */
  slot = 0;
  /** Its neighbours in `stream.lagging`. */
  predecessor: Watcher | undefined = undefined;
  successor: Watcher | undefined = undefined;
  /** Whether the watcher has received an event since a progress message was last due. */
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

  /** Whether a watcher that is behind wants previous key-values. */
  get needsPrevKv(): boolean {
    return this.behind.some(({ wants }) => (wants & Want.prevKv) !== 0);
  }

  add(watcher: Watcher): void {
    // Start with an array of length one: most spans never get a second watcher.
    if (watcher.pace === Pace.live) this.live = withWatcher(this.live, watcher);
    else this.behind = withWatcher(this.behind, watcher);
  }

  remove(watcher: Watcher): void {
    const list = watcher.pace === Pace.live ? this.live : this.behind;
    const last = list.at(-1);
    if (last === undefined) return;
    list[watcher.slot] = last;
    last.slot = watcher.slot;
    list.length--;
  }
}

const noWatchers: Watcher[] = [];

function withWatcher(list: Watcher[], watcher: Watcher): Watcher[] {
  watcher.slot = list.length;
  if (list === noWatchers) return [watcher];
  list.push(watcher);
  return list;
}
