// Adds the jobs that one client pushes to one queue, in order and at most once.
//
// One transaction is in progress at a time, and carries the pushes that have waited for it. It
// requires and increases the version of the producer's key, so a repetition has no effect, and
// learns from that version whether an earlier attempt was applied. The key has a lease, which is
// not renewed. A transaction that arrives after its expiry fails.
//
// A position (`ids.ts`) follows all completed pushes if it was read during this push, or if no
// existing job has a later one. A transaction tests the latter. If that fails, its response has such
// a position, so producers that compete need at most two transactions.

import { errLeaseNotFound } from "../../base/errors.ts";
import { asMaybeApplied, asNotApplied, toCallError } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { isLeaseGone } from "../concurrency/queue.ts";
import { retryTransient, within } from "../connection/retry.ts";
import { compare, op, type Txn } from "../kv/txn.ts";
import { realTime } from "../platform.ts";
import { onAbort } from "../signals.ts";
import { findNextPosition, formatId, getLastJob, jobsFrom } from "./ids.ts";
import { formatNumber, type Layout, parseNumber } from "./layout.ts";
import { commitOnce, isInDoubt } from "./requests.ts";
import { countReserve, hasReserve, lacksReserve, putReserve } from "./reserve.ts";

/** A session is used for half of this time. The rest is left for repetitions. */
const sessionTtlSec = 120;
/** A delayed job takes two of a transaction's 128 operations. */
const batchJobsMax = 32;
/** A larger value is sent alone, so that its rejection affects no other push. */
const batchBytesMax = 64 * 1_024;

interface Push extends PromiseWithResolvers<string> {
  readonly value: Uint8Array;
  readonly delayMs: number;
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

const formatJobId = ({ lease }: Session, position: number, index: number): string =>
  formatId(position, `${lease.id.toString(16)}-${index.toString(16).padStart(2, "0")}`);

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
  /** The position of the next batch; 0 until it has been read. Each batch has its own. */
  #position = 0;
  /** Whether the last read has found the reserve incomplete. */
  #lacksReserve = false;

  /** @param onEnd is called when the producer must no longer be used. */
  constructor(client: KeyStore, layout: Layout, onEnd: () => void) {
    this.#client = client;
    this.#layout = layout;
    this.#onEnd = onEnd;
  }

  /** @returns the ID of the job. */
  async push(value: Uint8Array, delayMs: number, signal: AbortSignal | undefined): Promise<string> {
    const push: Push = { value, delayMs, maybeApplied: false, ...Promise.withResolvers<string>() };
    if (!signal?.aborted) this.#pending.add(push);
    if (!this.#isRunning) void this.#run();

    try {
      return await within(push.promise, { signal });
    } catch (error) {
      const wasAborted = this.#pending.delete(push);
      // Without callers, nothing would end the retries.
      if (wasAborted && this.#pending.size === 0) this.#end();
      throw push.maybeApplied ? asMaybeApplied(error) : asNotApplied(error);
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#ended;
    this.#isRunning = true;

    while (this.#pending.size > 0) {
      try {
        await retryTransient(() => this.#attempt(), signal);
      } catch (error) {
        this.#reject(this.#batch?.pushes ?? [...this.#pending], error);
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
      if (this.#position === 0) await this.#readEnd();
      if (this.#pending.size === 0) return;
      this.#batch = { session, pushes: this.#selectPushes(), isInDoubt: false };
    }

    const batch = this.#batch;
    for (const push of batch.pushes) push.maybeApplied = true;
    let position: number | undefined;
    try {
      position = await this.#commit(batch, { testsOrder: true });
      position ??= await this.#commit(batch, { testsOrder: false });
    } catch (error) {
      batch.isInDoubt ||= isInDoubt(error);
      if (batch.isInDoubt || !isLeaseGone(error)) throw error;
      this.#session = undefined;
    } finally {
      const isApplied = position !== undefined;
      for (const push of batch.pushes) push.maybeApplied = isApplied || batch.isInDoubt;
    }

    if (position === undefined) return;
    for (const [index, push] of batch.pushes.entries()) {
      if (this.#pending.delete(push)) push.resolve(formatJobId(batch.session, position, index));
    }
    this.#batch = undefined;
  }

  async #readEnd(): Promise<void> {
    const layout = this.#layout;
    const txn = this.#client.txn().then(getLastJob(layout, this.#position), countReserve(layout));
    const { header, results } = await commitOnce(txn, this.#ended.signal);
    this.#position = findNextPosition(layout, header.revision, results[0]);
    this.#lacksReserve = lacksReserve(results[1]);
  }

  /** @returns the position of the jobs, or undefined if a later job exists or the reserve is incomplete. */
  async #commit(
    batch: Batch,
    { testsOrder }: { testsOrder: boolean },
  ): Promise<number | undefined> {
    const layout = this.#layout;
    const { session } = batch;
    const key = layout.key("producers", session.lease.id.toString(16));
    let position = this.#position;

    const txn = this.#client
      .txn()
      .if(compare(key).version("=", session.version))
      .then(op.put(key, formatNumber(position), { lease: session.lease.id }))
      .else(op.get(key), getLastJob(layout, position), countReserve(layout));
    this.#addJobs(txn, batch, position);
    if (testsOrder) txn.if(compare(jobsFrom(layout, position)).version("=", 0));
    if (this.#lacksReserve) txn.then(...putReserve(layout));
    else txn.if(...hasReserve(layout));

    const result = await commitOnce(txn, this.#ended.signal);
    this.#position = Math.max(position + 1, result.header.revision);
    this.#lacksReserve = false;
    if (!result.succeeded) {
      const [producer, last, reserve] = result.results;
      this.#position = Math.max(this.#position, findNextPosition(layout, 0, last));
      this.#lacksReserve = lacksReserve(reserve);

      const [stored] = producer.pairs;
      if ((stored?.version ?? 0) === session.version) return undefined;
      if (stored === undefined || stored.version < session.version) {
        throw toCallError(errLeaseNotFound);
      }
      position = parseNumber(stored.text()) ?? position;
    }

    session.version++;
    return position;
  }

  #addJobs(txn: Txn, { session, pushes }: Batch, position: number): void {
    for (const [index, { value, delayMs }] of pushes.entries()) {
      const writes = this.#layout.buildPush(formatJobId(session, position, index), value, delayMs);
      for (const [key, bytes] of writes) txn.then(op.put(key, bytes));
    }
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

  #reject(pushes: readonly Push[], error: unknown): void {
    this.#batch = undefined;
    for (const push of pushes) {
      if (this.#pending.delete(push)) push.reject(error);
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
