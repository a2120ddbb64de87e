// What an operator sees of a queue, and can do with the jobs that it no longer offers.

import { compareBytes } from "../../base/bytes.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { retryTransient, type WaitOptions } from "../connection/retry.ts";
import { keyAfter } from "../kv/requests.ts";
import type { KeyValue, RangeResult } from "../kv/results.ts";
import { compare, op, type Txn } from "../kv/txn.ts";
import { realTime } from "../platform.ts";
import { findUnusedId, fromPublicId, toPublicId } from "./ids.ts";
import { countAttempts, type Layout, type Place, parseNote, type Span } from "./layout.ts";
import { commitOnce, commitWithRetries, isInDoubt, lacksSpace, pairOf } from "./requests.ts";
import { countReserve, isPartial, keysPerJob, putReserveKey, readReserve } from "./reserve.ts";

/**
 * A job is `waiting` for a worker, `active` while one holds it, `delayed` until its time, `failed`
 * after its last attempt, or `invalid` if a worker could not decode it.
 */
export type JobState = "waiting" | "active" | "delayed" | "failed" | "invalid";

/** The numbers of jobs. One that has just ended may still count as active instead of a waiting one. */
export interface JobCounts {
  readonly waiting: number;
  readonly active: number;
  readonly delayed: number;
  readonly failed: number;
  readonly invalid: number;
  /** The calls of `work` and `take` that wait for a job. */
  readonly idleWorkers: number;
}

/** A job in a list. Times are milliseconds since 1970, by the clock of the client that wrote them. */
export interface JobInfo {
  /** The name of the job in its queue, as in `job.id`. */
  readonly id: string;
  /** The number of times that the job has been claimed. */
  readonly attempts: number;
  /** The message of its last failure. */
  readonly error: string | undefined;
  /** The holder of an active job. */
  readonly worker: string | undefined;
  /** When an active job was claimed, or when another one failed or was postponed. */
  readonly since: number | undefined;
  /** The time from which a job that was delayed is offered. */
  readonly dueMs: number | undefined;
  /** The stored bytes, if `values` is set. */
  readonly value: Uint8Array | undefined;
}

/** The options of `queue.list`. */
export interface JobListOptions extends WaitOptions {
  /** The maximum number of jobs. Fewer are returned only at the end of the list. Default: 100. */
  readonly limit?: number | undefined;
  /** The last job of the previous page. Default: the list begins with the first job. */
  readonly after?: JobInfo | undefined;
  /** Whether to include the values. Default: false. */
  readonly values?: boolean | undefined;
}

/** A job takes three of a transaction's 128 operations. */
const pageJobsMax = 42;
/** A value may have more than a megabyte. */
const pageValuesMax = 16;

type ListedFolder = "claims" | "failed-jobs" | "invalid" | "jobs" | "not-before";

interface Section {
  readonly folder: ListedFolder;
  readonly span: Span;
}

interface Query extends Pick<JobListOptions, "after"> {
  readonly state: JobState;
  readonly limit: number;
  readonly values: boolean;
}

interface Stopped {
  readonly failed: KeyValue | undefined;
  readonly invalid: KeyValue | undefined;
  readonly reserve: RangeResult;
}

/** @internal */
export class Inspector {
  readonly #client: KeyStore;
  readonly #layout: Layout;
  readonly #signal: AbortSignal | undefined;

  constructor(client: KeyStore, layout: Layout, signal: AbortSignal | undefined) {
    this.#client = client;
    this.#layout = layout;
    this.#signal = signal;
  }

