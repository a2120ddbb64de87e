// A worker's hold on one job: it detects its loss, and commits the job's outcome at most once.

import { EtcdError, StatusCode } from "../../base/errors.ts";
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import { asMaybeApplied, refused, toCallError } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { type LeaseDependent, leaveMsMax } from "../concurrency/lease.ts";
import { Ownership } from "../concurrency/ownership.ts";
import { QueueKey } from "../concurrency/queueKey.ts";
import { retryTransient, within } from "../connection/retry.ts";
import type { FullKeyCompare } from "../kv/keyScope.ts";
import { compare, op, type Txn } from "../kv/txn.ts";
import { quietTimer } from "../platform.ts";
import { onAbort } from "../signals.ts";
import type { Claimed } from "./claimRequest.ts";
import { countAttempts, countClaims, type Layout, type Place, parseNote } from "./layout.ts";
import { commitOnce, commitWithRetries, isInDoubt, pairOf } from "./requests.ts";
import { keysPerJob, putReserveKey } from "./reserve.ts";
import type { Session } from "./session.ts";

/**
 * Only a claim that lasts this long watches its key, from its revision on. A watch would cost more
 * than a short job, and one watch of all claims would receive those of all workers.
 */
const unwatchedMs = 100;

const claimEnded = new Error("the claim has ended");

export interface ClaimOwner {
  readonly client: KeyStore;
  readonly layout: Layout;
  readonly session: Session;
  /** The keys of the reserve that are to replace the keys that the job frees. */
  readonly owed: readonly Uint8Array[];
}

/** Returns the writes of an outcome. They must include the deletion of the counter. */
type BuildOutcome = () => readonly RequestOp[] | Promise<readonly RequestOp[]>;

export class Claim implements LeaseDependent {
  readonly client: KeyStore;
  readonly layout: Layout;
  readonly place: Place;
  /** The number of claims of the job, including this one. */
  readonly attempts: number;
  /** How often the job has returned to this place without an outcome. */
  readonly returnCount: number;
  /** The error of an earlier attempt. */
  readonly error: string | undefined;
  /** The error of the last call of `commit`, if that has failed. */
  failure: { readonly error: unknown } | undefined;

  readonly #session: Session;
  readonly #key: Uint8Array;
  readonly #revision: number;
  readonly #lost = new AbortController();
  readonly #watchTimer: { stop(): void };
  #owed: readonly Uint8Array[];
  #stopWatching: (() => void) | undefined;
  /** It is kept only until it is decoded, because it shares its memory with the whole response. */
  #value: Uint8Array | undefined;

  /** The commit that is in progress or has succeeded. */
  #committing: Promise<void> | undefined;
  #released: Promise<void> | undefined;
  /** Whether an attempt to commit has had an unknown outcome. */
  #isInDoubt = false;

  constructor({ client, layout, session, owed }: ClaimOwner, stored: Claimed) {
    const { place, value, counter } = stored;
    this.client = client;
    this.layout = layout;
    this.place = place;
    this.attempts = countAttempts(stored);
    this.returnCount = countClaims(stored) - 1;
    this.error = parseNote(counter).error;

    this.#session = session;
    this.#owed = owed;
    this.#key = place.claim;
    this.#revision = stored.revision;
    this.#value = value?.value;
    this.#watchTimer = quietTimer(() => this.#watch(), unwatchedMs);

    const { lease } = session;
    session.onClaimed();
    lease.dependents.add(this);
    if (lease.lost.aborted) this.onLost(lease.lost.reason);
  }

  get lost(): AbortSignal {
    // Reading the signal of the lease compares its deadline with the clock.
    void this.#session.lease.lost;
    return this.#lost.signal;
  }

