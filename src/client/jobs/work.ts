// Runs a handler for each job of a queue, and gives each job an outcome.

import { errorMessage } from "../../base/builtins.ts";
import { isClosed } from "../callError.ts";
import { leaveMsMax } from "../concurrency/lease.ts";
import { Backoff, pause } from "../connection/retry.ts";
import { BackgroundTask, grantTimeoutMs, type HelperOptions } from "../helpers/backgroundTask.ts";
import { quoteKey } from "../kv/requests.ts";
import { quietTimer } from "../platform.ts";
import { anyOf, onAbort } from "../signals.ts";
import { nameFailure } from "../unaryCall.ts";
import { warnOnce } from "../warnOnce.ts";
import type { Listing } from "./backlog.ts";
import type { Claim } from "./claim.ts";
import { type Job, type JobSettings, openJob } from "./job.ts";
import { type Failure, fail, finish } from "./outcomes.ts";
import { isQuotaFull, lacksSpace } from "./requests.ts";
import { lacksReserve, restoreReserve } from "./reserve.ts";
import { Worker, type WorkerParts, type WorkerSettings } from "./worker.ts";

/** So many jobs whose failure the cluster refuses to store stay claimed without using a handler. */
const parkedJobsMax = 100;
const parkedPauseMsMax = 10_000;

export interface WorkSettings<T>
  extends JobSettings<T>,
    HelperOptions,
    Pick<WorkerSettings, "name" | "ttl" | "concurrency"> {
  readonly handler: (job: Job<T>) => unknown;
}

export function warnOfWorker({ layout }: WorkerParts, error: unknown): void {
  const problem = `a worker of the queue ${quoteKey(layout.name)} has an error`;
  warnOnce(`${problem} (${errorMessage(error)})`, () => "it continues", "QUORLET_WORKER");
}

export class WorkLoop<T> {
  /** Settles after the task has stopped and all handlers have ended. */
  readonly done: Promise<void>;
  readonly #parts: WorkerParts;
  readonly #settings: WorkSettings<T>;
  readonly #worker: Worker;
  readonly #task: BackgroundTask;
  /** The jobs whose claims still exist. */
  readonly #running = new Set<Promise<void>>();
  /** The number of jobs that have no outcome yet. */
  #openCount = 0;
  #parkedCount = 0;
  /** Whether a quota has refused a claim since this worker restored the reserve. */
  #wasQuotaFull = false;

  constructor(parts: WorkerParts, settings: WorkSettings<T>) {
    const { name, ttl, concurrency, attemptsMax, signal } = settings;
    const { onError = (error) => warnOfWorker(parts, error) } = settings;
    this.#parts = parts;
    this.#settings = settings;

    this.#worker = new Worker(parts, {
      name,
      ttl,
      concurrency,
      attemptsMax,
      grantTimeoutMs,
      onRetry: (error) => {
        this.#wasQuotaFull ||= isQuotaFull(error);
        this.#report(error);
      },
      onListed: (listing, listSignal) => this.#keepReserve(listing, listSignal),
    });

    const steps = {
      name: "worker",
      attempt: (stopped: AbortSignal) => this.#claimRepeatedly(stopped),
      onUnreported: () => {},
      cleanUp: () => this.#drain(),
    };
    this.#task = new BackgroundTask(steps, { onError, signal });
    this.done = this.#task.done;
  }

  readonly #countFree = (): number =>
    this.#settings.concurrency - this.#openCount + Math.min(this.#parkedCount, parkedJobsMax);

  async #claimRepeatedly(signal: AbortSignal): Promise<void> {
    // A claim that was sent before the stop has used an attempt of its jobs, so they still run.
    const overdue = new AbortController();
    const stopListening = onAbort(signal, () => quietTimer(() => overdue.abort(), leaveMsMax));
    const demand = { countFree: this.#countFree, signal, claimSignal: overdue.signal };

    try {
      while (!signal.aborted) {
        await this.#task.until(() => this.#countFree() > 0, {});
        for (const claim of await this.#worker.claim(demand)) this.#start(claim, signal);
      }
    } catch (error) {
      throw this.#name(error);
    } finally {
      stopListening();
    }
  }

  #start(claim: Claim, stopped: AbortSignal): void {
    const running = this.#run(claim, stopped).finally(() => this.#running.delete(running));
    this.#running.add(running);
  }

  async #run(claim: Claim, stopped: AbortSignal): Promise<void> {
    this.#openCount++;
    await this.#handle(claim, stopped).catch((error: unknown) => this.#report(error));

    const released = claim.release();
    this.#openCount--;
    this.#task.notify();
    await released.catch((error: unknown) => this.#report(error));
  }

  async #handle(claim: Claim, stopped: AbortSignal): Promise<void> {
    const { handler, attemptsMax } = this.#settings;
    const record = (failure: Failure): Promise<void> =>
      this.#persist(claim, () => fail(claim, failure), stopped);

    // A job that kills its workers would never fail otherwise.
    if (claim.returnCount > 0 && claim.attempts > attemptsMax) {
      const error = "its last attempt ended without a result, perhaps because the worker died";
      return await record({ error, attemptsMax, attempts: claim.attempts - 1 });
    }

    const persist = (commit: () => Promise<void>) => this.#persist(claim, commit, stopped);
    const job = await openJob(claim, this.#settings, { signal: stopped, persist });
    if (job === undefined) return;

    let thrown: { readonly error: unknown } | undefined;
    try {
      await handler(job);
    } catch (error) {
      thrown = { error };
    }
    await claim.settle();

    // A handler that has ignored the rejection of its `done` must not lose those writes.
    const failure = thrown ?? claim.failure;
    if (claim.hasEnded && failure) throw failure.error;
    if (claim.hasEnded && !claim.lost.aborted) return;
    await (failure ? record({ error: failure.error, attemptsMax }) : finish(claim));
  }

  /**
   * Repeats an outcome that the cluster refuses, as when it is full. A job that returned to its place
   * instead would run again at once, and hold up the jobs that could free the space.
   */
  async #persist(claim: Claim, commit: () => Promise<void>, stopped: AbortSignal): Promise<void> {
    const backoff = new Backoff();
    const attempt = async (): Promise<void> => {
      await commit().catch((error: unknown) => this.#report(error));
    };

    await attempt();
    if (claim.hasEnded) return;

    const { signal, dispose } = anyOf([stopped, claim.lost]);
    this.#parkedCount++;
    this.#task.notify();
    while (!claim.hasEnded && !signal.aborted) {
      await pause(backoff.failed(parkedPauseMsMax), signal);
      await attempt();
    }
    this.#parkedCount--;
    dispose();
  }

  /** Producers in other languages keep no reserve. */
  async #keepReserve({ places, reserve }: Listing, signal: AbortSignal): Promise<void> {
    const isInUse = places.length > 0 && (this.#wasQuotaFull || reserve.count > 0);
    if (isInUse || !lacksReserve(reserve)) return;

    try {
      await restoreReserve(this.#parts.client, this.#parts.layout, signal);
      this.#wasQuotaFull = false;
    } catch (error) {
      if (!lacksSpace(error)) throw error;
    }
  }

  async #drain(): Promise<void> {
    await Promise.all(this.#running);
    await this.#worker.close();
  }

  #report(error: unknown): void {
    if (!isClosed(error)) this.#task.report(this.#name(error));
  }

  #name(error: unknown): unknown {
    return nameFailure({ name: "work", keys: this.#parts.layout.name }, error);
  }
}
