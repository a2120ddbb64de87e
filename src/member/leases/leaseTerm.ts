// A leader's work for the leases during one term: it counts their time, renews them and proposes
// their expiry. A client may count its TTL from the moment when it receives a response, which is
// later than any time that the leader knows. src/docs/internals/leases.md explains why two margins
// of half an election timeout keep a lease from expiring too early.
//
// The size and number of expiry commands are limited. That bounds the delay for other writes, so
// expiries need not be spread over time as in etcd.
//
// A lease cannot be renewed once its expiry is proposed, even if that proposal has timed out.
// Otherwise:
// 1. The leader proposes the expiry, and a slow disk delays the commit.
// 2. A renewal arrives, and the leader confirms it.
// 3. The expiry is committed, and removes the lease that was just renewed.

import { assert } from "../../base/assert.ts";
import type { LeaseId, LogIndex, Term } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { encodeExpiry, type LeaseCommandHeader } from "../../state/apply/leaseCommands.ts";
import type { Outcome } from "../../state/apply/outcome.ts";
import { Deadlines } from "../../state/lease/deadlines.ts";
import type { GrantedLease, LeaseSink, Lessor } from "../../state/lease/lessor.ts";
import type { MemberTiming } from "../events.ts";
import type { Propose } from "../service.ts";
import { LeaseCheckpoints } from "./leaseCheckpoints.ts";
import { computeGraceMs, retryTicks } from "./leaseProposals.ts";

/** `onExpired` gets at most this many keys, which is more than a line of the access log shows. */
const reportedKeysMax = 2_048;

/** The maximum number of leases in one expiry command. */
export const expiryLeasesMax = 512;
/** A command has fewer leases if together they have more keys than this, but at least one. */
const expiryKeysMax = 1_024;
/** The maximum number of expiry commands that are proposed and not applied yet. */
const expiriesInFlightMax = 2;

export interface LeaseTermParts {
  readonly term: Term;
  readonly lessor: Lessor;
  readonly clock: Clock;
  readonly timing: MemberTiming;
  readonly checkpointPeriodSec: number;
  /** Index of the last applied entry. */
  readonly applied: () => LogIndex;
  readonly propose: Propose;
  /** Whether an expiry of the lease is in the log that this object has not proposed. */
  readonly isReclaimed?: (id: LeaseId) => boolean;
  /** Called when leases for which `renew` returned "wait" may be tried again. */
  readonly onSettled: () => void;
  /** See MemberPorts.onLeaseExpired. */
  readonly onExpired: ((id: LeaseId, keys: readonly string[]) => void) | undefined;
}

export class LeaseTerm implements LeaseSink {
  readonly term: Term;
  readonly lessor: Lessor;
  readonly #parts: LeaseTermParts;
  readonly #graceMs: number;
  readonly #deadlines = new Deadlines();
  readonly #checkpoints: LeaseCheckpoints;

  /** Leases whose expiry is proposed. They cannot be renewed. */
  readonly #expiring = new Set<LeaseId>();
  #expiriesInFlight = 0;
  #retryTick = 0;
  #tick = 0;
  #ended = false;

  /** Times of the ticks of the last election timeout, oldest first. */
  readonly #recentTickTimesMs: number[] = [];
  /** The ticks that the command in progress has taken. */
  #busyTicks = 0;
  /** Expiry is delayed until this tick, because a long command kept renewals from being read. */
  #graceEndsAtTick = 0;
  #pausedTicks = 0;

