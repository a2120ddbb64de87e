// Handles renewals and time-to-live requests, which are both called queries. Only the leader knows
// the time of a lease. It responds to a renewal at once while its proof of leadership is valid, and
// to every other query after a quorum round. A follower forwards the queries of a turn to the
// leader in one frame.
//
// An unanswered query is in exactly one place, and `count` is their total:
// - in `#queuedQueries`, until the next turn or until a leader is known;
// - in a quorum round that `#confirm` has started;
// - in `#waitingRenewals`, until an expiry or the clearing of a checkpoint is applied;
// - in `#forwards`, until the leader replies.
//
// The files of this folder explain the races that src/docs/internals/leases.md lists.

import { assert, unreachable } from "../../base/assert.ts";
import { LeaseId, type MemberId, noLease, noMember } from "../../base/brand.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import { SortSteps } from "../../base/collections/sortSteps.ts";
import {
  type EtcdError,
  errLeaderChanged,
  errNoLeader,
  errStopped,
  errTimeout,
  errTooManyRequests,
} from "../../base/errors.ts";
import type { Entry } from "../../raft/types.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { Admission } from "../admission.ts";
import type { MemberContext } from "../context.ts";
import { requestTicksMax } from "../events.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { RoundCompletion } from "../reads/reads.ts";
import type { Capacity } from "../space/capacity.ts";
import { isDisposableId, toDisposableId } from "./disposableIds.ts";
import { LeaderProof } from "./leaderProof.ts";
import { LeaseForwards } from "./leaseForwards.ts";
import { computeGraceMs, computeLeaseTtlSecMin } from "./leaseProposals.ts";
import {
  isRenewal,
  type LeaseQuery,
  type LeaseReply,
  type LeaseTimes,
  type LocalQuery,
  type PeerQuery,
  rejectLocal,
  respondToLocal,
} from "./leaseQueries.ts";
import { LeaseReclaimer } from "./leaseReclaimer.ts";
import {
  type LeaseEnd,
  type LeaseRequests,
  listedPerStepMax,
  type RenewSink,
  type TimeToLiveCompletion,
} from "./leaseRequests.ts";
import { LeaseTerm } from "./leaseTerm.ts";
import { PendingRevocations } from "./pendingRevocations.ts";

/** A query is forwarded again if the leader has not replied for this long. */
const retryMs = 500;
const notLeaderReply = { isLeader: false, ttlSec: 0, grantedTtlSec: 0 };

export class Leases implements LeaseRequests {
  readonly ttlSecMin: number;
  readonly #context: MemberContext;
  readonly #admission: Admission;
  readonly #capacity: Pick<Capacity, "isShortOfLeases">;
  readonly #forwards: LeaseForwards;
  readonly #graceMs: number;
  readonly #waitTicksMax: number;

  #leaderTermState: LeaseTerm | undefined;
  /** It exists together with `#leaderTermState`. */
  #reclaimer: LeaseReclaimer | undefined;
  readonly #proof: LeaderProof;
  /** The commit index at the time of the proof. */
  #provenIndex = 0;
  readonly #revocations = new PendingRevocations();

  /** Queries for the next turn. */
  #queuedQueries: LeaseQuery[] = [];
  /** Renewals that wait for the expiry of the lease or for the clearing of its checkpoint. */
  #waitingRenewals: LeaseQuery[] = [];
  #count = 0;

  #tick = 0;
  #leader: MemberId = noMember;
  #leaderTerm = -1;
  #isStopped = false;
  #renewedCount = 0;

