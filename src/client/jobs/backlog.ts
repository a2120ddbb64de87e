// Finds the first jobs of a queue that no worker has claimed, and waits for more.

import type { KeyStore } from "../concurrency/keyStore.ts";
import { untilEvent } from "../concurrency/queue.ts";
import type { KeyValue, RangeResult } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import { realTime, timer } from "../platform.ts";
import type { Watch } from "../watch/watch.ts";
import type { WatchEvent } from "../watch/watchEvent.ts";
import { type Layout, type Place, parseBucket } from "./layout.ts";
import { commitOnce } from "./requests.ts";
import { countReserve } from "./reserve.ts";

/** The wall clock may jump during a wait for a delayed job. */
const waitMsMax = 60_000;

export interface Listing {
  readonly revision: number;
  /** The first unclaimed jobs in their order: either new ones, or delayed ones that are due. */
  readonly places: readonly Place[];
  /** About the number of all unclaimed jobs that are due. */
  readonly waitingCount: number;
  /** The IDs of the listed jobs that are claimed. Without `places`, all jobs are listed. */
  readonly heldIds: ReadonlySet<string>;
  readonly nextDueMs: number;
  /** Whether a job was left out because of `Suspects`. */
  readonly hasSkipped: boolean;
  /** The result of `countReserve`. */
  readonly reserve: RangeResult;
}

/**
 * A job that has often returned may be killing its workers, or may only have run beside such a job.
 * A worker holds one of these at a time, so that the former does not use up the latter's attempts.
 */
export interface Suspects {
  /** The number of returns that makes a job a suspect. It may be infinite. */
  readonly returnsMin: number;
  /** The ID of the one that the worker holds. */
  readonly heldId: string | undefined;
}

export class Backlog {
  readonly #client: KeyStore;
  readonly #layout: Layout;
  /** The number of keys that a read needs besides the wanted ones. */
  #extraKeys = 0;

  constructor(client: KeyStore, layout: Layout) {
    this.#client = client;
    this.#layout = layout;
  }

  /** Usually takes one request. It returns no places only if no job was available. */
  async list(wanted: number, suspects: Suspects, signal: AbortSignal): Promise<Listing> {
    for (;;) {
      const listing = await this.#read(wanted, suspects, signal);
      if (listing !== undefined) return listing;
    }
  }

  /** Waits until a job may have become available since an empty listing. */
  waitForJob(listing: Listing, signal: AbortSignal): Promise<void> {
    const { revision, heldIds, nextDueMs, hasSkipped } = listing;
    const layout = this.#layout;
    const unfinished = new Set(heldIds);

    const mayOfferJob = ({ kind, pair: { key } }: WatchEvent): boolean => {
      const folder = layout.folderOf(key);
      if (folder === "claims" && hasSkipped) return kind === "delete";
      if (folder === "claims") return kind === "delete" && unfinished.has(layout.idOf(folder, key));
      if (folder !== "jobs" && folder !== "not-before") return false;

      if (kind === "put") return folder === "jobs" || (layout.parseDueMs(key) ?? 0) < nextDueMs;
      unfinished.delete(layout.idOf(folder, key));
      return false;
    };

    const range = { from: layout.key("claims"), to: layout.all("not-before").to };
    const watch = this.#client.watch(range, { from: revision + 1, signal });
    const waitMs = Math.min(nextDueMs - realTime.wallMs(), waitMsMax);
    return untilEventOrTime(watch, mayOfferJob, waitMs);
  }