  async count(): Promise<JobCounts> {
    const layout = this.#layout;
    const { due, delayed } = layout.splitByNow();
    const countOnly = { countOnly: true };
    const txn = this.#client
      .txn()
      .then(
        op.get(layout.all("jobs"), countOnly),
        op.get(due, countOnly),
        op.get(layout.all("claims"), countOnly),
        op.get(delayed, countOnly),
        op.get(layout.all("failed-jobs"), countOnly),
        op.get(layout.all("invalid"), countOnly),
        op.get(layout.all("idle-workers"), countOnly),
      );
    const { results } = await commitWithRetries(txn, this.#signal);
    const [jobs, dueJobs, claims, later, failed, invalid, idle] = results;

    const offered = jobs.count + dueJobs.count;
    const active = Math.min(claims.count, offered);
    return {
      waiting: offered - active,
      active,
      delayed: later.count,
      failed: failed.count,
      invalid: invalid.count,
      idleWorkers: idle.count,
    };
  }

  async list(query: Query): Promise<JobInfo[]> {
    const jobs: JobInfo[] = [];
    for (const { folder, span } of this.#selectSections(query)) {
      // Only a claim's note is needed to find the other keys of its job.
      const keysOnly = folder !== "claims";
      const limit = query.values ? pageValuesMax : pageJobsMax;

      for (let { from } = span; jobs.length < query.limit;) {
        const txn = this.#client.txn().then(op.get({ from, to: span.to }, { keysOnly, limit }));
        const [page] = (await commitWithRetries(txn, this.#signal)).results;
        const last = page.pairs.at(-1);
        if (last === undefined) break;

        for (const job of await this.#describe(folder, page.pairs, query)) jobs.push(job);
        if (!page.more) break;
        from = keyAfter(last.key);
      }
    }
    return jobs.slice(0, query.limit);
  }

  /** @returns false if no such job is failed or invalid. */
  async retry(publicId: string): Promise<boolean> {
    const layout = this.#layout;
    const id = fromPublicId(publicId);
    const { failed, invalid } = await this.#findStopped(id);
    if (failed) {
      return await this.#replace(failed, [op.put(layout.notBefore(id, realTime.wallMs()), "")]);
    }
    if (!invalid) return false;

    const wanted = { folder: "jobs", id, signal: this.#signal } as const;
    const key = layout.key("jobs", await findUnusedId(this.#client, layout, wanted));
    return await this.#replace(invalid, [op.put(key, invalid.value)]);
  }

  /** @returns false if no such job is failed or invalid. */
  async discard(publicId: string): Promise<boolean> {
    const id = fromPublicId(publicId);
    const { failed, invalid, reserve } = await this.#findStopped(id);
    if (!failed) return invalid !== undefined && (await this.#replace(invalid, []));

    const writes = [op.delete(this.#layout.key("values", id))];
    if (!isPartial(reserve)) return await this.#replace(failed, writes);

    // The failed job may occupy the space of the reserve.
    const { missing } = await readReserve(this.#client, this.#layout, this.#signal);
    const puts = missing.slice(0, keysPerJob).map(putReserveKey);
    return await this.#replace(failed, [...writes, ...puts]).catch((error: unknown) => {
      if (!lacksSpace(error)) throw error;
      return this.#replace(failed, writes);
    });
  }

  #selectSections({ state, after }: Query): Section[] {
    const layout = this.#layout;
    const { due, delayed } = layout.splitByNow();
    const whole = (folder: ListedFolder): Section => ({ folder, span: layout.all(folder) });
    const sections: Record<JobState, Section[]> = {
      waiting: [{ folder: "not-before", span: due }, whole("jobs")],
      active: [whole("claims")],
      delayed: [{ folder: "not-before", span: delayed }],
      failed: [whole("failed-jobs")],
      invalid: [whole("invalid")],
    };
    if (after === undefined) return sections[state];

    const id = fromPublicId(after.id);
    const isPastDueJobs = state === "waiting" && after.dueMs === undefined;
    const [{ folder, span }, ...rest] = sections[state].slice(isPastDueJobs ? 1 : 0) as [Section];
    const last =
      folder === "not-before" ? layout.notBefore(id, after.dueMs ?? 0) : layout.key(folder, id);
    const from = compareBytes(last, span.from) < 0 ? span.from : keyAfter(last);
    return [{ folder, span: { from, to: span.to } }, ...rest];
  }

  /** Omits the jobs that are not in the state of the query, or no longer. */
  async #describe(
    folder: ListedFolder,
    pairs: readonly KeyValue[],
    { state, values }: Query,
  ): Promise<JobInfo[]> {
    const places = pairs.map((pair) => this.#locate(folder, pair));
    const txn = this.#client.txn();
    for (const { value, counter, claim } of places) {
      txn.then(op.get(value, { keysOnly: !values }), op.get(counter), op.get(claim));
    }
    const { results } = await commitWithRetries(txn, this.#signal);

    return places.flatMap((place, index) => {
      const [value, counter, claim] = results.slice(3 * index, 3 * index + 3).map(pairOf);
      if ((place.isNew ? value : counter) === undefined) return [];
      if (state === "waiting" && claim !== undefined) return [];
      if (state === "active" && claim === undefined) return [];

      const note = parseNote(counter);
      const { worker, since } = state === "active" ? parseNote(claim) : note;
      return {
        id: toPublicId(place.id),
        attempts: countAttempts({ place, value, counter }),
        error: note.error,
        worker,
        since,
        dueMs: place.dueMs,
        value: values ? value?.value : undefined,
      };
    });
  }

  #locate(folder: ListedFolder, pair: KeyValue): Place {
    const layout = this.#layout;
    if (folder !== "claims") return layout.placeOf(folder, pair.key);

    const id = layout.idOf(folder, pair.key);
    const { dueMs } = parseNote(pair);
    if (dueMs === undefined) return layout.placeOf("jobs", layout.key("jobs", id));
    return layout.placeOf("not-before", layout.notBefore(id, dueMs));
  }

  async #findStopped(id: string): Promise<Stopped> {
    const layout = this.#layout;
    const txn = this.#client
      .txn()
      .then(
        op.get(layout.key("failed-jobs", id)),
        op.get(layout.key("invalid", id)),
        countReserve(layout),
      );
    const [failed, invalid, reserve] = (await commitWithRetries(txn, this.#signal)).results;
    return { failed: pairOf(failed), invalid: pairOf(invalid), reserve };
  }

  /** The condition keeps a repetition from affecting a job that has failed again meanwhile. */
  #replace({ key, modRevision }: KeyValue, writes: readonly RequestOp[]): Promise<boolean> {
    const txn: Txn = this.#client.txn().if(compare(key).modRevision("=", modRevision));
    txn.then(op.delete(key), ...writes);

    let wasInDoubt = false;
    return retryTransient(async () => {
      try {
        return (await commitOnce(txn, this.#signal)).succeeded || wasInDoubt;
      } catch (error) {
        wasInDoubt ||= isInDoubt(error);
        throw error;
      }
    }, this.#signal);
  }
}
