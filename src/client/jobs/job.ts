// A job that a worker of this client has claimed.

import { errorMessage } from "../../base/builtins.ts";
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import { asMaybeApplied, CallError } from "../callError.ts";
import type { Codec } from "../codecs/codec.ts";
import { pause, type WaitOptions, within } from "../connection/retry.ts";
import { type Duration, toSeconds } from "../duration.ts";
import { quoteKey } from "../kv/requests.ts";
import { describe } from "../numbers.ts";
import { waitOptions } from "../options.ts";
import { named } from "../unaryCall.ts";
import { type OptionsOf, rejectUnknownOptions } from "../unknownOptions.ts";
import { warnOnce } from "../warnOnce.ts";
import type { Claim } from "./claim.ts";
import { toPublicId } from "./ids.ts";
import { fail, finish, postpone, setAside } from "./outcomes.ts";

export interface DelayOptions {
  /**
   * The seconds until the job is offered, by the clocks of this client and of the workers. Default:
   * none, unless the method documents one.
   */
  readonly delay?: number | Duration | undefined;
}

/** @internal */
export const delayOptions: OptionsOf<DelayOptions> = { delay: true };

/** After so many returns, a job keeps its place, but waits so that it cannot flood the history. */
const promptReturnsMax = 10;
const returnPauseMsMax = 1_000;

/**
 * A negative delay is a time that has passed.
 * @internal
 */
export function toDelayMs(delay: number | Duration): number {
  const seconds = toSeconds("delay", delay);
  if (Number.isFinite(seconds)) return Math.max(0, seconds * 1_000);
  throw new RangeError(`delay must be a number of seconds; received ${describe(delay)}`);
}

/** @internal */
export interface JobSettings<T> {
  readonly codec: Pick<Codec<T, never>, "decode">;
  readonly attemptsMax: number;
}

interface OpenOptions {
  /** Ends the pause of a job that has often returned. */
  readonly signal: AbortSignal | undefined;
  /** Commits the outcome of a job that cannot be offered. */
  readonly persist: (commit: () => Promise<void>) => Promise<void>;
}

/**
 * @returns undefined if the job cannot be offered. It then has an outcome.
 * @internal
 */
export async function openJob<T>(
  claim: Claim,
  { codec, attemptsMax }: JobSettings<T>,
  { signal, persist }: OpenOptions,
): Promise<Job<T> | undefined> {
  const excess = claim.returnCount + 1 - promptReturnsMax;
  if (excess > 0) await pause(Math.min(2 ** excess, returnPauseMsMax), signal);

  const bytes = claim.takeValue();
  if (bytes === undefined) {
    // An import that is still running writes the note of a job before its value.
    await persist(() => fail(claim, { error: "the value of the job is missing", attemptsMax }));
    return undefined;
  }

  try {
    return new Job(claim, codec.decode(bytes), attemptsMax);
  } catch (error) {
    const { layout } = claim;
    await persist(() => setAside(claim));
    warnOnce(
      `a job of the queue ${quoteKey(layout.name)} cannot be decoded`,
      () => `such jobs are moved to ${quoteKey(layout.key("invalid"))} (${errorMessage(error)})`,
      "QUORLET_INVALID_JOB",
    );
    return undefined;
  }
}

/** A job that this client has claimed. It is held until `done`, `fail` or `release`, or its loss. */
export class Job<T> implements AsyncDisposable {
  /** The value that was pushed. */
  readonly value: T;
  /** The name of the job in its queue. It is the same in each attempt. */
  readonly id: string;
  /** The key `NAME/jobs/ID`, which stores the job until it is delayed or has failed. */
  readonly key: Uint8Array;
  /**
   * The number of times that the job has been claimed, including this one. A claim also counts if
   * its worker has died.
   */
  readonly attempts: number;
  /** From this attempt on, `fail` keeps the job as failed. */
  readonly attemptsMax: number;

  readonly #claim: Claim;

  /** @internal */
  constructor(claim: Claim, value: T, attemptsMax: number) {
    const { layout, place } = claim;
    this.value = value;
    this.id = toPublicId(place.id);
    this.key = layout.key("jobs", place.id);
    this.attempts = claim.attempts;
    this.attemptsMax = attemptsMax;
    this.#claim = claim;
  }

  /**
   * Aborts when the claim is lost, as `lock.lost` does. Another worker may then take the job. The
   * deletion of a claim is noticed no sooner than 0.1 s after the job was taken.
   */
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
   * error has `maybeApplied`. FAILED_PRECONDITION after `release`, `fail` or an earlier `done`.
   * @example
   * await job.done(op.put("thumbnails/1", thumbnail));
   */
  async done(...operations: readonly RequestOp[]): Promise<void> {
    await this.#end("done", finish(this.#claim, operations));
  }

  /**
   * Stores the error's message with the job, and offers it again after `delay`: by default about 1,
   * 2, 4… seconds, up to an hour. From the attempt `attemptsMax` on, the job is kept as failed
   * instead. It retries and throws as `done` does.
   * @example
   * await job.fail(error, { delay: 60 });
   */
  async fail(error: unknown, options: DelayOptions = {}): Promise<void> {
    rejectUnknownOptions("job.fail", options, delayOptions);
    const delayMs = options.delay === undefined ? undefined : toDelayMs(options.delay);
    await this.#end("fail", fail(this.#claim, { error, delayMs, attemptsMax: this.attemptsMax }));
  }

  /**
   * Returns the job to its place in the queue, unless it is finished. After a timeout or abort, this
   * continues in the background. It also succeeds if the job is lost or released.
   *
   * With `delay`, the job leaves its place, this attempt does not count, and the call throws as
   * `done` does.
   */
  async release(options: WaitOptions & DelayOptions = {}): Promise<void> {
    rejectUnknownOptions("job.release", options, { ...delayOptions, ...waitOptions });
    const claim = this.#claim;
    const released =
      options.delay === undefined
        ? claim.release()
        : this.#end("release", postpone(claim, toDelayMs(options.delay)));

    const waited = within(released, options).catch((error: unknown) => {
      const isUnfinished = error instanceof CallError && error.operation === "";
      throw isUnfinished && options.delay !== undefined ? asMaybeApplied(error) : error;
    });
    await named({ name: "release", keys: this.key }, waited);
  }

  /**
   * The end of the block waits for a call of `done` or `fail`, or else returns the job to the queue.
   * It waits for two seconds at most for the return, and never fails.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#claim.settle();
    if (!this.#claim.hasEnded) await this.#claim.releaseQuietly();
  }

  async #end(name: string, committed: Promise<void>): Promise<void> {
    try {
      await named({ name, keys: this.key }, committed);
    } finally {
      if (this.#claim.hasEnded) await this.#claim.releaseQuietly();
    }
  }
}
