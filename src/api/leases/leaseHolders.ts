// Remembers which client last granted or renewed each lease through this member. Leases have no
// owner in the replicated state, and a renewal may be minutes away when a load report is requested.

import type { LeaseId } from "../../base/brand.ts";
import type { MemberService } from "../../member/service.ts";
import type { ClientId } from "../observers/clientId.ts";

export const heldLeasesMax = 10_000;
/** A full table is searched for expired and revoked leases at most this often. */
const pruneIntervalMs = 1_000;

export type LeaseUse = "grant" | "renewal";

export interface LeaseHolder {
  readonly client: ClientId;
  /** Time of the grant or the last renewal. */
  readonly sinceMs: number;
  readonly use: LeaseUse;
  readonly untilMs: number;
}

export class LeaseHolders {
  readonly #member: MemberService;
  readonly #holders = new Map<LeaseId, LeaseHolder>();
  #prunedMs = Number.NEGATIVE_INFINITY;
  #omittedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(member: MemberService) {
    this.#member = member;
  }

  /** False while a lease that did not fit into the table may still exist. */
  get isComplete(): boolean {
    return this.#member.times.nowMs() >= this.#omittedUntilMs;
  }

  hold(id: LeaseId, ttlSec: number, client: ClientId, use: LeaseUse): void {
    const sinceMs = this.#member.times.nowMs();
    const untilMs = sinceMs + 1_000 * ttlSec;

    const isFull = (): boolean => this.#holders.size >= heldLeasesMax && !this.#holders.has(id);
    if (isFull() && sinceMs - this.#prunedMs >= pruneIntervalMs) this.#prune(sinceMs);
    if (isFull()) this.#omittedUntilMs = Math.max(this.#omittedUntilMs, untilMs);
    else this.#holders.set(id, { client, sinceMs, use, untilMs });
  }

  current(): ReadonlyMap<LeaseId, LeaseHolder> {
    this.#prune(this.#member.times.nowMs());
    return this.#holders;
  }

  #prune(nowMs: number): void {
    this.#prunedMs = nowMs;
    for (const [id, { untilMs }] of this.#holders) {
      if (untilMs <= nowMs || !this.#member.leases.exists(id)) this.#holders.delete(id);
    }
  }
}
