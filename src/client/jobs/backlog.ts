// Finds the first jobs of a queue that no worker has claimed, and waits for more.

import { equalBytes } from "../../base/bytes.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { untilEvent } from "../concurrency/queue.ts";
import { retryTransient } from "../connection/retry.ts";
import { keyAfter } from "../kv/requests.ts";
import type { KeyValue, RangeResult } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import type { WatchEvent } from "../watch/watchEvent.ts";
import { attemptCommit } from "./attempt.ts";
import { finishedClaim, formatNumber, type Layout, parseNumbers, toBucket } from "./layout.ts";

/** Each bucket takes two of a transaction's 128 operations. */
const pageBucketsMax = 16;

interface Bucket {
  readonly jobs: readonly KeyValue[];
  readonly claims: readonly KeyValue[];
}

/** The result of one read. */
interface Page {
  readonly revision: number;
  readonly start: KeyValue | undefined;
  readonly end: KeyValue | undefined;
  readonly buckets: ReadonlyMap<number, Bucket>;
}

interface Listing {
  /** The paths of the first unclaimed jobs, in their order. */
  readonly paths: readonly string[];
  /** If there are no paths, a job can become available only after this revision. */
  readonly revision: number;
}

/** @param start the value of the key `start`. */
const findNextBucket = (start: readonly number[], after: number): number =>
  start.find((bucket) => bucket > after) ?? after + 1;

function removeBucket(start: readonly number[], empty: number): number[] {
  const others = start.filter((bucket) => bucket !== empty);
  const last = start.at(-1) ?? 0;
  if (empty < last) return others;

  for (let bucket = last + 1; bucket < empty; bucket++) others.push(bucket);
  return [...others, empty + 1];
}

export class Backlog {
  readonly #client: KeyStore;
  readonly #layout: Layout;
  /** The last known value of `start`. It only decides which buckets are read first. */
  #start: readonly number[] = [0];

  constructor(client: KeyStore, layout: Layout) {
    this.#client = client;
    this.#layout = layout;
  }

  /** Usually takes one request. It returns no paths only if no job was available. */
  async list(signal: AbortSignal): Promise<Listing> {
    const first = await this.#read(this.#start, -1, signal);
    const start = parseNumbers(first.start);
    const [position] = parseNumbers(first.end);
    const endBucket = toBucket(position);

    const paths: string[] = [];
    let remaining: readonly number[] = start;
    let page = first;
    for (let bucket = start[0]; bucket <= endBucket; bucket = findNextBucket(start, bucket)) {
      if (!page.buckets.has(bucket)) {
        if (paths.length > 0) break;
        page = await this.#read(start, bucket - 1, signal);
      }

      const contents = page.buckets.get(bucket) as Bucket;
      for (const path of this.#listUnclaimed(contents)) paths.push(path);
      const isFinished = contents.jobs.length === 0 && bucket < endBucket;
      if (isFinished) remaining = removeBucket(remaining, bucket);
    }

    this.#start = remaining;
    if (remaining !== start) void this.#saveStart(remaining, first);
    return { paths, revision: first.revision };
  }

  /** Waits until a job may have been pushed or returned after `revision`. */
  waitForJob(revision: number, signal: AbortSignal): Promise<void> {
    const { end } = this.#layout;
    const mayOfferJob = ({ kind, pair, previous }: WatchEvent): boolean => {
      if (equalBytes(pair.key, end)) return true;
      return kind === "delete" && previous?.text() !== finishedClaim;
    };

    // This range omits the values of the jobs.
    const range = { from: this.#layout.key("claims", ""), to: keyAfter(end) };
    const options = { from: revision + 1, previous: true, signal };
    return untilEvent(this.#client.watch(range, options), mayOfferJob);
  }

  /** The jobs of one transaction have the same revision, and remain in the order of their keys. */
  #listUnclaimed({ jobs, claims }: Bucket): string[] {
    const claimed = new Set(claims.map(({ key }) => this.#layout.pathOf("claims", key)));
    return jobs
      .toSorted((a, b) => a.createRevision - b.createRevision)
      .map(({ key }) => this.#layout.pathOf("jobs", key))
      .filter((path) => !claimed.has(path));
  }

  /** Reads the buckets that follow `after`: those that `start` lists, and a few more. */
  async #read(start: readonly number[], after: number, signal: AbortSignal): Promise<Page> {
    const layout = this.#layout;
    // The pages grow while the buckets beyond the list have no unclaimed job.
    const last = start.at(-1) ?? 0;
    const lastWanted = last + 1 + 2 * Math.max(0, after - last);

    const numbers: number[] = [];
    let next = findNextBucket(start, after);
    while (next <= lastWanted && numbers.length < pageBucketsMax) {
      numbers.push(next);
      next = findNextBucket(start, next);
    }

    const gets = numbers.flatMap((bucket) => [
      op.get(layout.bucket("jobs", bucket), { keysOnly: true }),
      op.get(layout.bucket("claims", bucket), { keysOnly: true }),
    ]);
    const txn = this.#client.txn().then(op.get(layout.start), op.get(layout.end), ...gets);
    const { header, results } = await retryTransient(() => attemptCommit(txn, signal), signal);

    const pairsAt = (index: number): readonly KeyValue[] => (results[index] as RangeResult).pairs;
    const buckets = new Map<number, Bucket>();
    for (const [index, bucket] of numbers.entries()) {
      buckets.set(bucket, { jobs: pairsAt(2 * index + 2), claims: pairsAt(2 * index + 3) });
    }
    return { revision: header.revision, start: pairsAt(0)[0], end: pairsAt(1)[0], buckets };
  }

  /** Nobody waits for this write. If it fails, the next listing repeats it. */
  async #saveStart(buckets: readonly number[], { start, end }: Page): Promise<void> {
    const layout = this.#layout;
    await this.#client
      .txn()
      .if(compare(layout.start).modRevision("=", start?.modRevision ?? 0))
      // The queue may have been deleted and created again.
      .if(compare(layout.end).createRevision("=", end?.createRevision ?? 0))
      .then(op.put(layout.start, buckets.map(formatNumber).join()))
      .commit({ retryForMs: 0 })
      .catch(() => {});
  }
}
