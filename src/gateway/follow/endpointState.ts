// The latest observations of one endpoint. All times are numbers of ticks.
import type { ServerIds } from "../../client/connection/serverIdentity.ts";
import { differ } from "../../protocol/clusterIds.ts";
import type { Upstream } from "../upstreams.ts";
import type { CheckKind, CheckResult, Disconnection } from "./observations.ts";

/** The requests of one kind to one member, of which at most one is pending. */
class Check {
  isPending = false;
  sentTick = Number.NEGATIVE_INFINITY;
  /** When the first request was sent that has neither passed nor been rejected. */
  waitingSinceTick: number | undefined;
  /** The member's term at that time. */
  waitingTerm = 0;
  /** When the request of the last conclusive result was sent. */
  resultTick: number | undefined;
  /** Set if that result was a rejection. */
  rejection: string | undefined;
  servesReads = false;

  get hasPassed(): boolean {
    return this.resultTick !== undefined && this.rejection === undefined;
  }

  /** Whether a request that was sent in this tick or later has passed. */
  hasPassedSince(tick: number): boolean {
    return this.hasPassed && (this.resultTick ?? 0) >= tick;
  }

  waitedTicks(nowTick: number): number {
    return nowTick - (this.waitingSinceTick ?? nowTick);
  }

  /** Forgets all results. A pending request stays pending. */
  forget(): void {
    this.waitingSinceTick = undefined;
    this.resultTick = undefined;
    this.rejection = undefined;
    this.servesReads = false;
  }
}

export class EndpointState {
  readonly upstream: Upstream;
  /** The ID of the member that advertises the URL; undefined for an endpoint of the user. */
  readonly advertisedBy: string | undefined;
  readonly needsHistory: boolean;

  /** The server that was last reached here. */
  ids: ServerIds | undefined;
  isConnected = false;
  disconnection: Disconnection | undefined;
  /** This also holds for a new connection, until the member responds. */
  isSilent = false;
  /** The bytes that clients had received from here when they were last counted. */
  forwardedBytes = 0;

  checks: Readonly<Record<CheckKind, Check>> = { local: new Check(), quorum: new Check() };
  term = 0;
  /** When the member first reported that term. */
  termTick = 0;
  leaderlessSinceTick: number | undefined;

  /** When a sign was first seen that the member cannot serve. */
  suspectSinceTick: number | undefined;
  /** When another member was first proven to serve after that. */
  aloneSinceTick: number | undefined;
  /** Whether the gateway has decided that the member cannot serve. */
  hasFailed = false;
  /** Whether the intended cluster has served while this endpoint led to another one. */
  isProvenForeign = false;

  constructor(upstream: Upstream, advertisedBy?: string, needsHistory = false) {
    this.upstream = upstream;
    this.advertisedBy = advertisedBy;
    this.needsHistory = needsHistory;
  }

  get isGiven(): boolean {
    return this.advertisedBy === undefined;
  }

  get responds(): boolean {
    return this.isConnected && !this.isSilent;
  }

  get isUnobservable(): boolean {
    return this.disconnection?.kind === "unobservable" && !this.isSilent;
  }

  get hasLeader(): boolean {
    return this.responds && this.checks.local.hasPassed;
  }

  onIdentified(ids: ServerIds): void {
    if (this.ids === undefined || differ(this.ids, ids)) {
      this.isProvenForeign = false;
      this.term = 0;
      this.disconnection = undefined;
    }
    // Only a check can show that the member no longer rejects the gateway's user.
    if (!this.isUnobservable) this.disconnection = undefined;

    this.ids = ids;
    this.isConnected = true;
    this.isSilent = false;
    this.checks = { local: new Check(), quorum: new Check() };
  }

  onDisconnected(cause: Disconnection | undefined): void {
    this.isConnected = false;
    this.disconnection = cause;
    this.leaderlessSinceTick = undefined;
    this.checks = { local: new Check(), quorum: new Check() };

    if (cause?.kind === "silent") this.isSilent = true;
    // A rejection is a response.
    if (cause?.kind === "unobservable") this.isSilent = false;
  }

  onSent(kind: CheckKind, nowTick: number): void {
    const check = this.checks[kind];
    check.isPending = true;
    check.sentTick = nowTick;
    if (check.waitingSinceTick !== undefined) return;

    check.waitingSinceTick = nowTick;
    check.waitingTerm = this.term;
  }

  onResult(kind: CheckKind, result: CheckResult, nowTick: number): void {
    const check = this.checks[kind];
    check.isPending = false;
    if (result.outcome === "inconclusive") return;

    this.isSilent = false;
    this.disconnection = undefined;
    check.waitingSinceTick = undefined;
    check.resultTick = check.sentTick;
    check.rejection = result.outcome === "rejected" ? result.reason : undefined;
    check.servesReads = result.outcome === "rejected" && result.servesReads === true;

    if (result.outcome === "passed" && result.term !== this.term) {
      this.term = result.term;
      this.termTick = nowTick;
    }

    if (kind === "quorum") return;
    if (result.outcome === "passed") {
      this.leaderlessSinceTick = undefined;
    } else {
      this.leaderlessSinceTick ??= nowTick;
      this.checks.quorum.forget();
    }
  }
}
