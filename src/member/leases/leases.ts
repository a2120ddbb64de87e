// Handles requests about leases. A leader with a valid proof of its leadership answers renewals at
// once; all other requests wait for the quorum round of the turn. A follower sends the requests of
// a turn to the leader in one frame. It repeats a renewal whose answer arrives too late to
// guarantee the TTL.
import { unreachable } from "../../base/assert.ts";
import { LeaseId, type MemberId, noLease, noMember } from "../../base/brand.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import {
  type EtcdError,
  errLeaderChanged,
  errNoLeader,
  errStopped,
  errTimeout,
  errTooManyRequests,
} from "../../base/errors.ts";
import { SortSteps } from "../../base/sortSteps.ts";
import type { Admission } from "../admission.ts";
import type { MemberContext } from "../context.ts";
import { requestTicksMax } from "../events.ts";
import { LeaderProof } from "./leaderProof.ts";
import { LeaseForwards } from "./leaseForwards.ts";
import { decodeLeaseFrame, type LeaseReply, LeaseRequestFrame } from "./leaseFrames.ts";
import { graceMsOf, leaseTtlSecMinOf } from "./leaseProposals.ts";
import {
  isRenewal,
  type LeaseQuestion,
  type LeaseTimes,
  type OwnQuestion,
  type PeerQuestion,
  rejectOwn,
  respondToOwn,
} from "./leaseQueries.ts";
import {
  type LeaseEnd,
  type LeaseRequests,
  listedAtOnceMax,
  type RenewSink,
  type TimeToLiveCompletion,
} from "./leaseRequests.ts";
import { LeaseTerm } from "./leaseTerm.ts";
import { LeaseView } from "./leaseView.ts";

/** Most unanswered requests, from this member's clients and its peers together. */
const leaseRequestsMax = 200_000;
/** Time before a silent leader is asked again, as for linearizable reads. */
const retryMs = 500;
const notLed = { led: false, ttlSec: 0, grantedTtlSec: 0 };

export class Leases implements LeaseRequests {
  readonly ttlSecMin: number;
  readonly #context: MemberContext;
  readonly #admission: Admission;
  readonly #view: LeaseView;
  readonly #forwards: LeaseForwards;
  readonly #graceMs: number;
  readonly #waitTicksMax: number;
  #ledTerm: LeaseTerm | undefined;
  readonly #proof: LeaderProof;
  /** Questions for the next turn. */
  #collected: LeaseQuestion[] = [];
  /** Renewals that wait for the expiry of the lease or for the clearing of its checkpoint. */
  #parked: LeaseQuestion[] = [];
  #count = 0;
  #tick = 0;
  #leader: MemberId = noMember;
  #leaderTerm = -1;
  #isStopped = false;
  #renewedCount = 0;

