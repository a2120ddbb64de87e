// A job that a worker of this client has claimed.

import { StatusCode } from "../../base/errors.ts";
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import { asMaybeApplied, refused } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Ownership } from "../concurrency/ownership.ts";
import { retryTransient, type WaitOptions } from "../connection/retry.ts";
import type { KeyValue } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import { waitOptions } from "../options.ts";
import { named } from "../unaryCall.ts";
import { rejectUnknownOptions } from "../unknownOptions.ts";
import { attemptCommit, isInDoubt } from "./attempt.ts";
import { finishedClaim } from "./layout.ts";

/** A job that this client has claimed. It is held until `done` or `release`, or until it is lost. */
export class Job<T> implements AsyncDisposable {
  /** The value that was pushed. */
  readonly value: T;
  /** The key that stores the job. It is the same in each attempt, so it identifies the job. */
  readonly key: Uint8Array;
  /**
   * The number of times that the job has been claimed, including this one. A claim also counts if
   * its worker has died, or has not received the response.
   */
  readonly attempts: number;

  readonly #client: KeyStore;
  readonly #claim: Ownership;
  /** The call of `done` that is in progress or has succeeded. */
  #finishing: Promise<void> | undefined;
  #isReleased = false;
  /** Whether an attempt to finish the job has had an unknown outcome. */
  #isInDoubt = false;

  /** @internal */
  constructor(client: KeyStore, claim: Ownership, pair: KeyValue, value: T) {
    this.value = value;
    this.key = pair.key;
    this.attempts = pair.version - 1;
    this.#client = client;
    this.#claim = claim;
  }

  /** Aborts when the claim is lost, as `lock.lost` does. Another worker may then take the job. */
  get lost(): AbortSignal {
    return this.#claim.lost;
  }

  /** A condition for transactions that only the holder may commit: `txn().if(job.held)`. */
  get held(): Compare {
    return this.#claim.held;
  }

  /**
   * Removes the job from the queue, and commits up to 126 operations with that, in the namespace of
   * the queue. It retries until the claim is lost, and never applies the operations twice. If the
   * cluster rejects them, the job remains claimed.
   * @throws {CallError} NOT_FOUND if the claim was lost. Nothing has been written then, unless the
   * error has `maybeApplied`. FAILED_PRECONDITION after `release`, or if `done` was called before.
   * @example
   * await job.done(op.put("thumbnails/1", thumbnail));
   */
  async done(...operations: readonly RequestOp[]): Promise<void> {
    await named({ name: "done", keys: this.key }, this.#finishOnce(operations));
  }

  /**
   * Returns the job to its place in the queue, unless it is finished. After a timeout or abort, this
   * continues in the background. It also succeeds if the job is lost or released.
   */
  async release(options: WaitOptions = {}): Promise<void> {
    rejectUnknownOptions("job.release", options, waitOptions);
    this.#isReleased = true;
    await named({ name: "release", keys: this.key }, this.#claim.release(options));
  }

  /**
   * The end of the block waits for a call of `done`, or else returns the job to the queue. It waits
   * for two seconds at most for the return, and never fails.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#finishing?.catch(() => {});
    if (this.#isReleased) return;
    this.#isReleased = true;
    await this.#claim.releaseQuietly();
  }

  async #finishOnce(operations: readonly RequestOp[]): Promise<void> {
    if (this.#finishing !== undefined) {
      throw refused(StatusCode.failedPrecondition, "done has already been called for this job");
    }

    this.#finishing = this.#finish(operations);
    try {
      await this.#finishing;
    } catch (error) {
      this.#finishing = undefined;
      throw error;
    }
  }

  async #finish(operations: readonly RequestOp[]): Promise<void> {
    const isFinished = await this.#commit(operations);
    this.#isReleased = true;
    await this.#claim.releaseQuietly();
    if (!isFinished) throw refused(StatusCode.notFound, "the job was lost", this.#isInDoubt);
  }

  /**
   * The commit marks the claim instead of deleting it, so that a repetition can recognize that.
   * @returns false if the claim was lost.
   */
  async #commit(operations: readonly RequestOp[]): Promise<boolean> {
    const { key, revision, lease } = this.#claim;
    const txn = this.#client
      .txn()
      .if(compare(key).modRevision("=", revision))
      .then(op.delete(this.key), op.put(key, finishedClaim, { lease: lease.id }), ...operations)
      .else(op.get(key), op.get(this.key, { keysOnly: true }));

    let wasHeld = true;
    const attempt = async (): Promise<boolean> => {
      wasHeld = !this.lost.aborted && !this.#isReleased;
      const result = await attemptCommit(txn, undefined).catch((error: unknown) => {
        this.#isInDoubt ||= isInDoubt(error);
        throw error;
      });
      if (result.succeeded) return true;

      const [claim] = result.results[0].pairs;
      // No earlier attempt was applied if the job still exists.
      this.#isInDoubt &&= result.results[1].count === 0;
      return claim?.createRevision === revision && claim.text() === finishedClaim;
    };

    try {
      if (this.#isReleased && !this.lost.aborted) {
        throw refused(StatusCode.failedPrecondition, "the job has been released");
      }
      if (this.lost.aborted && !this.#isInDoubt) throw this.lost.reason;
      // After the loss, one more attempt may still learn the outcome of the earlier ones.
      return await retryTransient(attempt, undefined, () => wasHeld);
    } catch (error) {
      throw this.#isInDoubt ? asMaybeApplied(error) : error;
    }
  }
}
