// A queue of jobs. `layout.ts` describes its keys.

import { errorMessage } from "../../base/builtins.ts";
import { toLatin1, utf8Text } from "../../base/bytes.ts";
import { errLeaseNotFound } from "../../base/errors.ts";
import type { Codec } from "../codecs/codec.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { withQueueEntry } from "../concurrency/lock.ts";
import { Ownership } from "../concurrency/ownership.ts";
import type { QueueEntry } from "../concurrency/queue.ts";
import { QueueKey } from "../concurrency/queueKey.ts";
import {
  isTransient,
  retryTransient,
  type WaitOptions,
  within,
  withTimeout,
} from "../connection/retry.ts";
import type { Duration } from "../duration.ts";
import { requireFunction } from "../helpers/backgroundTask.ts";
import type { KeyTurns, Turn } from "../keyTurns.ts";
import { type Bytes, quoteKey, toOwnBytes } from "../kv/requests.ts";
import type { KeyValue, TxnResult } from "../kv/results.ts";
import { compare, op, type Txn } from "../kv/txn.ts";
import { describe } from "../numbers.ts";
import { waitOptions } from "../options.ts";
import { named } from "../unaryCall.ts";
import { type OptionsOf, rejectUnknownOptions } from "../unknownOptions.ts";
import { warnOnce } from "../warnOnce.ts";
import { attemptCommit, isInDoubt } from "./attempt.ts";
import { Backlog } from "./backlog.ts";
import { Job } from "./job.ts";
import { Layout } from "./layout.ts";
import { Producer } from "./producer.ts";

/** The options for taking a job. `timeoutMs` and `signal` end only the wait for a job. */
export interface TakeOptions extends WaitOptions {
  /** The seconds until the job returns to the queue if its worker fails. Default: 10. */
  readonly ttl?: number | Duration | undefined;
}

const takeOptions: OptionsOf<TakeOptions> = { ttl: true, ...waitOptions };

/** Each candidate is a nested transaction, and takes three of the 128 operations of a request. */
const candidatesMax = 32;

/** @internal */
export interface QueueParts {
  readonly turns: KeyTurns;
  /** The producers of a client, by the name of their queue with its namespace. */
  readonly producers: Map<string, Producer>;
}

/** @internal */
export const textCodec: Codec<string> = {
  encode: (value) => {
    if (typeof value === "string") return value;
    throw new TypeError(`without a codec, a job must be a string; received ${describe(value)}`);
  },
  decode: utf8Text,
};

/** A job's key-value, with the key of its new claim. */
interface Claimed {
  readonly path: string;
  readonly pair: KeyValue;
  readonly entry: QueueEntry;
}

/** A queue of jobs. A `for await` loop over it is the same as one over `queue.jobs()`. */
export class Queue<T, Input = T> implements AsyncIterable<Job<T>> {
  readonly #client: KeyStore;
  readonly #parts: QueueParts;
  readonly #codec: Codec<T, Input>;
  readonly #layout: Layout;
  readonly #backlog: Backlog;
  /** The number of jobs that a claim tries. It follows the number of competing workers. */
  #candidateCount = candidatesMax / 2;

  /** @internal */
  constructor(client: KeyStore, parts: QueueParts, name: Bytes, codec: Codec<T, Input>) {
    requireFunction("codec.encode", codec.encode);
    requireFunction("codec.decode", codec.decode);
    this.#client = client;
    this.#parts = parts;
    this.#codec = codec;
    this.#layout = new Layout(toOwnBytes(name, "name"));
    this.#backlog = new Backlog(client, this.#layout);
  }

