// Transfers of leadership, and the callers that wait for them (etcd's MoveLeader).
import { type MemberId, noMember } from "../../base/brand.ts";
import {
  type EtcdError,
  errBadLeaderTransferee,
  errNotLeader,
  errTimeoutLeaderTransfer,
  errTooManyRequests,
} from "../../base/errors.ts";
import type { RaftNode } from "../../raft/node.ts";
import type { MemberContext } from "../context.ts";
import { type MemberTiming, requestTicksMax } from "../events.ts";
import type { Completion } from "../service.ts";

/** At most this many callers wait; further ones are rejected. */
export const leaderTransfersMax = 64;

interface Waiting {
  readonly to: MemberId;
  readonly completion: Completion<void>;
  readonly createdTick: number;
}

export class Transfers {
  readonly #self: MemberId;
  readonly #timing: MemberTiming;
  readonly #raft: RaftNode;
  #waiting: Waiting[] = [];
  #tick = 0;
  /** Called when another member leads; set while this one is about to stop. */
  #onNewLeader: (() => void) | undefined;

  constructor({ identity, settings, raft }: MemberContext) {
    this.#self = identity.id;
    this.#timing = settings.timing;
    this.#raft = raft;
  }

  /**
   * Hands the leadership to the running voter with the most entries, since this member is about to
   * stop. `done` is called once another member leads; within the call if this member does not lead
   * or no other can take over. It may never be called.
   */
  handOver(done: () => void): void {
    const accepting = this.#raft.acceptingPeers();
    const to = this.#successor((id) => accepting.get(id) === true) ?? this.#successor(() => true);
    if (to === undefined || !this.#raft.transferLeadership(to)) done();
    else this.#onNewLeader = done;
  }

  /** Hands the leadership to a voter that can still store entries, if there is one. */
  handOverFromFullDisk(): void {
    const accepting = this.#raft.acceptingPeers();
    const to = this.#successor((id) => accepting.get(id) === true);
    if (to !== undefined) this.#raft.transferLeadership(to);
  }

  /** Rejects within the call if the transfer is impossible. */
  add(to: MemberId, completion: Completion<void>): void {
    const raft = this.#raft;
    if (raft.role !== "leader") completion.onRejected(errNotLeader);
    else if (to === raft.leader) completion.onResult();
    else if (this.#waiting.length >= leaderTransfersMax) completion.onRejected(errTooManyRequests);
    else if (!raft.transferLeadership(to)) completion.onRejected(errBadLeaderTransferee);
    else this.#waiting.push({ to, completion, createdTick: this.#tick });
  }

  onLeader(leader: MemberId): void {
    if (leader === noMember) return;
    if (leader !== this.#self) this.#notifyNewLeader();
    if (this.#waiting.length === 0) return;

    const moved = this.#waiting.filter(({ to }) => to === leader);
    this.#waiting = this.#waiting.filter(({ to }) => to !== leader);
    for (const { completion } of moved) completion.onResult();
  }

  /** @returns whether callers are still waiting. */
  tick(): boolean {
    this.#tick++;
    const late = this.#waiting.filter(({ createdTick }) => this.#isLate(createdTick));
    this.#waiting = this.#waiting.filter(({ createdTick }) => !this.#isLate(createdTick));
    for (const { completion } of late) completion.onRejected(errTimeoutLeaderTransfer);
    return this.#waiting.length > 0;
  }

  rejectAll(error: EtcdError): void {
    for (const { completion } of this.#waiting.splice(0)) completion.onRejected(error);
  }

  #notifyNewLeader(): void {
    const done = this.#onNewLeader;
    this.#onNewLeader = undefined;
    done?.();
  }

  #successor(isEligible: (id: MemberId) => boolean): MemberId | undefined {
    const { voters } = this.#raft.latestMembership;
    const silentTicksMax = this.#timing.electionTicks;
    const candidates = this.#raft
      .peers()
      .filter(({ id, silentTicks }) => voters.includes(id) && silentTicks <= silentTicksMax)
      .filter(({ id }) => !this.#raft.isArbiter(id) && isEligible(id));
    // In an idle cluster, a member that has just stopped still has all entries.
    return candidates.toSorted((a, b) => b.match - a.match || a.silentTicks - b.silentTicks)[0]?.id;
  }

  #isLate(createdTick: number): boolean {
    return this.#tick - createdTick >= requestTicksMax(this.#timing);
  }
}
