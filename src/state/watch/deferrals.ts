// Hides deferred delivery from clients. When the hub postpones a large revision, the affected
// watchers are behind although their client kept up. Until they have caught up, their history is
// protected from compaction and their progress requests are queued.
//
// The protection ends when the client has delayed a compaction for five seconds, or accepted no
// message for 30 seconds.
//
// Without the protection, a client would pay for the member's own delay:
// 1. A deletion of many keys is applied at revision 5, and the hub defers its events.
// 2. A compaction to revision 6 is applied before they have been read from the history.
// 3. The watcher is cancelled as compacted, although its client has read every message.
import type { Store } from "../mvcc/store.ts";
import type { Watcher, WatchStream } from "./stream.ts";

/** A stream queues at most this many progress requests. Further ones share their responses. */
export const progressRequestsMax = 1_024;

/** A client that reads nothing for this multiple of the limit delays no later compaction. */
const unreadFactor = 6;

interface Deferral {
  readonly watchers: Set<Watcher>;
  progressRequests: number;
  /** Ticks in which a compaction waited for this stream while its client was not reading. */
  stalledTicks: number;
  /** Ticks since the stream last accepted messages. */
  ticksSinceLastRead: number;
}

export class Deferrals {
  readonly #streams = new Map<WatchStream, Deferral>();
  readonly #stalledTicksMax: number;
  #heldRevision = Number.POSITIVE_INFINITY;
  #release: (() => void) | undefined;

  constructor(stalledTicksMax: number) {
    this.#stalledTicksMax = stalledTicksMax;
  }

  /** History is readable from this revision on, even if it is compacted. */
  get heldRevision(): number {
    return this.#heldRevision;
  }

  /**
   * Protects every live watcher of the stream that falls behind from now on, since the large
   * message also blocks the stream's other watchers while the client reads it.
   */
  begin(stream: WatchStream): void {
    if (this.#streams.has(stream)) return;
    this.#streams.set(stream, {
      watchers: new Set(),
      progressRequests: 0,
      stalledTicks: 0,
      ticksSinceLastRead: 0,
    });
  }

  /** Called when a live watcher falls behind. The revision before its next one has its prev_kv. */
  add(watcher: Watcher, store: Store): void {
    const deferral = this.#streams.get(watcher.stream);
    if (deferral === undefined) return;
    deferral.watchers.add(watcher);
    this.#hold(store, Math.min(this.#heldRevision, watcher.next - 1));
  }

  has(watcher: Watcher): boolean {
    return this.#streams.get(watcher.stream)?.watchers.has(watcher) === true;
  }

  delete(watcher: Watcher): void {
    this.#streams.get(watcher.stream)?.watchers.delete(watcher);
  }

  /** Repeats the request when the stream's deferred watchers have caught up, if it has any. */
  queueProgress(stream: WatchStream): void {
    const deferral = this.#streams.get(stream);
    if (deferral === undefined || deferral.watchers.size === 0) return;
    deferral.progressRequests = Math.min(deferral.progressRequests + 1, progressRequestsMax);
  }

  onDrained(stream: WatchStream): void {
    const deferral = this.#streams.get(stream);
    if (deferral !== undefined) deferral.ticksSinceLastRead = 0;
  }

  /**
   * Ends the protection of clients that have stopped reading, or delayed a compaction too long.
   * @returns whether any stream is still protected.
   */
  tick(store: Store): boolean {
    if (this.#streams.size === 0) return false;

    for (const [stream, deferral] of this.#streams) {
      const isBlocking = stream.stalled && oldestNeeded(deferral) < store.compactedRevision;
      if (isBlocking) deferral.stalledTicks++;
      if (stream.stalled) deferral.ticksSinceLastRead++;
      const ticks = Math.max(deferral.stalledTicks, deferral.ticksSinceLastRead / unreadFactor);
      if (ticks > this.#stalledTicksMax) this.#streams.delete(stream);
    }

    this.update(store);
    return this.#streams.size > 0;
  }

  /** Responds to the queued requests that are due, and releases the history that was delivered. */
  update(store: Store): void {
    let oldest = Number.POSITIVE_INFINITY;
    for (const [stream, deferral] of this.#streams) {
      oldest = Math.min(oldest, oldestNeeded(deferral));
      if (deferral.watchers.size > 0) continue;
      for (; deferral.progressRequests > 0; deferral.progressRequests--) stream.requestProgress();
      if (!stream.stalled || stream.watchers.size === 0) this.#streams.delete(stream);
    }

    this.#hold(store, oldest);
  }

  /** Called when a snapshot replaces the store and its history. */
  clear(store: Store): void {
    this.#streams.clear();
    this.update(store);
  }

  #hold(store: Store, revision: number): void {
    if (revision === this.#heldRevision) return;
    this.#release?.();
    this.#release = Number.isFinite(revision) ? store.hold(revision) : undefined;
    this.#heldRevision = revision;
  }
}

function oldestNeeded({ watchers }: Deferral): number {
  let oldest = Number.POSITIVE_INFINITY;
  for (const { next } of watchers) oldest = Math.min(oldest, next - 1);
  return oldest;
}
