// Changes of membership in progress. A member sends its callers' requests to the leader one after
// the other, with increasing numbers. The log entry contains the number, so a change is made once
// even if the request is repeated. The leader checks and proposes one change at a time.

import { type MemberId, noMember } from "../../base/brand.ts";
import {
  type EtcdError,
  errImpossibleChange,
  errLearnerNotReady,
  errNoSpace,
  errTimeout,
  errTimeoutLeaderFail,
  errTooManyRequests,
  errUnhealthy,
} from "../../base/errors.ts";
import type { BatchOrigin } from "../../state/apply/command.ts";
import { encodeContext } from "../../state/apply/memberRecord.ts";
import type { MemberContext } from "../context.ts";
import { requestTicksMax } from "../events.ts";
import { logTexts } from "../logTexts.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { Completion } from "../service.ts";
import {
  type ChangeNumber,
  extractError,
  extractRequest,
  rejectionMessage,
  requestMessage,
} from "./changeMessages.ts";
import {
  buildMemberAttributes,
  type ChangeRequest,
  type ClusterView,
  findChangeRejection,
  shapeRejection,
} from "./changeRequest.ts";
import type { MemberDirectory } from "./memberDirectory.ts";
import type { MemberInfo } from "./memberInfo.ts";

/** At most this many requests of this member's callers wait; further ones are rejected. */
export const changesWaitingMax = 64;
/** Share of the leader's log that a learner needs to count as in sync, as in etcd. */
const inSyncShare = 0.9;
/** Time before an unanswered request is repeated. */
const repeatMs = 500;
/** Time for a connected learner to catch up before its promotion is rejected. */
const promotionWaitMs = 1_500;

interface Waiting {
  readonly request: ChangeRequest;
  readonly completion: Completion<readonly MemberInfo[]>;
  readonly createdTick: number;
}

interface ReceivedChange {
  readonly number: ChangeNumber;
  readonly request: ChangeRequest;
  /** When the leader stops waiting for the learner, once it has begun to wait. */
  waitEndTick?: number;
  /** The error is kept, because a repetition of a rejected request must have no effect. */
  rejection?: EtcdError;
}

export class Changes {
  readonly #context: MemberContext;
  readonly #directory: MemberDirectory;
  readonly #waitTicksMax: number;
  readonly #repeatTicks: number;
  readonly #promotionWaitTicks: number;

  #waiting: Waiting[] = [];
  /** Number of the first request in `#waiting`, if `#isRequested`. */
  #sequence = 0;
  #isRequested = false;
  /** Tick at which the first request is sent again. */
  #resendAtTick = 0;
  /** The leader that was last sent a request. Only it may reject the request. */
  #recipient = noMember;

  /** On the leader: the latest request of each member. */
  readonly #latest = new Map<MemberId, ReceivedChange>();
  /** The requests in `#latest` that still need a response. */
  readonly #inbox = new Map<MemberId, ReceivedChange>();

  /** Until this tick, no further promotion begins to wait. */
  #noWaitUntilTick = 0;
  #mayPromote = false;
  /** Ticks in which each learner responded to this leader since it last reported as a replica. */
  readonly #responsiveTicksByLearner = new Map<MemberId, number>();

  /** Tick of the last change of leader. */
  #leaderChangeTick = 0;
  #electionTick = Number.NEGATIVE_INFINITY;

  constructor(context: MemberContext, directory: MemberDirectory) {
    const { timing } = context.settings;
    this.#context = context;
    this.#directory = directory;
    this.#waitTicksMax = requestTicksMax(timing);
    this.#repeatTicks = Math.max(1, Math.ceil(repeatMs / timing.tickMs));
    this.#promotionWaitTicks = Math.ceil(promotionWaitMs / timing.tickMs);
  }

