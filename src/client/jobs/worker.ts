// Waits for jobs and claims them. A call of `take` uses a worker for one job, and `work` for all.

import { asNotApplied } from "../callError.ts";
import { grantForCall, type KeyStore } from "../concurrency/keyStore.ts";
import { leaveMsMax } from "../concurrency/lease.ts";
import { explainByLeaseLoss, isLeaseGone } from "../concurrency/queue.ts";
import { Backoff, isTransient, pause, within } from "../connection/retry.ts";
import type { Duration } from "../duration.ts";
import { op } from "../kv/txn.ts";
import { anyOf } from "../signals.ts";
import type { Backlog, Listing, Suspects } from "./backlog.ts";
import { Claim } from "./claim.ts";
import { type Claimed, ClaimRequest, claimJobsMax } from "./claimRequest.ts";
import { IdleLine } from "./idleLine.ts";
import type { Layout } from "./layout.ts";
import {
  commitOnce,
  commitWithRetries,
  isInDoubt,
  isKeyQuotaFull,
  isQuotaFull,
} from "./requests.ts";
import { deleteReserve, isPartial, readReserve } from "./reserve.ts";
import { Session } from "./session.ts";

/** What the workers of one `Queue` object share. */
export interface WorkerParts {
  readonly client: KeyStore;
  readonly layout: Layout;
  readonly backlog: Backlog;
  /** The number of candidates beyond the wanted jobs. It follows the number of competing workers. */
  spareCount: number;
}

export const spareCountInitial = 15;
const spareCountMax = 104;

export interface WorkerSettings {
  readonly name: string;
  readonly ttl: number | Duration;
  /** The number of jobs that it may hold at a time. */
  readonly concurrency: number;
  readonly attemptsMax: number;
  /** Limits an attempt to grant a lease, so that an outage is reported. */
  readonly grantTimeoutMs?: number;
  /** Receives the errors after which it tries again. */
  readonly onRetry: (error: unknown) => void;
  /** Called for each listing. */
  readonly onListed?: (listing: Listing, signal: AbortSignal) => Promise<void>;
}

export interface Demand {
  /** The number of jobs that can start now. */
  readonly countFree: () => number;
  /** Ends the wait for jobs. */
  readonly signal: AbortSignal | undefined;
  /** Ends the wait for a claim that has been sent, whose jobs then lose an attempt. */
  readonly claimSignal: AbortSignal | undefined;
}

interface Attempt {
  readonly listing: Listing;
  readonly count: number;
  readonly demand: Demand;
  readonly borrowed: readonly Uint8Array[];
}

export class Worker {
  readonly #parts: WorkerParts;
  readonly #settings: WorkerSettings;
  #session: Session | undefined;
  /** A quota or a slow link may be too small for many jobs at once. */
  #batchMax = claimJobsMax;
  /** Whether a claim has had an unknown outcome. Other requests have no effect on the jobs. */
  #mayHaveClaimed = false;
  /** The number of claims in a row that a quota of keys has refused. */
  #refusalCount = 0;
  #suspect: Claim | undefined;

  constructor(parts: WorkerParts, settings: WorkerSettings) {
    this.#parts = parts;
    this.#settings = settings;
  }

  /** Waits until it has claimed jobs, or none can start. It outlasts outages and a full quota. */
  async claim(demand: Demand): Promise<Claim[]> {
    const backoff = new Backoff();
    for (;;) {
      try {
        return await this.#claimInSession(await this.#ensureSession(demand.signal), demand);
      } catch (error) {
        const isTemporary = isTransient(error) || isLeaseGone(error) || isQuotaFull(error);
        if (!isTemporary) throw this.#mayHaveClaimed ? error : asNotApplied(error);

        this.#settings.onRetry(error);
        await pause(backoff.failed(), demand.signal);
      }
    }
  }