  /** @returns undefined if more keys must be read. */
  async #read(
    wanted: number,
    suspects: Suspects,
    signal: AbortSignal,
  ): Promise<Listing | undefined> {
    const layout = this.#layout;
    const { due, delayed } = layout.splitByNow();
    const page = { keysOnly: true, limit: wanted + this.#extraKeys };
    const reads = [
      op.get(layout.all("jobs"), page),
      op.get(due, page),
      op.get(delayed, { keysOnly: true, limit: 1 }),
      op.get(layout.all("claims"), { keysOnly: true }),
      countReserve(layout),
    ] as const;
    const txn = this.#client
      .txn()
      .then(...reads)
      .else(...reads, op.get(layout.all("tries"), page));
    const { returnsMin, heldId } = suspects;
    if (returnsMin <= Number.MAX_SAFE_INTEGER) {
      txn.if(compare(layout.all("tries")).version("<", returnsMin));
    }
    const { header, results } = await commitOnce(txn, signal);
    const [jobs, dueJobs, next, claims, reserve, tries] = results;

    const claimed = new Set(claims.pairs.map(({ key }) => layout.idOf("claims", key)));
    const heldIds = new Set<string>();
    const counters = tries?.kind === "range" ? tries.pairs : [];
    const triesById = new Map(counters.map((one) => [layout.idOf("tries", one.key), one.version]));
    let hasSkipped = false;
    const selectUnclaimed = (
      folder: "jobs" | "not-before",
      pairs: readonly KeyValue[],
    ): Place[] => {
      // A revert can leave two notes of one job, and a transaction must not claim both.
      const places = new Map<string, Place>();
      let hasSuspect = heldId !== undefined && claimed.has(heldId);
      for (const { key, version } of pairs) {
        const id = layout.idOf(folder, key);
        const returnCount = folder === "jobs" ? (triesById.get(id) ?? 0) : version - 1;
        const isSuspect = returnCount >= returnsMin;
        const isWanted = places.size < wanted && !places.has(id);
        if (claimed.has(id)) heldIds.add(id);
        else if (isSuspect && hasSuspect) hasSkipped = true;
        else if (isWanted) places.set(id, layout.placeOf(folder, key));
        hasSuspect ||= isSuspect && places.has(id);
      }
      return [...places.values()];
    };

    const ordered = this.#sortByPush(jobs);
    const fresh = selectUnclaimed("jobs", ordered);
    const repeated = selectUnclaimed("not-before", dueJobs.pairs);

    const isShort = (fresh.length === 0 && jobs.more) || (repeated.length === 0 && dueJobs.more);
    const hasBuckets = ordered.length < jobs.pairs.length;
    if (isShort) this.#extraKeys = Math.max(claims.count, 2 * page.limit);
    else this.#extraKeys = Math.max(claims.count, hasBuckets ? this.#extraKeys : 0);
    if (isShort) return undefined;

    // Neither kind may starve the other, even if each listing is made by a new object.
    const prefersFresh = repeated.length === 0 || (fresh.length > 0 && Math.random() < 0.5);
    const [first] = next.pairs;
    return {
      revision: header.revision,
      places: prefersFresh ? fresh : repeated,
      waitingCount: jobs.count + dueJobs.count - claims.count,
      heldIds,
      nextDueMs: (first && layout.parseDueMs(first.key)) ?? Infinity,
      hasSkipped,
      reserve,
    };
  }

  /**
   * The jobs of one transaction have the same revision, and remain in the order of their keys.
   * Within a bucket of 0.18.0, only the revisions give the order, so a partial one is left out.
   */
  #sortByPush({ pairs, more }: RangeResult): KeyValue[] {
    const findBucket = ({ key }: KeyValue): number | undefined =>
      parseBucket(this.#layout.idOf("jobs", key));

    const last = pairs.at(-1);
    const partial = more && last ? findBucket(last) : undefined;
    const whole =
      partial === undefined ? pairs : pairs.filter((one) => findBucket(one) !== partial);
    return whole.toSorted((a, b) => a.createRevision - b.createRevision);
  }
}

/** Like `untilEvent`, but it also returns after `waitMs`. */
export async function untilEventOrTime(
  watch: Watch,
  isAwaited: (event: WatchEvent) => boolean,
  waitMs: number,
): Promise<void> {
  const limit = timer(() => watch.close(), Math.max(1, waitMs));
  await untilEvent(watch, isAwaited).finally(limit.stop);
}