  /** Rejects within the call if the request is invalid, cannot be stored, or too many are waiting. */
  add(request: ChangeRequest, completion: Completion<readonly MemberInfo[]>): void {
    const rejection = shapeRejection(request, this.#context.settings.changePolicy);
    if (rejection !== undefined) completion.onRejected(rejection);
    else if (this.#context.state.current.isReadOnly) completion.onRejected(errNoSpace);
    else if (this.#waiting.length >= changesWaitingMax) completion.onRejected(errTooManyRequests);
    else this.#waiting.push({ request, completion, createdTick: this.#tick });
  }

  /** Sends requests that are due. A leader also proposes a change if possible. */
  turn(): void {
    if (this.#waiting.length === 0 && this.#inbox.size === 0 && !this.#mayPromote) return;

    const { raft } = this.#context;
    const { id: self } = this.#context.identity;
    const isLeader = raft.role === "leader";
    if (!isLeader && this.#inbox.size > 0) this.#inbox.clear();
    this.#sendRequest(isLeader ? self : raft.leader);

    if (!isLeader || !raft.mayChangeMembership || !this.#directory.isKnown) return;
    if (this.#inbox.size > 0) this.#processInbox();
    else if (this.#mayPromote) this.#promote();
  }

  /** @returns whether a request is waiting, or a learner may be promoted later. */
  tick(): boolean {
    const late = this.#waiting.filter(
      ({ createdTick }) => this.#tick - createdTick >= this.#waitTicksMax,
    );
    if (late.length > 0) {
      // The oldest are first, and only the very first was sent.
      this.#waiting = this.#waiting.slice(late.length);
      this.#isRequested = false;
      for (const one of late) one.completion.onRejected(this.#timeoutError(one));
    }

    this.#mayPromote = this.#context.settings.changePolicy.promoteLearners;
    if (this.#mayPromote) this.#observeLearners();

    // After a snapshot, this member has not seen the entry, but its state may include the change.
    const { id: self, incarnation } = this.#context.identity;
    if (this.#isRequested && this.#isDone(self, { incarnation, sequence: this.#sequence })) {
      this.#onDone();
    }

    const { role, latestMembership } = this.#context.raft;
    const hasLearners = role === "leader" && latestMembership.learners.length > 0;
    return this.#waiting.length > 0 || this.#inbox.size > 0 || (this.#mayPromote && hasLearners);
  }

  /** Called for a new leader or when there is none. Requests to the old leader must be repeated. */
  onLeader(): void {
    this.#electionTick = this.#tick;
    this.#leaderChangeTick = this.#tick;
    this.#resendAtTick = this.#tick;
    this.#latest.clear();
    this.#inbox.clear();
  }

  onRequest(from: MemberId, message: PeerMessage<"changeRequest">): void {
    const isMember = this.#directory.get(from) !== undefined;
    if (isMember && this.#context.raft.role === "leader") {
      this.#receive(from, { number: message.number, request: extractRequest(message) });
    }
  }

  onRejection(from: MemberId, message: PeerMessage<"changeRejection">): void {
    const { incarnation, sequence } = message.number;
    if (incarnation === this.#context.identity.incarnation && from === this.#recipient) {
      this.#onRejected(sequence, extractError(message));
    }
  }

  /** Called when the change from `origin` is applied. Completes it if this member requested it. */
  onApplied(origin: BatchOrigin): void {
    const { id: self, incarnation } = this.#context.identity;
    const isOwn = origin.member === self && origin.incarnation === incarnation;
    if (this.#isRequested && isOwn && origin.sequence === this.#sequence) this.#onDone();
  }

  rejectAll(error: EtcdError): void {
    this.#isRequested = false;
    for (const { completion } of this.#waiting.splice(0)) completion.onRejected(error);
  }

  get #tick(): number {
    return this.#context.turns.tickCount;
  }

  #sendRequest(leader: MemberId): void {
    const first = this.#waiting[0];
    if (first === undefined || leader === noMember) return;

    const { id: self, incarnation } = this.#context.identity;
    if (!this.#isRequested) {
      this.#isRequested = true;
      this.#sequence++;
    } else if (this.#tick < this.#resendAtTick) {
      return;
    }

    this.#resendAtTick = this.#tick + this.#repeatTicks;
    const number = { incarnation, sequence: this.#sequence };
    this.#recipient = leader;
    if (leader === self) this.#receive(self, { number, request: first.request });
    else sendMessage(this.#context.ports.link, leader, requestMessage(number, first.request));
  }

  #receive(from: MemberId, received: ReceivedChange): void {
    const known = this.#latest.get(from);
    const { incarnation, sequence } = received.number;
    const isOld = known?.number.incarnation === incarnation && known.number.sequence >= sequence;
    const latest = isOld ? known : received;
    this.#latest.set(from, latest);
    this.#inbox.set(from, latest);
  }

  /** Proposes at most one change; the next has to wait until it is applied. */
  #processInbox(): void {
    for (const [from, requested] of this.#inbox) {
      if (this.#isDone(from, requested.number)) this.#inbox.delete(from);
      else if (this.#execute(from, requested)) return;
    }
  }

  /** @returns whether a change was proposed. */
  #execute(from: MemberId, received: ReceivedChange): boolean {
    const { number, request } = received;
    if (received.rejection !== undefined) {
      this.#reject(from, number, received.rejection);
      return false;
    }

    const { raft } = this.#context;
    const { timing } = this.#context.settings;
    const view = this.#view();
    const rejection = findChangeRejection(request, view);
    // A new leader has not heard from every member yet. Wait before rejecting.
    const isFresh = this.#tick - this.#leaderChangeTick < timing.electionTicks;
    if (rejection === errUnhealthy && isFresh) return false;
    if (rejection === errLearnerNotReady && this.#waitsForLearner(received, view)) return false;

    if (rejection === undefined) {
      const origin = { member: from, ...number };
      const change = { kind: request.kind, id: request.id };
      const result = raft.proposeMembership(change, encodeRequestContext({ request, origin }));
      if (result === "accepted") {
        this.#inbox.delete(from);
        return true;
      }
      if (result === "busy" || result === "transferring" || result === "notLeader") return false;
    }

    received.rejection = rejection ?? errImpossibleChange("too many members");
    if (request.kind === "promote") this.#countFailedPromotion(received.rejection);
    this.#reject(from, number, received.rejection);
    return false;
  }

  /** A learner reports that it is ready before the leader has all of its acknowledgements. */
  #waitsForLearner(received: ReceivedChange, view: ClusterView): boolean {
    const { id } = received.request;
    const { raft } = this.#context;
    const { link, log } = this.#context.ports;
    const isConnected = view.isActive(id) || link.connected(id);
    if (!isConnected || !raft.latestMembership.learners.includes(id)) return false;

    if (received.waitEndTick === undefined) {
      if (this.#tick < this.#noWaitUntilTick) return false;
      received.waitEndTick = this.#tick + this.#promotionWaitTicks;
      log.info(logTexts.promotionDelayed, { learner: id.toString(16) });
    }
    if (this.#tick < received.waitEndTick) return true;

    // A member sends one request at a time, so those behind this one would time out if each waited.
    this.#noWaitUntilTick = this.#tick + this.#promotionWaitTicks;
    return false;
  }

  #countFailedPromotion({ message }: EtcdError): void {
    const { promoteFailures } = this.#context.counters;
    promoteFailures.set(message, (promoteFailures.get(message) ?? 0) + 1);
  }

  #reject(to: MemberId, number: ChangeNumber, error: EtcdError): void {
    const { id: self } = this.#context.identity;
    this.#inbox.delete(to);
    if (to === self) this.#onRejected(number.sequence, error);
    else sendMessage(this.#context.ports.link, to, rejectionMessage(number, error));
  }

  #onRejected(sequence: number, error: EtcdError): void {
    if (!this.#isRequested || sequence !== this.#sequence) return;
    this.#takeFirst()?.completion.onRejected(error);
  }

  #onDone(): void {
    this.#takeFirst()?.completion.onResult(this.#directory.list());
  }

  onReplica(id: MemberId): void {
    this.#responsiveTicksByLearner.delete(id);
  }

  #observeLearners(): void {
    const { raft } = this.#context;
    const { timing } = this.#context.settings;
    const { learners } = raft.latestMembership;
    if (raft.role !== "leader" || learners.length === 0) this.#responsiveTicksByLearner.clear();

    for (const { id, silentTicks } of raft.peers()) {
      if (learners.includes(id) && silentTicks <= timing.heartbeatTicks) {
        this.#responsiveTicksByLearner.set(id, (this.#responsiveTicksByLearner.get(id) ?? 0) + 1);
      }
    }
  }

  /** Promotes one learner that has caught up. */
  #promote(): void {
    this.#mayPromote = false;
    const view = this.#view();
    const { electionTicks } = this.#context.settings.timing;

    for (const { id, name, isLearner } of view.members) {
      const responsiveTicks = this.#responsiveTicksByLearner.get(id) ?? 0;
      if (responsiveTicks < electionTicks) continue;
      const isReady = isLearner && name !== "" && view.isActive(id);
      if (!isReady || findChangeRejection({ kind: "promote", id }, view) !== undefined) continue;
      this.#context.raft.proposeMembership(
        { kind: "promote", id },
        encodeRequestContext(undefined),
      );
      return;
    }
  }

  #takeFirst(): Waiting | undefined {
    this.#isRequested = false;
    return this.#waiting.shift();
  }

  #isDone(member: MemberId, { incarnation, sequence }: ChangeNumber): boolean {
    const last = this.#directory.lastChange(member);
    if (last === undefined) return false;
    if (last.incarnation !== incarnation) return last.incarnation > incarnation;
    return last.sequence >= sequence;
  }

  #view(): ClusterView {
    const { raft } = this.#context;
    const { id: self } = this.#context.identity;
    const { changePolicy: policy, timing } = this.#context.settings;
    const peers = new Map(raft.peers().map((peer) => [peer.id, peer]));
    const { releasedIndex } = raft;

    return {
      self,
      policy,
      members: this.#directory.list(),
      isRemoved: (id) => this.#directory.isRemoved(id),
      isActive: (id) =>
        id === self ||
        (peers.get(id)?.silentTicks ?? Number.POSITIVE_INFINITY) < timing.electionTicks,
      isInSync: (id) => id === self || (peers.get(id)?.match ?? 0) >= inSyncShare * releasedIndex,
    };
  }

  #timeoutError({ createdTick }: Waiting): EtcdError {
    return createdTick <= this.#electionTick ? errTimeoutLeaderFail : errTimeout;
  }
}

/** Without a request, the change is the leader's own. */
function encodeRequestContext(
  requested: { readonly request: ChangeRequest; readonly origin: BatchOrigin } | undefined,
): Uint8Array {
  const hasAttributes = requested !== undefined && "peerUrls" in requested.request;
  const members = hasAttributes ? [buildMemberAttributes(requested.request)] : [];
  return encodeContext({ origin: requested?.origin, members });
}
