// The members of the cluster, as applied by the state machine. Raft derives its configurations from
// the same entries. If the two differ, this member stops.

import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../base/brand.ts";
import { everyMember } from "../../raft/membership.ts";
import type { RaftNode } from "../../raft/node.ts";
import type { Entry, Membership } from "../../raft/types.ts";
import type { BatchOrigin } from "../../state/apply/command.ts";
import {
  type ChangeContext,
  decodeContext,
  type MemberAttributes,
} from "../../state/apply/memberRecord.ts";
import type { Listing } from "../agreement/verdict.ts";
import type { AppliedState } from "../appliedState.ts";
import type { MemberContext } from "../context.ts";
import type { LinkInfo, MemberInfo, PeerLogIds } from "./memberInfo.ts";

const noContext: ChangeContext = { origin: undefined, members: [] };

export class MemberDirectory {
  readonly #self: MemberId;
  readonly #raft: RaftNode;
  readonly #state: AppliedState;
  /** The configured members, which count until the entry with the initial members is applied. */
  readonly #initialMembers: readonly MemberInfo[];
  readonly #peerLogIds: PeerLogIds;
  /** After --force-new-cluster, the index at which the other members are removed; otherwise 0. */
  readonly #aloneIndex: number;

  #isLearner = false;
  /** Whether the list may have changed since the last `takeChanged`. */
  #hasChanged = true;
  #seenIndex = 0;
  /** The latest change that `takeAwaitedVoter` has examined. */
  #examinedIndex = 0;

  constructor({ identity, ports, raft, state }: MemberContext) {
    this.#self = identity.id;
    this.#raft = raft;
    this.#state = state;
    this.#initialMembers = identity.members;
    this.#peerLogIds = ports.peerLogIds ?? new Map<MemberId, number>();
    this.#aloneIndex = identity.forceAlone ? raft.latestMembershipIndex : 0;
    this.#onChanged();
    state.onReplaced(() => this.#onChanged());
  }

  get isLearner(): boolean {
    return this.#isLearner;
  }

  /** False until the entry with the initial members is applied. No change is possible before. */
  get isKnown(): boolean {
    return this.#state.current.members.known;
  }

  /** Whether this member was removed from the cluster. */
  get isSelfRemoved(): boolean {
    return this.#state.current.members.isRemoved(this.#self);
  }

  list(): readonly MemberInfo[] {
    const { members } = this.#state.current;
    if (!members.known) return this.#initialMembers;

    const learners = this.#membership()?.learners ?? [];
    // The fields are listed because a spread would create another object shape, which is slow.
    return members.all().map(({ id, logId, name, peerUrls, clientUrls }) => {
      const isLearner = learners.includes(id);
      return { id, logId, name, peerUrls, clientUrls, isLearner };
    });
  }

  get(id: MemberId): MemberAttributes | undefined {
    return this.#state.current.members.get(id);
  }

  isRemoved(id: MemberId): boolean {
    return this.#state.current.members.isRemoved(id);
  }

  /** The most recently removed members, oldest first. */
  removedIds(): readonly MemberId[] {
    return this.#state.current.members.removedIds();
  }

  /** The last applied change that this member requested. */
  lastChange(id: MemberId): BatchOrigin | undefined {
    return this.#state.current.members.lastChange(id);
  }

  /** @param logId the ID of the log with which the member connects; 0 if it reports none. */
  determineListing(id: MemberId, logId: number): Listing {
    if (this.isRemoved(id)) return "removed";
    if (!this.links().some((member) => member.id === id)) return "unknown";

    const known = this.logIdOf(id);
    if (known === 0) return "unseen";
    return logId === 0 || logId === known ? "sameLog" : "otherLog";
  }

  /** The ID of the log with which a member has taken part in this history; 0 if none has. */
  logIdOf(id: MemberId): number {
    return this.get(id)?.logId || (this.#peerLogIds.get(id) ?? 0);
  }

  /**
   * Call it before the first frame of that log is handled. The member may vote before it has
   * published the ID. If it then loses its directory, it must not vote again, whichever members
   * have restarted.
   */
  rememberLogId(id: MemberId, logId: number): void {
    if (logId === 0 || this.logIdOf(id) !== 0) return;
    if (this.determineListing(id, logId) === "unseen") this.#peerLogIds.set(id, logId);
  }

  /**
   * Applies an entry of kind membership.
   * @returns the member and number of the request.
   */
  apply(entry: Entry): BatchOrigin | undefined {
    const configuration = this.#raft.configurationCreatedBy(entry.index);
    if (configuration === undefined) {
      this.#state.current.skip(entry);
      return undefined;
    }

    const context =
      configuration.context.length === 0 ? noContext : decodeContext(configuration.context);
    assert(context !== undefined, `entry ${entry.index} has invalid member attributes`);
    this.#state.current.applyMembership(entry, {
      ...context,
      membership: configuration.membership,
    });
    this.#onChanged();
    return context.origin;
  }

