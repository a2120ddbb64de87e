// A queue of jobs. `layout.ts` describes its keys.

import { toLatin1, utf8Text } from "../../base/bytes.ts";
import type { Codec } from "../codecs/codec.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { ttlDefault } from "../concurrency/lock.ts";
import { isLeaseGone } from "../concurrency/queue.ts";
import { type WaitOptions, within, withTimeout } from "../connection/retry.ts";
import type { Duration } from "../duration.ts";
import { helperOptions, requireFunction } from "../helpers/backgroundTask.ts";
import { type Bytes, toOwnBytes } from "../kv/requests.ts";
import { op } from "../kv/txn.ts";
import type { Op } from "../kv/txnTypes.ts";
import { checkBound, describe, lookUpChoice, requiredInteger } from "../numbers.ts";
import { waitOptions } from "../options.ts";
import { named } from "../unaryCall.ts";
import { type OptionsOf, rejectUnknownOptions } from "../unknownOptions.ts";
import { Backlog } from "./backlog.ts";
import {
  Inspector,
  type JobCounts,
  type JobInfo,
  type JobListOptions,
  type JobState,
} from "./inspect.ts";
import {
  type DelayOptions,
  delayOptions,
  type Job,
  type JobSettings,
  openJob,
  toDelayMs,
} from "./job.ts";
import { Layout } from "./layout.ts";
import { Preparer, type StagedPush } from "./preparer.ts";
import { Producer } from "./producer.ts";
import { isQuotaFull } from "./requests.ts";
import { WorkLoop, warnOfWorker } from "./work.ts";
import { spareCountInitial, Worker, type WorkerParts, type WorkerSettings } from "./worker.ts";

/** The options for taking a job. `timeoutMs` and `signal` end only the wait for a job. */
export interface TakeOptions extends WaitOptions {
  /** The seconds until the job returns to the queue if its worker fails. Default: 10. */
  readonly ttl?: number | Duration | undefined;
  /**
   * The number of attempts after which a job that fails is kept as failed. It may be `Infinity`.
   * Default: 15, which take about three hours.
   */
  readonly attemptsMax?: number | undefined;
  /**
   * The name of the holder in `queue.list`, with up to 200 characters. Default: the host's name and
   * the process ID.
   */
  readonly worker?: string | undefined;
}

/** The options of `queue.work`. */
export interface WorkOptions extends Omit<TakeOptions, "timeoutMs" | "signal"> {
  /** The number of jobs at a time. Default: 1. */
  readonly concurrency?: number | undefined;
  /** Stops the worker. The handlers that are running are not aborted. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Receives the errors that are not stored with a job, such as an outage, a full quota or a lost
   * claim. It receives the same outage only every ten seconds. If it throws, that is an uncaught
   * exception. Default: the process warning `QUORLET_WORKER`, once for each message.
   */
  readonly onError?: ((error: Error) => void) | undefined;
}

const workerOptions = { ttl: true, attemptsMax: true, worker: true } as const;
const takeOptions: OptionsOf<TakeOptions> = { ...workerOptions, ...waitOptions };
const workOptions: OptionsOf<WorkOptions> = {
  ...workerOptions,
  ...helperOptions,
  concurrency: true,
};
const pushOptions: OptionsOf<WaitOptions & DelayOptions> = { ...delayOptions, ...waitOptions };
const listOptions: OptionsOf<JobListOptions> = {
  limit: true,
  after: true,
  values: true,
  ...waitOptions,
};

const states: Readonly<Record<JobState, JobState>> = {
  waiting: "waiting",
  active: "active",
  delayed: "delayed",
  failed: "failed",
  invalid: "invalid",
};

const attemptsMaxDefault = 15;
const listLimitDefault = 100;
/** Each claim stores the name. */
const workerNameLengthMax = 200;

/** @internal */
export interface QueueParts {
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

/** A queue of jobs. A `for await` loop over it is the same as one over `queue.jobs()`. */
export class Queue<T, Input = T> implements AsyncIterable<Job<T>> {
  readonly #client: KeyStore;
  readonly #producers: QueueParts["producers"];
  readonly #codec: Codec<T, Input>;
  readonly #layout: Layout;
  readonly #preparer: Preparer;
  readonly #workerParts: WorkerParts;

