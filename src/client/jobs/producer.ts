// Adds the jobs that one client pushes to one queue, in order and at most once.
//
// One transaction is in progress at a time, and carries the pushes that have waited for it. It
// requires and increases the version of the producer's key, so a repetition has no effect, and
// learns from that version whether an earlier attempt was applied. The key has a lease, which is
// not renewed. A transaction that arrives after its expiry fails.
//
// Producers do not compete for positions: a transaction requires only that `end` is still in the
// same bucket. A bucket therefore receives fewer than 64 jobs from each concurrent producer.

import { errLeaseNotFound } from "../../base/errors.ts";
import type { Compare } from "../../protocol/proto/kv.ts";
import { asMaybeApplied, toCallError } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { isLeaseGone } from "../concurrency/queue.ts";
import { retryTransient, within } from "../connection/retry.ts";
import { compare, op } from "../kv/txn.ts";
import { realTime } from "../platform.ts";
import { onAbort } from "../signals.ts";
import { attemptCommit, isInDoubt } from "./attempt.ts";
import { formatNumber, type Layout, parseNumbers, positionsPerBucket, toBucket } from "./layout.ts";

/** A session is used for half of this time. The rest is left for repetitions. */
const sessionTtlSec = 120;
/** With more jobs, a transaction could skip a bucket. */
const batchJobsMax = positionsPerBucket;
/** A larger value is sent alone, so that its rejection affects no other push. */
const batchBytesMax = 64 * 1_024;

interface Push extends PromiseWithResolvers<void> {
  readonly value: Uint8Array;
  maybeApplied: boolean;
}

interface Session {
  readonly lease: Lease;
  /** The version of the producer's key. */
  version: number;
}

interface Batch {
  readonly session: Session;
  readonly pushes: readonly Push[];
  /** Whether an attempt has had an unknown outcome. */
  isInDoubt: boolean;
}

export class Producer {
  readonly #client: KeyStore;
  readonly #layout: Layout;
  readonly #onEnd: () => void;
  readonly #ended = new AbortController();
  /** The pushes whose callers are waiting, in their order. */
  readonly #pending = new Set<Push>();

  #session: Session | undefined;
  #batch: Batch | undefined;
  #isRunning = false;
  /** The last known value of `end`; 0 if that key does not exist. */
  #position = 0;

  /** @param onEnd is called when the producer must no longer be used. */
  constructor(client: KeyStore, layout: Layout, onEnd: () => void) {
    this.#client = client;
    this.#layout = layout;
    this.#onEnd = onEnd;
  }

  async push(value: Uint8Array, signal: AbortSignal | undefined): Promise<void> {
    const push: Push = { value, maybeApplied: false, ...Promise.withResolvers<void>() };
    if (!signal?.aborted) this.#pending.add(push);
    if (!this.#isRunning) void this.#run();

    try {
      await within(push.promise, { signal });
    } catch (error) {
      const wasAborted = this.#pending.delete(push);
      // Without callers, nothing would end the retries.
      if (wasAborted && this.#pending.size === 0) this.#end();
      throw push.maybeApplied ? asMaybeApplied(error) : error;
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#ended;
    this.#isRunning = true;

    while (this.#pending.size > 0) {
      try {
        await retryTransient(() => this.#attempt(), signal);
      } catch (error) {
        this.#settle(this.#batch?.pushes ?? [...this.#pending], (push) => push.reject(error));
        // An attempt may still arrive, and would pass for the session's next transaction.
        this.#session = undefined;
      }
    }

    this.#isRunning = false;
    this.#endIfUnused();
  }

  async #attempt(): Promise<void> {
    if (!this.#batch?.isInDoubt) {
      this.#batch = undefined;
      const session = await this.#ensureSession();
      if (this.#pending.size === 0) return;
      this.#batch = { session, pushes: this.#selectPushes(), isInDoubt: false };
    }

    const batch = this.#batch;
    for (const push of batch.pushes) push.maybeApplied = true;
    let isApplied = false;
    try {
      isApplied = await this.#commit(batch);
    } catch (error) {
      batch.isInDoubt ||= isInDoubt(error);
      if (batch.isInDoubt || !isLeaseGone(error)) throw error;
      this.#session = undefined;
    } finally {
      for (const push of batch.pushes) push.maybeApplied = isApplied || batch.isInDoubt;
    }
    if (isApplied) this.#settle(batch.pushes, (push) => push.resolve());
  }

  /** @returns false if `end` is in another bucket than expected. */
  async #commit({ session, pushes }: Batch): Promise<boolean> {
    const layout = this.#layout;
    const { lease, version } = session;
    const leaseName = lease.id.toString(16);
    const key = layout.key("producers", leaseName);
    const next = this.#position + pushes.length;

    const bucket = formatNumber(toBucket(this.#position));
    const jobs = pushes.map(({ value }, index) => {
      const number = formatNumber(version * batchJobsMax + index);
      return op.put(layout.key("jobs", `${bucket}/${leaseName}-${number}`), value);
    });

    const txn = this.#client
      .txn()
      .if(compare(key).version("=", version), ...this.#isInSameBucket())
      .then(op.put(key, "", { lease: lease.id }), op.put(layout.end, formatNumber(next)), ...jobs)
      .else(op.get(key), op.get(layout.end));
    const result = await attemptCommit(txn, this.#ended.signal);

    if (result.succeeded) {
      this.#position = next;
    } else {
      const [producer, end] = result.results;
      const storedVersion = producer.pairs[0]?.version ?? 0;
      [this.#position] = parseNumbers(end.pairs[0]);
      if (storedVersion === version) return false;
      if (storedVersion < version) throw toCallError(errLeaseNotFound);
    }

    session.version++;
    return true;
  }

  #isInSameBucket(): Compare[] {
    const end = compare(this.#layout.end);
    if (this.#position === 0) return [end.version("=", 0)];

    const first = toBucket(this.#position) * positionsPerBucket;
    return [
      end.value(">", formatNumber(Math.max(0, first - 1))),
      end.value("<", formatNumber(first + positionsPerBucket)),
    ];
  }

  #selectPushes(): Push[] {
    const pushes: Push[] = [];
    let bytes = 0;
    for (const push of this.#pending) {
      bytes += push.value.length;
      if (pushes.length === batchJobsMax || (pushes.length > 0 && bytes > batchBytesMax)) break;
      pushes.push(push);
    }
    return pushes;
  }

  #settle(pushes: readonly Push[], settle: (push: Push) => void): void {
    this.#batch = undefined;
    for (const push of pushes) {
      if (this.#pending.delete(push)) settle(push);
    }
  }

  async #ensureSession(): Promise<Session> {
    const usableUntilMs = realTime.nowMs() + (sessionTtlSec * 1_000) / 2;
    if (this.#session && this.#session.lease.deadlineMs > usableUntilMs) return this.#session;

    const lease = await this.#client.lease({ ttl: sessionTtlSec, signal: this.#ended.signal });
    lease.stopKeepAlive();
    onAbort(lease.lost, () => this.#endIfUnused());
    this.#session = { lease, version: 0 };
    return this.#session;
  }

  #endIfUnused(): void {
    const hasSession = this.#session !== undefined && !this.#session.lease.lost.aborted;
    if (!this.#isRunning && !hasSession) this.#end();
  }

  #end(): void {
    if (this.#ended.signal.aborted) return;
    this.#ended.abort();
    this.#onEnd();
  }
}