  /**
   * Adds a job at the end. The pushes of one client keep their order even if they are not awaited.
   * It retries while the cluster is unavailable, and never adds the job twice.
   * @throws {CallError} with `maybeApplied` if the outcome is still unknown at a timeout or abort,
   * or after an outage of more than a minute.
   * @example
   * await client.queue("mail").push("ann@example.com");
   */
  async push(value: Input, options: WaitOptions = {}): Promise<void> {
    rejectUnknownOptions("queue.push", options, waitOptions);
    const bytes = toOwnBytes(this.#codec.encode(value), "value");
    const pushed = withTimeout(options, ({ signal }) => this.#ensureProducer().push(bytes, signal));
    await named({ name: "push", keys: this.#layout.name }, pushed);
  }

  /**
   * Waits for the first job that no worker holds, and claims it.
   * @example
   * await using job = await queue.take();
   * await job.done(op.put(`sent/${job.value}`, "yes"));
   */
  async take(options: TakeOptions = {}): Promise<Job<T>> {
    rejectUnknownOptions("queue.take", options, takeOptions);
    const call = { name: "take", keys: this.#layout.name };
    return await withQueueEntry(this.#client, call, options, ({ lease }, { signal }) =>
      this.#take(lease, signal),
    );
  }

  /**
   * Takes one job at a time. A job that is not finished at the end of the loop's body returns to
   * the queue. `timeoutMs` limits each wait.
   * @example
   * for await (const job of queue.jobs({ signal })) await job.done();
   */
  jobs(options: TakeOptions = {}): AsyncGenerator<Job<T>, void> {
    rejectUnknownOptions("queue.jobs", options, takeOptions);
    return this.#takeRepeatedly({ ...options });
  }

  [Symbol.asyncIterator](): AsyncGenerator<Job<T>, void> {
    return this.jobs();
  }

  async *#takeRepeatedly(options: TakeOptions): AsyncGenerator<Job<T>, void> {
    for (;;) {
      const job = await this.take(options);
      try {
        yield job;
      } finally {
        await job[Symbol.asyncDispose]();
      }
    }
  }

  #ensureProducer(): Producer {
    const { producers } = this.#parts;
    const id = toLatin1(this.#client.fullKey(this.#layout.name));
    const producer =
      producers.get(id) ?? new Producer(this.#client, this.#layout, () => producers.delete(id));
    producers.set(id, producer);
    return producer;
  }

  /** The idle workers of a client take turns, so that a new job wakes only one of them. */
  async #take(lease: Lease, signal: AbortSignal): Promise<Job<T>> {
    let turn: Turn | undefined;
    try {
      for (;;) {
        const { paths, revision } = await this.#backlog.list(signal);
        if (paths.length === 0) {
          const isNewTurn = turn === undefined;
          turn ??= this.#parts.turns.take(this.#client.fullKey(this.#layout.end));
          if (isNewTurn && turn.started) await within(turn.started, { signal });
          else await this.#backlog.waitForJob(revision, signal);
          continue;
        }

        if (paths.length > 1) {
          turn?.end();
          turn = undefined;
        }
        const claimed = await this.#claimFirst(paths, lease, signal);
        const job = claimed && (await this.#open(claimed, lease, signal));
        if (job) return job;
      }
    } finally {
      turn?.end();
    }
  }

  /**
   * Claims the first of several jobs that is still available. Workers that have read the same jobs
   * therefore all succeed, with one request each.
   */
  async #claimFirst(
    paths: readonly string[],
    lease: Lease,
    signal: AbortSignal,
  ): Promise<Claimed | undefined> {
    const candidates = paths.slice(0, this.#candidateCount);
    const txn = this.#buildClaim(candidates, lease);
    const commit = (): Promise<TxnResult> => attemptCommit(txn, signal);
    const committed = retryTransient(commit, signal, (error) => !isInDoubt(error));
    let result = await committed.catch((error: unknown) => {
      // A repetition could claim a second job. This error makes `withQueueEntry` revoke the lease,
      // and start again with another one.
      throw isTransient(error) ? errLeaseNotFound : error;
    });

    const { revision } = result.header;
    let index = 0;
    while (!result.succeeded && result.results[0]?.kind === "txn") {
      result = result.results[0];
      index++;
    }
    const needed = Math.max(2 * (index + 1), this.#candidateCount - 1);
    this.#candidateCount = Math.min(needed, candidatesMax);

    const path = candidates[index];
    const read = result.results[2];
    const pair = read?.kind === "range" ? read.pairs[0] : undefined;
    if (path === undefined || pair === undefined) return undefined;

    const key = this.#layout.key("claims", path);
    return { path, pair, entry: { key, revision, modRevision: revision } };
  }

  #buildClaim([path = "", ...others]: readonly string[], lease: Lease): Txn {
    const job = this.#layout.key("jobs", path);
    const claim = this.#layout.key("claims", path);
    const txn = this.#client.txn();

    txn.if(compare(claim).version("=", 0), compare(job).version(">", 0));
    txn.then(
      op.put(claim, "", { lease: lease.id }),
      op.put(job, "", { ignoreValue: true }),
      op.get(job),
    );
    if (others.length > 0) txn.else(op.txn(this.#buildClaim(others, lease)));
    return txn;
  }

  /** @returns undefined if the value cannot be decoded. */
  async #open(claimed: Claimed, lease: Lease, signal: AbortSignal): Promise<Job<T> | undefined> {
    const { pair, entry } = claimed;
    let value: T;
    try {
      value = this.#codec.decode(pair.value);
    } catch (error) {
      await this.#setAside(claimed, error, signal);
      return undefined;
    }

    const key = new QueueKey(this.#client, this.#layout.name, { lease, owns: true }, entry.key);
    const claim = new Ownership(this.#client, entry, key).monitor(entry.revision);
    return new Job(this.#client, claim, pair, value);
  }

  async #setAside(
    { path, pair, entry }: Claimed,
    error: unknown,
    signal: AbortSignal,
  ): Promise<void> {
    const layout = this.#layout;
    const txn = this.#client
      .txn()
      .if(compare(entry.key).createRevision("=", entry.revision))
      .then(op.put(layout.key("invalid", path), pair.value))
      .then(op.delete(pair.key), op.delete(entry.key));
    await retryTransient(() => attemptCommit(txn, signal), signal);

    warnOnce(
      `a job of the queue ${quoteKey(layout.name)} cannot be decoded`,
      () =>
        `such jobs are moved to ${quoteKey(layout.key("invalid", ""))} (${errorMessage(error)})`,
      "QUORLET_INVALID_JOB",
    );
  }
}