  constructor(
    context: MemberContext,
    admission: Admission,
    capacity: Pick<Capacity, "isShortOfLeases">,
  ) {
    const { ports } = context;
    const { incarnation } = context.identity;
    const { timing } = context.settings;
    this.#context = context;
    this.#admission = admission;
    this.#capacity = capacity;

    const send = (to: MemberId, message: PeerMessage): boolean =>
      sendMessage(ports.link, to, message);
    this.#forwards = new LeaseForwards({ incarnation, send });
    this.ttlSecMin = computeLeaseTtlSecMin(timing);
    this.#graceMs = computeGraceMs(timing);
    this.#waitTicksMax = requestTicksMax(timing);
    this.#proof = new LeaderProof({
      clock: ports.clock,
      graceMs: this.#graceMs,
      requestTurn: () => ports.requestTurn(),
    });
  }

  /** The number of unanswered queries. */
  get count(): number {
    return this.#count;
  }

  /** The number of renewals by this member as leader. */
  get renewedCount(): number {
    return this.#renewedCount;
  }

  get #lessor(): Lessor {
    return this.#context.state.current.lessor;
  }

  renew(id: LeaseId, sink: RenewSink): void {
    const { revision } = this.#context.state.current;
    const ttlSec = this.#renewImmediately(id);
    if (ttlSec !== undefined) {
      sink.onRenewed(id, { ttlSec, revision });
    } else {
      this.#addLocal({
        kind: "renew",
        requestType: "renew",
        id,
        createdTick: this.#tick,
        revision,
        sink,
      });
    }
  }

  timeToLive(id: LeaseId, { keys }: { keys: boolean }, completion: TimeToLiveCompletion): void {
    const wanted = keys ? this.#withKeys(id, completion) : completion;
    this.#addLocal({
      kind: "timeToLive",
      requestType: "timeToLive",
      id,
      createdTick: this.#tick,
      completion: wanted,
    });
  }

  exists(id: LeaseId): boolean {
    return this.#lessor.exists(id);
  }

  hasManyKeys(id: LeaseId): boolean {
    return this.#lessor.keyCountOf(id) > listedPerStepMax;
  }

  list(): readonly LeaseId[] {
    const ids = Array.from(this.#lessor.all(), ({ id }) => id);
    const leadership = this.#refreshLeadership();
    return leadership === undefined
      ? ids
      : ids.sort((a, b) => leadership.endMs(a) - leadership.endMs(b));
  }

  longList(): (() => SortSteps<LeaseEnd>) | undefined {
    return this.#lessor.count > listedPerStepMax ? () => this.#sortedByEnd() : undefined;
  }

  #sortedByEnd(): SortSteps<LeaseEnd> {
    const ids = Array.from(this.#lessor.all(), ({ id }) => id);
    const leadership = this.#refreshLeadership();
    const at = (i: number): LeaseEnd => {
      const id = ids[i] ?? unreachable("every position has a lease");
      return { id, endMs: leadership?.endMs(id) ?? 0 };
    };
    return new SortSteps({ count: ids.length, at, order: (a, b) => a.endMs - b.endMs });
  }

  pickId(isDisposable = false): LeaseId {
    const { random } = this.#context.ports;
    for (;;) {
      const high = BigInt(random.integer(2 ** 31));
      const drawn = LeaseId((high << 32n) | BigInt(random.integer(2 ** 32)));
      const id = isDisposable ? toDisposableId(drawn) : drawn;
      if (id !== noLease && isDisposableId(id) === isDisposable && !this.exists(id)) return id;
    }
  }

  /** Call it before the quorum round of the turn is requested. */
  turn(): void {
    const { raft } = this.#context;
    const leadingTerm = raft.role === "leader" ? raft.term : undefined;
    const isTermCurrent = this.#leaderTermState?.term === leadingTerm;
    if (this.#count === 0 && isTermCurrent && !this.#proof.isDue) return;

    this.#checkLeaderChange();
    this.#refreshLeadership()?.turn();
    if (this.#leader === this.#context.identity.id) {
      if (this.#queuedQueries.length > 0 || this.#proof.isDue) this.#confirm();
    } else if (this.#queuedQueries.length > 0 && this.#leader !== noMember) {
      this.#forward();
    }
  }

  /** Sends the replies to peers. Call it after the reads of the turn. */
  flush(): void {
    this.#forwards.flush();
  }

  /** Call it with the entries that are added to the log. */
  onAppended(entries: readonly Entry[]): void {
    if (this.#context.raft.role !== "leader") return;
    for (const entry of entries) this.#revocations.add(entry);
  }

  /** Repeats the forwarded queries, since the route to the leader has changed. */
  onLinkChange(): void {
    if (this.#leader === this.#context.raft.leader) this.#forwards.repeat(this.#leader);
  }

  onQueries(peer: MemberId, { queries }: PeerMessage<"leaseQueries">): void {
    for (const { requestType, id, request } of queries) {
      this.#onRequest({ kind: "peer", requestType, id, createdTick: this.#tick, peer, request });
    }
  }

  onReplies({ replies }: PeerMessage<"leaseReplies">): void {
    for (const reply of replies) this.#onReply(reply);
  }

  /** @returns whether requests are waiting, or this member leads and has leases. */
  tick(): boolean {
    this.#tick++;
    const waitingCount =
      this.#queuedQueries.length + this.#waitingRenewals.length + this.#forwards.count;
    assert(this.#count >= waitingCount, "every waiting lease query is counted");
    this.#revocations.removeApplied(this.#context.state.current.applied);

    const leadership = this.#refreshLeadership();
    leadership?.setPaused(this.#context.state.isPaused);
    leadership?.tick();
    this.#reclaimer?.tick();
    if (this.#count === 0) return leadership !== undefined && leadership.lessor.count > 0;

    const unanswered = this.#forwards.takeOlder(this.#context.ports.clock.nowMs() - retryMs);
    for (const query of unanswered) this.#queuedQueries.push(query);
    this.#queuedQueries = this.#dropTimedOut(this.#queuedQueries);
    this.#waitingRenewals = this.#dropTimedOut(this.#waitingRenewals);
    return true;
  }

  /** @see LeaseTerm.onBusy */
  onBusy(): void {
    this.#leaderTermState?.onBusy();
  }

  onTimePassed(): void {
    this.#refreshLeadership()?.expireDue();
  }

  /** Whether some leases are due but not removed yet. */
  get isExpiring(): boolean {
    return this.#refreshLeadership()?.isExpiring === true;
  }

  stop(): void {
    this.#isStopped = true;
    this.#endTerm();
    const waiting = [...this.#queuedQueries, ...this.#waitingRenewals, ...this.#forwards.takeAll()];
    this.#queuedQueries = [];
    this.#waitingRenewals = [];
    for (const query of waiting) this.#reject(query, errStopped);
  }

  /**
   * The state of the current term if this member leads. This method creates or ends that state when
   * raft's role has changed.
   *
   * A new leader waits until it has applied an entry of its own term. Otherwise:
   * 1. The old leader commits the expiry of a lease.
   * 2. The new leader has that entry in its log, but has not applied it.
   * 3. It confirms a renewal, and then applies the entry, which removes the renewed lease.
   */
  #refreshLeadership(): LeaseTerm | undefined {
    const { raft, state } = this.#context;
    const hasAppliedOwnTerm = raft.role === "leader" && state.current.appliedTerm === raft.term;
    const term = hasAppliedOwnTerm ? raft.term : undefined;
    const leadership = this.#leaderTermState;
    const hasSameLessor = leadership === undefined || leadership.lessor === this.#lessor;
    if (leadership?.term === term && hasSameLessor) return leadership;

    this.#endTerm();
    if (term === undefined || this.#isStopped) return undefined;

    const leaseTerm = new LeaseTerm({
      term,
      lessor: this.#lessor,
      clock: this.#context.ports.clock,
      timing: this.#context.settings.timing,
      checkpointPeriodSec: this.#context.settings.leaseCheckpointSec,
      applied: () => state.current.applied,
      propose: this.#admission.propose,
      isReclaimed: (id) => this.#reclaimer?.has(id) === true,
      onSettled: () => this.#requeueWaitingRenewals(),
      onExpired: this.#context.ports.onLeaseExpired,
    });
    this.#leaderTermState = leaseTerm;
    this.#reclaimer = this.#createReclaimer(leaseTerm);
    return leaseTerm;
  }

  #createReclaimer(leaseTerm: LeaseTerm): LeaseReclaimer {
    const { raft, state, ports } = this.#context;
    return new LeaseReclaimer({
      term: leaseTerm.term,
      raft,
      state: state.current,
      isNeeded: () => this.#capacity.isShortOfLeases && this.#admission.proposalError === undefined,
      ageMs: ({ id, ttlSec }) => ports.clock.nowMs() + 1_000 * ttlSec - leaseTerm.endMs(id),
      requestTurn: () => ports.requestTurn(),
      onSettled: () => this.#requeueWaitingRenewals(),
    });
  }

  #endTerm(): void {
    this.#leaderTermState?.end();
    this.#leaderTermState = undefined;
    this.#reclaimer = undefined;
    this.#proof.end();
  }

  /**
   * Renews a lease without a quorum round; this is the usual case.
   * @returns undefined if the renewal has to wait for a proof of leadership or for the end of the
   * lease.
   */
  #renewImmediately(id: LeaseId): number | undefined {
    const leadership = this.#refreshLeadership();
    if (leadership === undefined || !this.#isProven(leadership, id)) return undefined;

    const ttlSec = this.#renewAsLeader(leadership, id);
    // An unknown lease is reported only after a new round. Otherwise:
    // 1. A follower applies a grant and responds to its client, while the leader's applying is
    //    paused.
    // 2. The client renews the lease, and the leader reports that it does not exist.
    return ttlSec === "wait" || ttlSec === 0 ? undefined : ttlSec;
  }

  /** Whether this member still led, and the lease was not revoked, at the start of the proof. */
  #isProven({ term }: LeaseTerm, id: LeaseId): boolean {
    const { applied } = this.#context.state.current;
    const mayBeRevoked = applied < this.#provenIndex && this.#revocations.has(id, applied);
    return this.#proof.holds(term) && !mayBeRevoked;
  }

  /** Renews the lease, and counts a successful renewal for the metrics. */
  #renewAsLeader(leadership: LeaseTerm, id: LeaseId): number | "wait" {
    const ttlSec = leadership.renew(id);
    if (ttlSec !== "wait" && ttlSec > 0) this.#renewedCount++;
    return ttlSec;
  }

  #addLocal(query: LocalQuery): void {
    // Time-to-live requests may use only half of the limit, so that they cannot displace renewals.
    const { waitingRequests } = this.#context.limits;
    const countMax = query.kind === "renew" ? waitingRequests : waitingRequests / 2;
    if (this.#isStopped) {
      rejectLocal(query, errStopped);
    } else if (this.#context.raft.isRepairing) {
      rejectLocal(query, errNoLeader);
    } else if (this.#count >= countMax) {
      rejectLocal(query, errTooManyRequests);
    } else {
      this.#count++;
      this.#queuedQueries.push(query);
      this.#context.ports.requestTurn();
    }
  }

  #withKeys(id: LeaseId, completion: TimeToLiveCompletion): TimeToLiveCompletion {
    const onRejected = (error: EtcdError): void => completion.onRejected(error);
    return {
      onRejected,
      onResponse: (response) => {
        if (response.ttlSec < 0) return completion.onResponse(response);
        // Read the keys from the local state once it is as new as the leader's response.
        const onReady = (): void => {
          const lessor = this.#lessor;
          if (this.hasManyKeys(id)) {
            completion.onResponse({ ...response, manyKeys: () => this.#sortKeysInSteps(id) });
          } else {
            completion.onResponse({ ...response, keys: lessor.listKeys(id).map(fromLatin1) });
          }
        };
        this.#admission.readIndex({ onReady, onRejected });
      },
    };
  }

  /**
   * Starts one round for all queries since the last turn, which also renews the proof. Neither the
   * proof nor the usual renewal waits until the round's index is applied: with a slow disk, that
   * takes longer than a proof is valid.
   */
  #confirm(): void {
    const { clock } = this.#context.ports;
    let queries = this.#queuedQueries;
    const term = this.#leaderTerm;
    const beganMs = clock.nowMs();
    this.#queuedQueries = [];

    const round: RoundCompletion = {
      onConfirmed: (index) => {
        this.#proof.onRoundEnded();
        const leadership = this.#refreshLeadership();
        if (leadership?.term !== term) return;
        this.#proof.onConfirmed(leadership.term, beganMs);
        this.#provenIndex = index;
        queries = this.#renewBeforeApplying(queries);
      },
      onReady: () => {
        for (const query of queries) this.#onRoundApplied(query, term);
      },
      onRejected: (error) => {
        this.#proof.onRoundEnded();
        for (const query of queries) this.#reject(query, error);
      },
    };
    this.#proof.onRoundStarted();
    this.#admission.readIndex(round);
  }

  /** @returns the queries that have to wait. */
  #renewBeforeApplying(queries: readonly LeaseQuery[]): LeaseQuery[] {
    const waiting: LeaseQuery[] = [];
    for (const query of queries) {
      const ttlSec = isRenewal(query) ? this.#renewImmediately(query.id) : undefined;
      if (ttlSec === undefined) waiting.push(query);
      else this.#respond(query, { ttlSec, grantedTtlSec: ttlSec });
    }
    return waiting;
  }

  #onRoundApplied(query: LeaseQuery, term: number): void {
    const leadership = this.#refreshLeadership();
    if (leadership === undefined || leadership.term !== term) {
      this.#onLeadershipLost(query);
    } else if (!isRenewal(query)) {
      this.#respond(query, leadership.timeToLive(query.id));
    } else if (!this.#isProven(leadership, query.id)) {
      // Another member may have been elected during the round, or the lease may be revoked.
      this.#requeue(query);
    } else {
      this.#renew(leadership, query);
    }
  }

  #renew(leadership: LeaseTerm, query: LeaseQuery): void {
    const ttlSec = this.#renewAsLeader(leadership, query.id);
    if (ttlSec !== "wait") {
      this.#respond(query, { ttlSec, grantedTtlSec: ttlSec });
    } else {
      this.#waitingRenewals.push(query);
      // The next turn may have to propose something for this renewal.
      this.#context.ports.requestTurn();
    }
  }

  /**
   * A local renewal is sent to the next leader. Other queries are rejected, and the client or the
   * peer repeats them.
   */
  #onLeadershipLost(query: LeaseQuery): void {
    if (query.kind === "renew") this.#requeue(query);
    else this.#reject(query, errLeaderChanged);
  }

  #requeue(query: LeaseQuery): void {
    this.#queuedQueries.push(query);
    this.#context.ports.requestTurn();
  }

  #requeueWaitingRenewals(): void {
    for (const query of this.#waitingRenewals.splice(0)) this.#requeue(query);
  }

  #forward(): void {
    const queries = this.#queuedQueries.filter((query) => query.kind !== "peer");
    this.#queuedQueries = [];
    this.#forwards.request(this.#leader, queries, this.#context.ports.clock.nowMs());
  }

  /** Handles a peer's query. At the limit, the query is dropped, and the peer repeats it. */
  #onRequest(query: PeerQuery): void {
    const { peer, request, id } = query;
    // A new leader queues queries: their round ends once it has applied an entry of its term.
    if (this.#context.raft.role !== "leader") {
      this.#forwards.reply(peer, { request, ...notLeaderReply });
      return;
    }

    const ttlSec = isRenewal(query) ? this.#renewImmediately(id) : undefined;
    if (ttlSec !== undefined) {
      this.#forwards.reply(peer, { request, isLeader: true, ttlSec, grantedTtlSec: ttlSec });
    } else if (this.#count < this.#context.limits.waitingRequests) {
      this.#count++;
      this.#queuedQueries.push(query);
    }
  }

  #onReply({ request, isLeader, ttlSec, grantedTtlSec }: LeaseReply): void {
    // The peer no longer leads. The query is repeated after `retryMs` or a change of leader,
    // because an immediate repetition would go to the same peer.
    if (!isLeader) return;
    const forwarded = this.#forwards.take(request);
    if (forwarded === undefined) return;

    const { query, sentMs } = forwarded;
    // A client counts the TTL from the response, so a late reply must not reach it. Otherwise:
    // 1. The leader renews a lease for 10 s, and its reply is delayed for 8 s.
    // 2. This member responds, and the client relies on the lease for 10 s more.
    // 3. The leader expires the lease after little more than 2 s.
    const isLate = this.#context.ports.clock.nowMs() - sentMs > this.#graceMs;
    if (isLate && isRenewal(query)) this.#requeue(query);
    else this.#respond(query, { ttlSec, grantedTtlSec });
  }

  #respond(query: LeaseQuery, times: LeaseTimes): void {
    this.#count--;
    if (query.kind !== "peer") respondToLocal(query, times);
    else this.#forwards.reply(query.peer, { request: query.request, isLeader: true, ...times });
  }

  #reject(query: LeaseQuery, error: EtcdError): void {
    this.#count--;
    if (query.kind !== "peer") rejectLocal(query, error);
    else this.#forwards.reply(query.peer, { request: query.request, ...notLeaderReply });
  }

  #checkLeaderChange(): void {
    const { leader, term } = this.#context.raft;
    if (leader === this.#leader && term === this.#leaderTerm) return;
    this.#leader = leader;
    this.#leaderTerm = term;

    this.#refreshLeadership();
    for (const forward of this.#forwards.takeAll()) this.#queuedQueries.push(forward);
    this.#requeueWaitingRenewals();
    if (leader === this.#context.identity.id) return;

    // Peers send their queries to the new leader themselves.
    const forwarded = this.#queuedQueries.filter((query) => query.kind === "peer");
    this.#queuedQueries = this.#queuedQueries.filter((query) => query.kind !== "peer");
    for (const query of forwarded) this.#reject(query, errLeaderChanged);
  }

  #sortKeysInSteps(id: LeaseId): SortSteps<string> {
    const { store } = this.#context.state.current;
    const release = store.hold(store.revision);
    const order = (a: string, b: string): number => (a < b ? -1 : 1);
    return new SortSteps({ ...this.#lessor.listKeysLazily(id), order, release });
  }

  #dropTimedOut(queries: readonly LeaseQuery[]): LeaseQuery[] {
    if (queries.length === 0) return [];

    const error = this.#leader === noMember ? errNoLeader : errTimeout;
    const kept: LeaseQuery[] = [];
    for (const query of queries) {
      if (this.#tick - query.createdTick >= this.#waitTicksMax) this.#reject(query, error);
      else kept.push(query);
    }
    return kept;
  }
}