  get held(): FullKeyCompare {
    const fullKey = this.client.fullKey(this.#key);
    return { ...compare(fullKey).createRevision("=", this.#revision), hasFullKey: true };
  }

  /** Whether it was released, has committed an outcome, or was lost. */
  get hasEnded(): boolean {
    return this.#released !== undefined;
  }

  /** @returns undefined if the key of the value is missing, and at later calls. */
  takeValue(): Uint8Array | undefined {
    const value = this.#value;
    this.#value = undefined;
    return value;
  }

  /**
   * Commits an outcome, and starts the release. It retries until the claim is lost. If the cluster
   * rejects the writes, the job remains claimed.
   */
  async commit(build: BuildOutcome): Promise<void> {
    if (this.#committing !== undefined) {
      throw refused(
        StatusCode.failedPrecondition,
        "done or fail has already been called for this job",
      );
    }

    this.failure = undefined;
    this.#committing = this.#commit(build);
    try {
      await this.#committing;
    } catch (error) {
      this.#committing = undefined;
      this.failure = { error };
      throw error;
    }
  }

  /** Waits for a commit that is in progress. */
  async settle(): Promise<void> {
    await this.#committing?.catch(() => {});
  }

  /** Deletes the claim, so that the job returns to its place unless it has an outcome. */
  release(): Promise<void> {
    if (this.#released !== undefined) return this.#released;

    this.#watchTimer.stop();
    this.#stopWatching?.();
    this.#session.lease.dependents.delete(this);

    this.#released = this.#delete();
    this.#released.catch(() => {});
    return this.#released;
  }

  /** The release continues after the timeout, and its error must not replace the result. */
  releaseQuietly(): Promise<void> {
    return within(this.release(), { timeoutMs: leaveMsMax }).catch(() => {});
  }

  /** A program need not release what it has lost, so the lease must not be renewed forever. */
  onLost(reason: unknown): void {
    this.#lost.abort(reason instanceof EtcdError ? toCallError(reason) : reason);
    void this.release();
  }

  onKeepAliveStopped(): void {}

  get #isOwn(): Compare {
    return compare(this.#key).createRevision("=", this.#revision);
  }

  async #delete(): Promise<void> {
    const buildDeletion = (): Txn => this.client.txn().if(this.#isOwn).then(op.delete(this.#key));
    const [owed] = this.#owed;
    if (owed !== undefined) {
      const replacement = buildDeletion().then(putReserveKey(owed));
      await commitWithRetries(replacement, this.#session.lease.lost).catch(() => {});
    }

    await this.#session.release(this.#key, op.txn(buildDeletion()), !this.#lost.signal.aborted);
  }

  #watch(): void {
    const { client } = this;
    const { lease } = this.#session;
    const entry = { key: this.#key, revision: this.#revision, modRevision: this.#revision };
    const key = new QueueKey(client, this.layout.name, { lease, owns: false }, entry.key);
    const ownership = new Ownership(client, entry, key);

    const { lost } = ownership;
    const stopListening = onAbort(lost, () => this.onLost(lost.reason));
    this.#stopWatching = () => {
      stopListening();
      ownership.onLost(claimEnded);
    };
    ownership.monitor(entry.revision);
  }

  async #commit(build: BuildOutcome): Promise<void> {
    let isCommitted: boolean;
    try {
      const { lost } = this;
      if (lost.aborted && !this.#isInDoubt) throw lost.reason;
      if (this.hasEnded && !lost.aborted) {
        throw refused(StatusCode.failedPrecondition, "the job has been released");
      }
      isCommitted = await this.#sendWithOwed(await build());
    } catch (error) {
      throw this.#isInDoubt ? asMaybeApplied(error) : error;
    }

    void this.release();
    if (!isCommitted) throw refused(StatusCode.notFound, "the job was lost", this.#isInDoubt);
  }

  /** Adds as many keys of the reserve as the cluster accepts beside the writes. */
  async #sendWithOwed(writes: readonly RequestOp[]): Promise<boolean> {
    for (let count = Math.min(this.#owed.length, keysPerJob); count > 0; count--) {
      const puts = this.#owed.slice(0, count).map(putReserveKey);
      const isCommitted = await this.#send([...writes, ...puts]).catch(() => undefined);
      if (isCommitted) this.#owed = this.#owed.slice(count);
      if (isCommitted !== undefined) return isCommitted;
    }
    return await this.#send(writes);
  }

  /**
   * The commit deletes the counter but leaves the claim, so that a repetition can recognize it. That
   * needs no put, which a full cluster would refuse.
   * @returns false if the claim was lost.
   */
  #send(writes: readonly RequestOp[]): Promise<boolean> {
    const revision = this.#revision;
    const { value, counter } = this.place;
    const keysOnly = { keysOnly: true };
    const txn = this.client
      .txn()
      .if(this.#isOwn, compare(counter).modRevision("=", revision))
      // Another program may have put a new job with this ID.
      .if(compare(value).modRevision("<", revision))
      .then(...writes)
      .else(op.get(this.#key, keysOnly), op.get(counter, keysOnly));

    let wasHeld = true;
    const attempt = async (): Promise<boolean> => {
      wasHeld = !this.lost.aborted && !this.hasEnded;
      const result = await commitOnce(txn, undefined).catch((error: unknown) => {
        this.#isInDoubt ||= isInDoubt(error);
        throw error;
      });
      if (result.succeeded) return true;

      const [claim, count] = result.results.map(pairOf);
      // No earlier attempt was applied if the counter still exists.
      if (count !== undefined && count.createRevision <= revision) this.#isInDoubt = false;
      return this.#isInDoubt && claim?.createRevision === revision;
    };

    // After the loss, one more attempt may still learn the outcome of the earlier ones.
    return retryTransient(attempt, undefined, () => wasHeld);
  }
}