  /** @internal */
  constructor(client: KeyStore, parts: QueueParts, name: Bytes, codec: Codec<T, Input>) {
    requireFunction("codec.encode", codec.encode);
    requireFunction("codec.decode", codec.decode);
    const layout = new Layout(toOwnBytes(name, "name"));
    // An unset variable would make other programs' keys under "/jobs/" into jobs.
    if (client.fullKey(layout.name).length === 0) {
      throw new TypeError('the name of a queue must not be empty outside a namespace; received ""');
    }

    this.#client = client;
    this.#producers = parts.producers;
    this.#codec = codec;
    this.#layout = layout;
    this.#preparer = new Preparer(client, layout);
    const backlog = new Backlog(client, layout);
    this.#workerParts = { client, layout, backlog, spareCount: spareCountInitial };
  }

  /**
   * Adds a job at the end. The pushes of one client keep their order even if they are not awaited.
   * It retries while the cluster is unavailable, and never adds the job twice.
   * @returns the ID of the job.
   * @throws {CallError} with `maybeApplied` if the outcome is still unknown at a timeout or abort,
   * or after an outage of more than a minute.
   * @example
   * await client.queue("mail").push("ann@example.com", { delay: 60 });
   */
  async push(value: Input, options: WaitOptions & DelayOptions = {}): Promise<string> {
    rejectUnknownOptions("queue.push", options, pushOptions);
    const bytes = this.#encode(value);
    const delayMs = toDelayMs(options.delay ?? 0);
    return await this.#call("push", options, (signal) =>
      this.#ensureProducer().push(bytes, delayMs, signal),
    );
  }

  /**
   * Returns a push as an operation, for one `txn()` or `job.done` in the namespace of the queue. The
   * job's place and its delay count from this call. `client.transaction` has `tx.push` instead.
   * @example
   * await job.done(await mail.preparePush("ann@example.com"));
   */
  async preparePush(value: Input, options: WaitOptions & DelayOptions = {}): Promise<Op<"txn">> {
    rejectUnknownOptions("queue.preparePush", options, pushOptions);
    const push = this.stagePush(value, options);
    const position = await this.#call("preparePush", options, (signal) =>
      this.#preparer.prepare(signal),
    );

    const puts = push.buildWrites(position).map(([key, bytes]) => op.put(key, bytes));
    return op.txn(this.#client.txn().then(...puts));
  }