  /**
   * Restarts the time of every lease and adds an election timeout, since the renewals by the
   * previous leader are unknown.
   */
  constructor(parts: LeaseTermParts) {
    const { term, lessor, clock, timing, checkpointPeriodSec } = parts;
    this.term = term;
    this.lessor = lessor;
    this.#parts = parts;
    this.#graceMs = computeGraceMs(timing);
    this.#checkpoints = new LeaseCheckpoints({
      lessor,
      period: { sec: checkpointPeriodSec, tickMs: timing.tickMs },
      leftMs: (id) => this.#leftMs(id),
      isExpiring: (id) => this.#expiring.has(id),
      propose: (kind, encodeBody, onDone) => this.#propose(kind, encodeBody, onDone),
    });

    const extendedMs = clock.nowMs() + timing.electionTicks * timing.tickMs;
    for (const { id, ttlSec, remainingSec } of lessor.all()) {
      this.#deadlines.set(id, extendedMs + (remainingSec || ttlSec) * 1_000);
    }
    lessor.listen(this);
  }

  /** Called when this member no longer leads. Results of its pending proposals are then ignored. */
  end(): void {
    this.#ended = true;
    this.lessor.listen(undefined);
  }

  /**
   * Call it only with a valid proof of leadership.
   * @returns the TTL, or 0 if the lease does not exist.
   */
  renew(id: LeaseId): number | "wait" {
    assert(!this.#ended, "a lease is renewed only during the leader's term");
    const lease = this.lessor.get(id);
    if (lease === undefined) return 0;
    if (this.#expiring.has(id) || !this.#checkpoints.mayRenew(lease)) return "wait";
    if (this.#parts.isReclaimed?.(id) === true) return "wait";

    this.#deadlines.set(id, this.#parts.clock.nowMs() + lease.ttlSec * 1_000);
    return lease.ttlSec;
  }

  /** @returns the whole seconds left, or -1 if the lease does not exist. */
  timeToLive(id: LeaseId): { readonly ttlSec: number; readonly grantedTtlSec: number } {
    const lease = this.lessor.get(id);
    if (lease === undefined) return { ttlSec: -1, grantedTtlSec: 0 };
    const leftMs = this.#leftMs(id) ?? 0;
    return { ttlSec: Math.max(0, Math.floor(leftMs / 1_000)), grantedTtlSec: lease.ttlSec };
  }

  endMs(id: LeaseId): number {
    return this.#deadlines.endMs(id) ?? 0;
  }

  onGranted({ id, ttlSec }: GrantedLease, isWindow: boolean): void {
    // The margin for renewals would lengthen a window, and so lower the rate that it admits.
    const earlyMs = isWindow ? this.#graceMs : 0;
    this.#deadlines.set(id, this.#parts.clock.nowMs() + ttlSec * 1_000, earlyMs);
  }

  onRemoved(id: LeaseId): void {
    this.#deadlines.remove(id);
    this.#expiring.delete(id);
    this.#checkpoints.forget(id);
  }

  /**
   * Called once per heartbeat within a long command. Clients get an election timeout after that
   * command to renew their leases, as they would from a new leader. Otherwise:
   * 1. A command blocks the member for longer than a lease has left.
   * 2. The client's renewal arrives in time, but waits unread in a socket.
   * 3. The tick after the command expires the lease before the socket is read.
   */
  onBusy(): void {
    const { heartbeatTicks, electionTicks, tickMs } = this.#parts.timing;
    this.#busyTicks += heartbeatTicks;
    if (this.#busyTicks * tickMs > this.#graceMs / 2) {
      this.#graceEndsAtTick = this.#tick + electionTicks;
    }
  }

  /**
   * Call it before `tick`. Some renewals wait while applying is paused, so expiry is delayed until
   * they have been handled.
   */
  setPaused(isPaused: boolean): void {
    this.#pausedTicks = isPaused ? this.#pausedTicks + 1 : 0;
    if (this.#pausedTicks * this.#parts.timing.tickMs > this.#graceMs / 2) {
      this.#retryTick = this.#tick + retryTicks;
    }
  }

  tick(): void {
    const { clock, timing } = this.#parts;
    assert(
      this.#deadlines.count === this.lessor.count,
      "the leader has one deadline for each lease",
    );
    assert(this.#expiring.size <= this.lessor.count, "only existing leases are expiring");

    this.#tick++;
    this.#busyTicks = 0;
    this.#recentTickTimesMs.push(clock.nowMs());
    if (this.#recentTickTimesMs.length > timing.electionTicks) {
      this.#recentTickTimesMs.shift();
    }

    this.expireDue();
    this.#checkpoints.tick();
  }

  /** Proposes the checkpoints that renewals of this turn must clear. */
  turn(): void {
    this.#checkpoints.turn();
  }

  #leftMs(id: LeaseId): number | undefined {
    const endMs = this.#deadlines.endMs(id);
    return endMs === undefined ? undefined : endMs - this.#parts.clock.nowMs();
  }

  get isExpiring(): boolean {
    return this.#expiriesInFlight > 0 || this.#tick < this.#retryTick;
  }

  /** Proposes the expiry of leases that are due. */
  expireDue(): void {
    while (!this.#ended && this.#tick >= this.#retryTick) {
      if (this.#expiriesInFlight >= expiriesInFlightMax) return;
      const ids = this.#takeDue();
      if (ids.length === 0) return;
      this.#proposeExpiry(ids);
    }
  }

  #takeDue(): readonly LeaseId[] {
    // During the delay, deadlines are compared with the time of an earlier tick. Abandoned leases
    // therefore expire even if long commands follow each other.
    const isDelayed = this.#tick < this.#graceEndsAtTick;
    const nowMs = isDelayed ? (this.#recentTickTimesMs[0] ?? 0) : this.#parts.clock.nowMs();
    const due = this.#deadlines.takeDue(nowMs - this.#graceMs, expiryLeasesMax);

    let keys = 0;
    for (const [i, id] of due.entries()) {
      keys += this.lessor.keyCountOf(id);
      if (i === 0 || keys <= expiryKeysMax) continue;
      for (const later of due.splice(i)) this.#deadlines.reinsert(later);
      break;
    }
    return due;
  }

  #proposeExpiry(ids: readonly LeaseId[]): void {
    for (const id of ids) this.#expiring.add(id);
    const { onExpired } = this.#parts;
    const attached =
      onExpired && ids.map((id) => [id, this.lessor.listKeys(id, reportedKeysMax)] as const);

    this.#expiriesInFlight++;
    const encodeBody = (head: LeaseCommandHeader): Uint8Array => encodeExpiry({ ...head, ids });
    this.#propose(CommandKind.leaseExpire, encodeBody, (applied) => {
      this.#expiriesInFlight--;
      if (!applied) this.#retryTick = this.#tick + retryTicks;
      for (const [id, keys] of attached ?? []) {
        if (!this.lessor.exists(id)) onExpired?.(id, keys);
      }

      // Applied expiries have removed their leases. The others may still be applied, so those
      // leases stay blocked for renewal and are proposed again.
      for (const id of ids) this.#deadlines.reinsert(id);
      this.expireDue();
    });
  }

  #propose(
    kind: CommandKind,
    encodeBody: (head: LeaseCommandHeader) => Uint8Array,
    onDone: (applied: boolean) => void,
  ): void {
    const { term, propose, applied, onSettled } = this.#parts;
    const done = (inTerm: boolean): void => {
      if (this.#ended) return;
      onDone(inTerm);
      onSettled();
    };

    propose(kind, encodeBody({ term, seen: applied() }), {
      onOutcome: (outcome: Outcome) => done(outcome.kind === "leaseDuty" && outcome.inTerm),
      onRejected: () => done(false),
    });
  }
}
