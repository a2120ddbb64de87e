// Reads a range and then its changes, without gaps or repetitions, even after a restart of the
// program.

import { isCompacted } from "./callError.ts";
import type { KeyStore } from "./concurrency/keyStore.ts";
import type { CallOptions } from "./connection/channel.ts";
import { type IterationOptions, retryWithin } from "./connection/retry.ts";
import { describe } from "./numbers.ts";
import { callOptions, filterOptions, readOptions, waitOptions } from "./options.ts";
import { type KeyRange, keyAfter, type RangeOptions, rangeOf } from "./requests.ts";
import type { KeyValue, RangeResult } from "./results.ts";
import type { TimeOptions } from "./times.ts";
import type { OptionsOf } from "./unknownOptions.ts";
import { CompactedError, type WatchBatch, type WatchEvent } from "./watchEvent.ts";

export interface FollowOptions extends IterationOptions {
  /**
   * First revision to read: the last `revision` that an earlier reader received, plus one. Default:
   * start with all pairs.
   */
  readonly from?: number;
}

export const followOptions: OptionsOf<FollowOptions> = { from: true, ...waitOptions };

export interface FollowBatch extends WatchBatch {
  /**
   * Whether `events` contains the entire range, which replaces any local copy. This is true for the
   * first batch, and again if later changes were compacted before they could be read.
   */
  readonly isSnapshot: boolean;
  /** @deprecated Use `isSnapshot`. */
  readonly isWhole: boolean;
}

export type PageOptions = Omit<RangeOptions, "limit" | "sortBy" | "order" | "countOnly"> &
  TimeOptions &
  CallOptions & { /** Pairs in a page. Default 1,000. */ readonly size?: number };

export const pageOptions: OptionsOf<PageOptions> = {
  size: true,
  at: true,
  ...readOptions,
  ...filterOptions,
  ...callOptions,
};

const pageSizeDefault = 1_000;

/** Yields the pairs of a range, sorted by key. All pages show the revision of the first one. */
export async function* pagesOf(
  store: Pick<KeyStore, "getAll">,
  range: KeyRange,
  { size = pageSizeDefault, ...options }: PageOptions,
): AsyncGenerator<RangeResult, void> {
  if (!(Number.isSafeInteger(size) && size > 0)) {
    throw new RangeError(`size must be a positive integer; received ${describe(size)}`);
  }
  const { rangeEnd, key } = rangeOf(range);
  let { revision } = options;
  let from = key;
  for (;;) {
    const pageRequest = { ...options, limit: size, ...(revision !== undefined && { revision }) };
    const page = await retryWithin(options, (wait) =>
      store.getAll({ key: from, rangeEnd }, { ...pageRequest, ...wait }),
    );
    yield page;
    const last = page.pairs.at(-1);
    if (!page.more || last === undefined) return;
    revision ||= page.header.revision;
    // Continue with the next possible key.
    from = keyAfter(last.key);
  }
}

export async function* followRange(
  store: Pick<KeyStore, "getAll" | "watch">,
  range: KeyRange,
  { from, signal }: FollowOptions,
): AsyncGenerator<FollowBatch, void> {
  const options = signal && { signal };
  let next = from;
  for (;;) {
    if (next === undefined) {
      const snapshot = await snapshotOf(store, range, options);
      next = snapshot.revision + 1;
      yield snapshot;
    }
    const watch = store.watch(range, { ...options, from: next });
    try {
      for await (const batch of watch.batches()) {
        next = batch.revision + 1;
        yield { ...batch, isSnapshot: false, isWhole: false };
      }
      return;
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      next = undefined;
    } finally {
      watch.close();
    }
  }
}

async function snapshotOf(
  store: Pick<KeyStore, "getAll">,
  range: KeyRange,
  options: { readonly signal: AbortSignal } | undefined,
): Promise<FollowBatch> {
  for (;;) {
    try {
      const pairs: KeyValue[] = [];
      let revision = 0;
      for await (const page of pagesOf(store, range, { ...options })) {
        revision ||= page.header.revision;
        for (const pair of page.pairs) pairs.push(pair);
      }
      const events = pairs.map((pair): WatchEvent => ({ kind: "put", pair, previous: undefined }));
      return { revision, isSnapshot: true, isWhole: true, events };
    } catch (error) {
      // The revision was compacted between two pages. Start again with a newer one.
      if (!isCompacted(error)) throw error;
    }
  }
}