  /**
   * Calls `handler` for each job. Unless the handler has ended the job itself, this then calls
   * `job.done`, or `job.fail` if the handler has thrown. It outlasts outages and a full cluster.
   * @returns once `signal` has aborted or the client is closed, and the running handlers have ended.
   * @throws {CallError} if trying again cannot help, as without the permission for the queue.
   * @example
   * await queue.work((job) => send(job.value), { concurrency: 8, signal });
   */
  async work(handler: (job: Job<T>) => unknown, options: WorkOptions = {}): Promise<void> {
    rejectUnknownOptions("queue.work", options, workOptions);
    requireFunction("handler", handler);
    const { signal, onError } = options;
    const concurrency = checkCount("concurrency", options.concurrency ?? 1);

    const settings = { ...this.#parseOptions(options), handler, concurrency, signal, onError };
    await new WorkLoop(this.#workerParts, settings).done;
  }

  /**
   * Waits for the first job that no worker holds, and claims it. It also waits while a quota has no
   * room for the claim.
   * @example
   * await using job = await queue.take();
   * await job.done(op.put(`sent/${job.value}`, "yes"));
   */
  async take(options: TakeOptions = {}): Promise<Job<T>> {
    rejectUnknownOptions("queue.take", options, takeOptions);
    const settings = this.#parseOptions(options);
    const onRetry = (error: unknown): void => {
      if (isQuotaFull(error)) warnOfWorker(this.#workerParts, error);
    };

    const worker = new Worker(this.#workerParts, { ...settings, concurrency: 1, onRetry });
    try {
      return await this.#call("take", options, (signal) => takeJob(worker, settings, signal));
    } finally {
      await worker.close();
    }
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

  /**
   * Counts the jobs in each state, with one read.
   * @example
   * const { waiting, failed } = await queue.counts();
   */
  async counts(options: WaitOptions = {}): Promise<JobCounts> {
    rejectUnknownOptions("queue.counts", options, waitOptions);
    return await this.#inspect("counts", options, (inspector) => inspector.count());
  }

  /**
   * Lists one page of the jobs in a state. Those that were delayed are ordered by their time, and
   * the others by their IDs.
   * @example
   * for (const { id, error } of await queue.list("failed")) console.log(id, error);
   */
  async list(state: JobState, options: JobListOptions = {}): Promise<JobInfo[]> {
    rejectUnknownOptions("queue.list", options, listOptions);
    const { after, values = false } = options;
    if (after !== undefined) checkId("after.id", after?.id);

    const limit = checkCount("limit", options.limit ?? listLimitDefault);
    const query = { state: lookUpChoice("state", states, state), limit, after, values };
    return await this.#inspect("list", options, (inspector) => inspector.list(query));
  }

  /**
   * Offers a failed or invalid job again, and counts its attempts from the start.
   * @returns false if there is no such job.
   */
  async retry(id: string, options: WaitOptions = {}): Promise<boolean> {
    rejectUnknownOptions("queue.retry", options, waitOptions);
    checkId("id", id);
    return await this.#inspect("retry", options, (inspector) => inspector.retry(id));
  }

  /**
   * Deletes a failed or invalid job.
   * @returns false if there is no such job.
   */
  async discard(id: string, options: WaitOptions = {}): Promise<boolean> {
    rejectUnknownOptions("queue.discard", options, waitOptions);
    checkId("id", id);
    return await this.#inspect("discard", options, (inspector) => inspector.discard(id));
  }

  /** @internal */
  stagePush(value: Input, { delay }: DelayOptions): StagedPush {
    return this.#preparer.stage(this.#encode(value), toDelayMs(delay ?? 0));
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

  #encode(value: Input): Uint8Array {
    return toOwnBytes(this.#codec.encode(value), "value");
  }

  #parseOptions(options: WorkOptions): JobSettings<T> & Pick<WorkerSettings, "name" | "ttl"> {
    const { ttl = ttlDefault, attemptsMax = attemptsMaxDefault } = options;
    const name = options.worker ?? describeProcess();
    if (typeof name !== "string" || name.length > workerNameLengthMax) {
      const requirement = `worker must be a string of at most ${workerNameLengthMax} characters`;
      throw new TypeError(`${requirement}; received ${describe(name)}`);
    }
    return { codec: this.#codec, attemptsMax: checkBound("attemptsMax", attemptsMax), name, ttl };
  }

  #ensureProducer(): Producer {
    const producers = this.#producers;
    const id = toLatin1(this.#client.fullKey(this.#layout.name));
    const producer =
      producers.get(id) ?? new Producer(this.#client, this.#layout, () => producers.delete(id));
    producers.set(id, producer);
    return producer;
  }

  #call<R>(
    name: string,
    options: WaitOptions,
    run: (signal: AbortSignal | undefined) => Promise<R>,
  ): Promise<R> {
    const result = withTimeout(options, ({ signal }) => run(signal));
    return named({ name, keys: this.#layout.name }, result);
  }

  #inspect<R>(
    name: string,
    options: WaitOptions,
    run: (inspector: Inspector) => Promise<R>,
  ): Promise<R> {
    return this.#call(name, options, (signal) =>
      run(new Inspector(this.#client, this.#layout, signal)),
    );
  }
}

async function takeJob<T>(
  worker: Worker,
  settings: JobSettings<T>,
  signal: AbortSignal | undefined,
): Promise<Job<T>> {
  for (;;) {
    for (const claim of await worker.claim({ countFree: () => 1, signal, claimSignal: signal })) {
      try {
        const persist = (commit: () => Promise<void>) => within(commit(), { signal });
        const job = await openJob(claim, settings, { signal, persist });
        if (job !== undefined) return job;
      } catch (error) {
        void claim.release();
        if (!isLeaseGone(error)) throw error;
      }
    }
  }
}

const checkCount = (name: string, value: number): number =>
  checkBound(name, requiredInteger(name, value));

function checkId(name: string, id: unknown): void {
  if (typeof id === "string") return;
  throw new TypeError(`${name} must be a string; received ${describe(id)}`);
}

/** Browsers have neither a host's name nor a process ID, and a sandbox may hide the former. */
function describeProcess(): string {
  const { process } = globalThis;
  try {
    const host = process.getBuiltinModule("node:os").hostname();
    return `${host}:${process.pid}`.slice(-workerNameLengthMax);
  } catch {
    return "";
  }
}