  /** Its claims remain. Without any, it waits a limited time for the revocation of its lease. */
  async close(): Promise<void> {
    if (this.#session === undefined) return;
    await within(this.#session.retire(), { timeoutMs: leaveMsMax }).catch(() => {});
  }

  get #suspects(): Suspects {
    const { attemptsMax, concurrency } = this.#settings;
    return {
      returnsMin: concurrency > 1 ? Math.ceil(attemptsMax / 2) : Infinity,
      heldId: this.#suspect?.hasEnded ? undefined : this.#suspect?.place.id,
    };
  }

  async #ensureSession(signal: AbortSignal | undefined): Promise<Session> {
    if (this.#session?.isUsable) return this.#session;
    this.#session?.retire().catch(() => {});

    const { client } = this.#parts;
    const { ttl, grantTimeoutMs: timeoutMs } = this.#settings;
    const lease = await grantForCall(client, { ttl, timeoutMs, signal });
    this.#session = new Session(client, lease);
    return this.#session;
  }

  async #claimInSession(session: Session, demand: Demand): Promise<Claim[]> {
    const { backlog, client, layout } = this.#parts;
    const line = new IdleLine(this.#parts, session);
    const { signal, dispose } = anyOf([demand.signal, session.lease.lost]);

    try {
      for (;;) {
        const wanted = Math.min(this.#settings.concurrency, this.#batchMax);
        session.deletions.pause();
        const suspects = this.#suspects;
        const listing = await backlog.list(wanted + this.#parts.spareCount, suspects, signal);
        await this.#settings.onListed?.(listing, signal);
        if (listing.places.length === 0) {
          session.deletions.resume();
          await line.wait(listing, signal);
          continue;
        }

        const { borrowed, owed } = await this.#planReserve(listing, signal);
        // This lease's claims of ended jobs are deleted before the new ones, or together with them.
        await within(session.deletions.settle(), { signal });
        const count = Math.min(demand.countFree(), wanted);
        if (count <= 0) return [];
        void line.wakeOthers(listing.waitingCount - count);

        const claimed = await this.#send(session, line, { listing, count, demand, borrowed });
        if (claimed.length === 0) continue;

        const owner = { client, layout, session, owed };
        const claims = claimed.map((stored) => new Claim(owner, stored));
        const suspect = claims.find(({ returnCount }) => returnCount >= suspects.returnsMin);
        this.#suspect = suspect ?? this.#suspect;
        this.#refusalCount = 0;
        return claims;
      }
    } catch (error) {
      // A request that arrives late could write a key that nobody would delete.
      if (isInDoubt(error) || isLeaseGone(error)) session.retire().catch(() => {});
      if (isKeyQuotaFull(error)) this.#refusalCount++;
      else if (isQuotaFull(error)) await deleteReserve(client, layout, signal).catch(() => {});
      throw explainByLeaseLoss(error, session.lease);
    } finally {
      line.leave();
      session.deletions.resume();
      dispose();
    }
  }

  /** Selects the keys of the reserve that the next claim replaces, and those that it restores. */
  async #planReserve(
    { places, reserve }: Listing,
    signal: AbortSignal,
  ): Promise<Record<"borrowed" | "owed", readonly Uint8Array[]>> {
    if (this.#refusalCount === 0 && !isPartial(reserve)) return { borrowed: [], owed: [] };

    const { present, missing } = await readReserve(this.#parts.client, this.#parts.layout, signal);
    // Only a job's first claim creates its counter, which the listing does not show.
    const borrowed = present.slice(0, Math.min(this.#refusalCount, places[0]?.isNew ? 2 : 1));
    return { borrowed, owed: [...borrowed, ...missing] };
  }

  async #send(
    { lease, deletions }: Session,
    line: IdleLine,
    { listing, count, demand, borrowed }: Attempt,
  ): Promise<Claimed[]> {
    const parts = this.#parts;
    const { client } = parts;
    const claimParts = { client, lease: lease.id, worker: this.#settings.name, borrowed };
    const carried = deletions.carry();
    const candidates = listing.places
      .slice(0, borrowed.length > 0 ? 1 : count + parts.spareCount)
      .filter(({ claim }) => !carried.includes(claim));
    const request = new ClaimRequest(claimParts, candidates, count);
    const cleanup = client.txn().then(...carried.operations, ...line.buildLeave());
    const txn = request.build().then(op.txn(cleanup));
    const { signal, dispose } = anyOf([demand.claimSignal, lease.lost]);

    try {
      const { claimed, takenCount } = request.parse(await commitOnce(txn, signal));
      carried.onEnded(true);
      line.onLeft();
      const needed = Math.max(
        takenCount + Math.min(takenCount, count),
        Math.floor(0.9 * parts.spareCount),
        1,
      );
      parts.spareCount = Math.min(needed, spareCountMax);
      this.#batchMax = Math.min(2 * this.#batchMax, claimJobsMax);
      return claimed;
    } catch (error) {
      carried.onEnded(false);
      this.#batchMax = 1;
      if (!isInDoubt(error)) throw error;

      this.#mayHaveClaimed = true;
      const recovered = await commitWithRetries(request.buildRecovery(), signal).catch(() => {
        throw error;
      });
      const claimed = request.parseRecovery(recovered);
      if (claimed.length === 0) throw error;
      return claimed;
    } finally {
      dispose();
    }
  }
}