  /** Called when attributes of a member were applied. */
  onPublished(): void {
    this.#onChanged();
  }

  /** @returns whether the result of `links` may have changed since the last call. */
  takeChanged(): boolean {
    const index = this.#raft.latestMembershipIndex;
    const hasChanged = this.#hasChanged || index !== this.#seenIndex;
    this.#hasChanged = false;
    this.#seenIndex = index;
    return hasChanged;
  }

  /**
   * Returns the second voter of a cluster, once, if it has never started and its addition is on
   * this member's disk. Nobody can undo that addition. If the first voter has lost its leadership
   * meanwhile, nobody can apply it either until the second one votes.
   */
  takeAwaitedVoter(): LinkInfo | undefined {
    const index = this.#raft.latestMembershipIndex;
    if (index === this.#examinedIndex || index > this.#raft.durableIndex) return undefined;
    this.#examinedIndex = index;

    const voters = this.links().filter(({ isLearner }) => !isLearner);
    if (voters.length !== 2 || voters.every(({ id }) => id !== this.#self)) return undefined;
    return voters.find(({ id, name }) => id !== this.#self && name === "");
  }

  /**
   * The members to which this one may need a connection: those in the applied list, and those in
   * changes that are not applied yet, since a change takes effect as soon as it is in the log.
   */
  links(): readonly LinkInfo[] {
    const found = new Map<MemberId, LinkInfo>();
    // A joining member uses the list that it was given until the log contains its own addition.
    const isListed = this.#state.current.members.get(this.#self) !== undefined;
    if (!isListed && !this.isRemoved(this.#self)) {
      for (const member of this.#initialMembers) found.set(member.id, { logId: 0, ...member });
    }
    for (const member of this.list()) found.set(member.id, { logId: 0, ...member });

    for (const { context, membership } of this.#raft.unappliedConfigurations()) {
      for (const member of decodeContext(context)?.members ?? []) {
        const isLearner = membership.learners.includes(member.id);
        const { peerUrls } = member;
        found.set(member.id, { ...(found.get(member.id) ?? member), isLearner, peerUrls });
      }
    }

    // A forced copy of a running member would take over the connections of the original.
    const isLeaving = this.#state.current.applied < this.#aloneIndex;
    return [...found.values()].filter(({ id }) => !isLeaving || id === this.#self);
  }

  #membership(): Membership | undefined {
    return this.#state.current.members.configurations.at(-1)?.membership;
  }

  #onChanged(): void {
    this.#hasChanged = true;
    const membership = this.#membership();
    if (membership === undefined) return;
    this.#isLearner = membership.learners.includes(this.#self);

    const ids = everyMember(membership);
    const { members } = this.#state.current;
    assert(
      ids.length === members.count && ids.every((id) => members.get(id) !== undefined),
      "the list of members is not that of the configuration",
    );
  }
}
