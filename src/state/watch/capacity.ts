// The limits of all watchers together. When one is reached, the heaviest client loses its newest
// watchers, or cannot create more.
import type { ClientKey } from "../../base/collections/fairQueue.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import { type Account, SharedBudget } from "../../base/memory/sharedBudget.ts";
import type { Watcher, WatchStream } from "./stream.ts";

export interface WatchLimits {
  readonly watchersMax: number;
  readonly watchersPerStreamMax: number;
  /** The limit for the keys and range ends of all watchers together. */
  readonly keyBytesMax: number;
}

export const defaultWatchLimits: WatchLimits = {
  watchersMax: 1_000_000,
  watchersPerStreamMax: 250_000,
  keyBytesMax: 256 << 20,
};

/** The memory of a watcher, and that of a shared range without its keys. */
const watcherBytes = 200;
const rangeBytes = 400;
/**
 * At least this share of a client's watchers is cancelled at once, because finding the newest ones
 * visits all watchers of a stream.
 */
const evictedShareMin = 1 / 64;

/** The streams of one connection. */
interface Holder {
  readonly account: Account;
  readonly streams: Set<WatchStream>;
}

export class WatchCapacity {
  watcherCount = 0;
  /** The memory of all watchers. */
  bytes = 0;
  readonly #limits: WatchLimits;
  readonly #bytesMax: () => number;
  readonly #evict: (watcher: Watcher) => void;
  /** This budget only compares clients. It counts every watcher as if no other shared its range. */
  readonly #weights = new SharedBudget(Number.POSITIVE_INFINITY);
  readonly #holders = new Map<ClientKey, Holder>();
  #keyBytes = 0;

  /** @param evict must cancel the watcher. */
  constructor(limits: WatchLimits, bytesMax: () => number, evict: (watcher: Watcher) => void) {
    this.#bytesMax = bytesMax;
    this.#limits = limits;
    this.#evict = evict;
  }

  /** Whether the stream may add a watcher. If necessary, heavier clients lose some first. */
  makeSpace(stream: WatchStream, interval: Interval): boolean {
    if (stream.idCount >= this.#limits.watchersPerStreamMax) return false;
    while (this.#isFull(interval)) {
      const { watcherCount } = this;
      const hasAsked = this.#getOrAddHolder(stream).account.reclaimFromOthers(weightOf(interval));
      if (!hasAsked || this.watcherCount === watcherCount) return false;
    }
    return true;
  }

  /** Cancels watchers of the heaviest clients after the limit of memory has fallen. */
  reclaimExcess(): void {
    while (this.bytes > this.#bytesMax()) {
      const { watcherCount } = this;
      this.#weights.reclaim(1);
      if (this.watcherCount === watcherCount) return;
    }
  }

  /** @param isAlone whether its range has no other watcher. */
  add({ stream, span: { interval } }: Watcher, isAlone: boolean): void {
    this.#getOrAddHolder(stream).account.take(weightOf(interval));
    this.#count(interval, isAlone, 1);
  }

  remove({ stream, span: { interval } }: Watcher, isAlone: boolean): void {
    this.#getOrAddHolder(stream).account.release(weightOf(interval));
    this.#count(interval, isAlone, -1);
  }

  /** Call it after the stream's watchers were removed. */
  close(stream: WatchStream): void {
    const { connection } = stream.queueClient;
    const holder = this.#holders.get(connection);
    if (holder === undefined) return;

    const wasKnown = holder.streams.delete(stream);
    if (!wasKnown || holder.streams.size > 0) return;
    holder.account.close();
    this.#holders.delete(connection);
  }

  #count(interval: Interval, isAlone: boolean, sign: 1 | -1): void {
    this.watcherCount += sign;
    this.#keyBytes += sign * keyBytesOf(interval);
    this.bytes += sign * (isAlone ? weightOf(interval) : watcherBytes);
  }

  #isFull(interval: Interval): boolean {
    const { watchersMax, keyBytesMax } = this.#limits;
    return (
      this.watcherCount >= watchersMax ||
      this.#keyBytes + keyBytesOf(interval) > keyBytesMax ||
      this.bytes + weightOf(interval) > this.#bytesMax()
    );
  }

  #getOrAddHolder(stream: WatchStream): Holder {
    const { group, connection } = stream.queueClient;
    let holder = this.#holders.get(connection);
    if (holder === undefined) {
      const streams = new Set<WatchStream>();
      // `makeSpace` asks again if this is not enough.
      const reclaim = (): void => this.#evictFrom(streams, evictedShareMin * account.used);
      const account = this.#weights.open({ group, reclaim });
      holder = { account, streams };
      this.#holders.set(connection, holder);
    }

    holder.streams.add(stream);
    return holder;
  }

  #evictFrom(streams: ReadonlySet<WatchStream>, weight: number): void {
    let left = weight;
    // The member's own watchers, such as those of waiting locks, are never cancelled.
    const clientStreams = [...streams].filter(({ sink }) => sink.client !== undefined);
    for (const stream of clientStreams.sort((a, b) => b.watchers.size - a.watchers.size)) {
      for (const watcher of [...stream.watchers.values()].reverse()) {
        if (left <= 0) return;
        left -= weightOf(watcher.span.interval);
        this.#evict(watcher);
      }
    }
  }
}

const keyBytesOf = ({ from, to }: Interval): number => from.length + (to?.length ?? 0);

const weightOf = (interval: Interval): number => watcherBytes + rangeBytes + keyBytesOf(interval);