  constructor(context: MemberContext, admission: Admission) {
    const {
      identity: { incarnation },
      settings: { timing },
      ports,
    } = context;
    this.#context = context;
    this.#admission = admission;
    this.#view = new LeaseView(context);
    const send = (to: MemberId, frame: Uint8Array): void => ports.link.send(to, frame);
    this.#forwards = new LeaseForwards({ incarnation, send });
    this.ttlSecMin = leaseTtlSecMinOf(timing);
    this.#graceMs = graceMsOf(timing);
    this.#waitTicksMax = requestTicksMax(timing);
    this.#proof = new LeaderProof({
      clock: ports.clock,
      graceMs: this.#graceMs,
      requestTurn: () => ports.requestTurn(),
    });
  }

  /** Unanswered requests. */
  get count(): number {
    return this.#count;
  }

  /** Renewals by this member as leader. */
  get renewedCount(): number {
    return this.#renewedCount;
  }

  renew(id: LeaseId, sink: RenewSink): void {
    const { revision } = this.#view;
    const ttlSec = this.#renewAtOnce(id);
    if (ttlSec !== undefined) sink.onRenewed(id, { ttlSec, revision });
    else
      this.#addOwn({
        kind: "renew",
        what: LeaseRequestFrame.renew,
        id,
        createdTick: this.#tick,
        revision,
        sink,
      });
  }

  timeToLive(id: LeaseId, { keys }: { keys: boolean }, completion: TimeToLiveCompletion): void {
    const what = LeaseRequestFrame.timeToLive;
    const wanted = keys ? this.#withKeys(id, completion) : completion;
    this.#addOwn({ kind: "timeToLive", what, id, createdTick: this.#tick, completion: wanted });
  }

  hasManyKeys(id: LeaseId): boolean {
    return this.#view.lessor.keyCountOf(id) > listedAtOnceMax;
  }

  list(): readonly LeaseId[] {
    const ids = Array.from(this.#view.lessor.all(), ({ id }) => id);
    const counted = this.#leadership();
    return counted === undefined ? ids : ids.sort((a, b) => counted.endMs(a) - counted.endMs(b));
  }

  longList(): SortSteps<LeaseEnd> | undefined {
    const { lessor } = this.#view;
    if (lessor.count <= listedAtOnceMax) return undefined;
    const ids = Array.from(lessor.all(), ({ id }) => id);
    const counted = this.#leadership();
    const at = (i: number): LeaseEnd => {
      const id = ids[i] ?? unreachable("a lease that was counted");
      return { id, endMs: counted?.endMs(id) ?? 0 };
    };
    return new SortSteps({ count: ids.length, at, order: (a, b) => a.endMs - b.endMs });
  }

  pickId(): LeaseId {
    const { random } = this.#context.ports;
    const view = this.#view;
    for (;;) {
      const high = BigInt(random.integer(2 ** 31));
      const id = LeaseId((high << 32n) | BigInt(random.integer(2 ** 32)));
      if (id !== noLease && !view.lessor.exists(id)) return id;
    }
  }

  /** Call it before the quorum round of the turn is requested. */
  turn(): void {
    this.#noticeLeader();
    this.#leadership()?.turn();
    if (this.#leader === this.#context.identity.id) {
      if (this.#collected.length > 0 || this.#proof.isDue) this.#confirm();
    } else if (this.#collected.length > 0 && this.#leader !== noMember) this.#forward();
  }

  /** Sends the replies to peers. Call it after the reads of the turn. */
  flush(): void {
    this.#forwards.flush();
  }

  /** @returns false for an invalid frame. */
  onFrame(from: MemberId, bytes: Uint8Array): boolean {
    const frame = decodeLeaseFrame(bytes);
    if (frame === undefined) return false;
    if (frame.kind === "ask") {
      for (const { what, id, request } of frame.questions) {
        this.#onAsk({ kind: "peer", what, id, createdTick: this.#tick, peer: from, request });
      }
    } else for (const reply of frame.replies) this.#onReply(reply);
    return true;
  }

  tick(): void {
    this.#tick++;
    this.#leadership()?.tick();
    const silent = this.#forwards.takeOlder(this.#context.ports.clock.nowMs() - retryMs);
    for (const question of silent) this.#collected.push(question);
    this.#collected = this.#withoutLate(this.#collected);
    this.#parked = this.#withoutLate(this.#parked);
  }

  /** @see LeaseTerm.onBusy */
  onBusy(): void {
    this.#ledTerm?.onBusy();
  }

  onTimePassed(): void {
    this.#leadership()?.expireDue();
  }

  /** Whether some leases are due but not removed yet. */
  get isExpiring(): boolean {
    return this.#leadership()?.isExpiring === true;
  }

  stop(): void {
    this.#isStopped = true;
    this.#endTerm();
    const waiting = [...this.#collected, ...this.#parked, ...this.#forwards.takeAll()];
    this.#collected = [];
    this.#parked = [];
    for (const question of waiting) this.#reject(question, errStopped);
  }

  /**
   * The state of the current term if this member leads. It is started or ended here when raft's
   * role has changed.
   */
  #leadership(): LeaseTerm | undefined {
    const view = this.#view;
    const term = view.ledTerm;
    const counted = this.#ledTerm;
    if (counted?.term === term && (counted === undefined || counted.lessor === view.lessor)) {
      return counted;
    }
    this.#endTerm();
    if (term === undefined || this.#isStopped) return undefined;
    this.#ledTerm = new LeaseTerm({
      term,
      lessor: view.lessor,
      clock: this.#context.ports.clock,
      timing: this.#context.settings.timing,
      checkpointPeriodSec: this.#context.settings.leaseCheckpointSec,
      applied: () => view.applied,
      propose: this.#admission.propose,
      onSettled: () => this.#unpark(),
      onExpired: this.#context.ports.onLeaseExpired,
    });
    return this.#ledTerm;
  }

  #endTerm(): void {
    this.#ledTerm?.end();
    this.#ledTerm = undefined;
    this.#proof.end();
  }

  /**
   * Renews a lease without a quorum round; this is the usual case.
   * @returns undefined if the renewal has to wait for a proof of leadership or for the end of the
   * lease.
   */
  #renewAtOnce(id: LeaseId): number | undefined {
    const counted = this.#leadership();
    if (counted === undefined || !this.#proof.holds(counted.term)) return undefined;
    const ttlSec = this.#counted(counted.renew(id));
    // The lease may be granted but not applied here yet; only a new round can tell.
    return ttlSec === "wait" || ttlSec === 0 ? undefined : ttlSec;
  }

  #counted(ttlSec: number | "wait"): number | "wait" {
    if (ttlSec !== "wait" && ttlSec > 0) this.#renewedCount++;
    return ttlSec;
  }

  #addOwn(question: OwnQuestion): void {
    if (this.#isStopped) rejectOwn(question, errStopped);
    else if (this.#view.isRepairing) rejectOwn(question, errNoLeader);
    else if (this.#count >= leaseRequestsMax) rejectOwn(question, errTooManyRequests);
    else {
      this.#count++;
      this.#collected.push(question);
      this.#context.ports.requestTurn();
    }
  }

  #withKeys(id: LeaseId, completion: TimeToLiveCompletion): TimeToLiveCompletion {
    const onRejected = (error: EtcdError): void => completion.onRejected(error);
    return {
      onRejected,
      onResponse: (answer) => {
        if (answer.ttlSec < 0) return completion.onResponse(answer);
        // Read the keys from the local state once it is as new as the leader's answer.
        const onReady = (): void => {
          const { lessor } = this.#view;
          if (this.hasManyKeys(id)) {
            completion.onResponse({ ...answer, manyKeys: () => this.#manyKeysOf(id) });
          } else completion.onResponse({ ...answer, keys: lessor.keysOf(id).map(fromLatin1) });
        };
        this.#admission.readIndex({ onReady, onRejected });
      },
    };
  }

  /**
   * Starts one round for all questions since the last turn. It also renews the proof of leadership.
   */
  #confirm(): void {
    const { clock } = this.#context.ports;
    const questions = this.#collected;
    const term = this.#leaderTerm;
    const beganMs = clock.nowMs();
    this.#collected = [];
    this.#proof.onRoundBegun();
    this.#admission.readIndex({
      onReady: () => {
        this.#proof.onRoundEnded();
        const counted = this.#leadership();
        if (counted?.term === term) this.#proof.onConfirmed(counted.term, beganMs);
        for (const question of questions) this.#onConfirmed(question, term);
      },
      onRejected: (error) => {
        this.#proof.onRoundEnded();
        for (const question of questions) this.#reject(question, error);
      },
    });
  }

  #onConfirmed(question: LeaseQuestion, term: number): void {
    const counted = this.#leadership();
    if (counted === undefined || counted.term !== term) this.#onLeadershipLost(question);
    else if (!isRenewal(question)) this.#answer(question, counted.timeToLive(question.id));
    // The confirmation is too old: another member may lead since then.
    else if (!this.#proof.holds(counted.term)) this.#collectAgain(question);
    else this.#renew(counted, question);
  }

  #renew(counted: LeaseTerm, question: LeaseQuestion): void {
    const ttlSec = this.#counted(counted.renew(question.id));
    if (ttlSec !== "wait") this.#answer(question, { ttlSec, grantedTtlSec: ttlSec });
    else {
      this.#parked.push(question);
      // The next turn may have to propose something for this renewal.
      this.#context.ports.requestTurn();
    }
  }

  /**
   * Repeats a renewal at the next leader. Refuses a time to live, which the client can request
   * again.
   */
  #onLeadershipLost(question: LeaseQuestion): void {
    if (question.kind === "renew") this.#collectAgain(question);
    else this.#reject(question, errLeaderChanged);
  }

  #collectAgain(question: LeaseQuestion): void {
    this.#collected.push(question);
    this.#context.ports.requestTurn();
  }

  #unpark(): void {
    const parked = this.#parked;
    this.#parked = [];
    for (const question of parked) this.#collectAgain(question);
  }

  #forward(): void {
    const questions = this.#collected.filter((question) => question.kind !== "peer");
    this.#collected = [];
    this.#forwards.ask(this.#leader, questions, this.#context.ports.clock.nowMs());
  }

  /** Drops the question above the limit, since the peer will repeat it. */
  #onAsk(question: PeerQuestion): void {
    const { peer, request, id } = question;
    if (this.#leadership() === undefined) {
      this.#forwards.reply(peer, { request, ...notLed });
      return;
    }
    const ttlSec = isRenewal(question) ? this.#renewAtOnce(id) : undefined;
    if (ttlSec !== undefined) {
      this.#forwards.reply(peer, { request, led: true, ttlSec, grantedTtlSec: ttlSec });
    } else if (this.#count < leaseRequestsMax) {
      this.#count++;
      this.#collected.push(question);
    }
  }

  #onReply({ request, led, ttlSec, grantedTtlSec }: LeaseReply): void {
    // The peer no longer leads. Ask again at the next tick or when a leader is known; asking at
    // once could loop.
    if (!led) return;
    const forwarded = this.#forwards.take(request);
    if (forwarded === undefined) return;
    const { question, sentMs } = forwarded;
    const isLate = this.#context.ports.clock.nowMs() - sentMs > this.#graceMs;
    if (isLate && isRenewal(question)) this.#collectAgain(question);
    else this.#answer(question, { ttlSec, grantedTtlSec });
  }

  #answer(question: LeaseQuestion, times: LeaseTimes): void {
    this.#count--;
    if (question.kind !== "peer") respondToOwn(question, times);
    else this.#forwards.reply(question.peer, { request: question.request, led: true, ...times });
  }

  #reject(question: LeaseQuestion, error: EtcdError): void {
    this.#count--;
    if (question.kind !== "peer") rejectOwn(question, error);
    else this.#forwards.reply(question.peer, { request: question.request, ...notLed });
  }

  #noticeLeader(): void {
    const { leader, term } = this.#view;
    if (leader === this.#leader && term === this.#leaderTerm) return;
    this.#leader = leader;
    this.#leaderTerm = term;
    this.#leadership();
    for (const forward of this.#forwards.takeAll()) this.#collected.push(forward);
    this.#unpark();
    if (leader === this.#context.identity.id) return;
    // Peers send their questions to the new leader themselves.
    const asked = this.#collected.filter((question) => question.kind === "peer");
    this.#collected = this.#collected.filter((question) => question.kind !== "peer");
    for (const question of asked) this.#reject(question, errLeaderChanged);
  }

  #manyKeysOf(id: LeaseId): SortSteps<string> {
    const view = this.#view;
    const letGo = view.hold();
    const order = (a: string, b: string): number => (a < b ? -1 : 1);
    return new SortSteps({ ...view.lessor.listOf(id), order, letGo });
  }

  #withoutLate(questions: readonly LeaseQuestion[]): LeaseQuestion[] {
    if (questions.length === 0) return [];
    const error = this.#leader === noMember ? errNoLeader : errTimeout;
    const kept: LeaseQuestion[] = [];
    for (const question of questions) {
      if (this.#tick - question.createdTick >= this.#waitTicksMax) this.#reject(question, error);
      else kept.push(question);
    }
    return kept;
  }
}
