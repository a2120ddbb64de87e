// Collects the facts for the verdict on a peer's handshake (verdict.ts), and carries it out.

import { type MemberId, noMember } from "../../base/brand.ts";
import { lostEtcdLogText, lostLogText, otherClusterText } from "../../protocol/agreementText.ts";
import type { ServingHistory } from "../../protocol/historyConflict.ts";
import { isConverted } from "../../state/apply/restoredState.ts";
import type { MemberContext } from "../context.ts";
import type { MemberDirectory } from "../membership/memberDirectory.ts";
import type { PeerStatus } from "../peer/link.ts";
import type { Conflicts } from "./conflicts.ts";
import type { Divergence } from "./divergence.ts";
import type { HistoryChecks } from "./historyChecks.ts";
import {
  determineStanding,
  type Listing,
  type Party,
  type Peer,
  type Self,
  verdictOn,
} from "./verdict.ts";

/** What a member says about itself in a handshake with one peer. */
export interface Statement extends Omit<Party, "listing"> {
  /** The ID of the log with which it knows that peer; 0 for none. */
  readonly knownLogId: number;
  /** Whether it knows that peer only with the log of an etcd, and needs that log. */
  readonly knowsEtcdLog: boolean;
  /** It is used only to report a conflict. Releases before 0.12.0 send none. */
  readonly description?: Omit<ServingHistory, "historyId"> | undefined;
}

/** What a peer's request or response contains. */
export interface Greeting {
  /** The ID of the peer's log, or 0 if it reports none. */
  readonly logId: number;
  /** Releases before 0.9.2 send no statement. */
  readonly statement?: Statement | undefined;
  /** The reason, if the greeting is a response that rejects this member. */
  readonly rejection?: Extract<PeerStatus, "removed" | "logReplaced"> | undefined;
}

/** A member must stop because of what a peer has said. Its data and keys are unchanged. */
export class ExcludedError extends Error {
  override readonly name = "ExcludedError";
  readonly reason: "lostLog" | "otherCluster";
  /** The name of that peer. */
  readonly peer: string;

  constructor(reason: ExcludedError["reason"], peer: string, message: string) {
    super(message);
    this.peer = peer;
    this.reason = reason;
  }
}

interface Parts {
  readonly conflicts: Conflicts;
  readonly directory: MemberDirectory;
  readonly divergence: Divergence;
  readonly histories: HistoryChecks;
}

const historyIdsMax = 16;
/** A removed member loses its leader within two election timeouts. */
const keptLeaderTimeouts = { long: 3, veryLong: 6 };

export class Handshakes {
  readonly #context: MemberContext;
  readonly #parts: Parts;
  readonly #logId: number;
  /**
   * For each peer that keeps reporting this member's removal: the tick of its first report, and
   * that of the last one at which this member had a leader.
   */
  readonly #removals = new Map<MemberId, { readonly firstTick: number; leaderTick: number }>();

  constructor(context: MemberContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
    this.#logId = context.identity.attributes?.logId ?? 0;
  }

  statementFor(peer: MemberId): Statement {
    const { identity, state } = this.#context;
    const { conflicts, directory } = this.#parts;
    const { hasClientWrites, recoveryMethod, historyIds } = state.current;
    const { origin } = conflicts;
    const standing = determineStanding({
      origin,
      isLogCommitted: directory.get(identity.id)?.logId === this.#logId,
      includesPeer: directory.isRemoved(peer) || Boolean(directory.get(peer)?.logId),
      hasWrites: this.#hasWrites,
    });

    return {
      standing,
      origin,
      isUnused: !hasClientWrites && recoveryMethod !== "force-new-cluster",
      hasLeader: conflicts.isServing,
      historyIds: historyIds.slice(0, historyIdsMax),
      knownLogId: directory.logIdOf(peer),
      // A member without a name was added, but is not known to have started.
      knowsEtcdLog: this.#requiresEtcdLogFrom(peer) && directory.get(peer)?.name !== "",
      description: conflicts.ownHistory,
    };
  }

  /** Call it for each request and response of a peer of this cluster. It may stop the member. */
  onGreeting(id: MemberId, greeting: Greeting): PeerStatus {
    const { ports } = this.#context;
    const { directory, divergence, histories } = this.#parts;
    const { logId, statement } = greeting;

    const lacksEtcdLog = this.#requiresEtcdLogFrom(id) && !mayBeConverted(statement);
    const self: Self = {
      ...this.statementFor(id),
      listing: lacksEtcdLog ? "otherLog" : directory.determineListing(id, logId),
      hasWrites: this.#hasWrites,
      isConnected: ports.link.connected(id),
      keptLeader: this.#trackKeptLeader(id, greeting),
    };
    const listing = this.#listingAt(id, greeting, self.listing);
    const peer: Peer = statement ? { ...statement, listing } : { listing };
    const name = directory.get(id)?.name || id.toString(16);

    const verdict = verdictOn(self, peer);
    if (verdict !== "connect" && statement) this.onOtherHistory(id, statement);

    switch (verdict) {
      case "connect":
        histories.onAccepted(id, logId);
        return self.listing === "unknown" ? "unknown" : "member";
      case "wait":
        return "undecided";
      case "rejectRemoved":
        return "removed";
      case "rejectLog":
        if (!self.isConnected) histories.onLogLost(id);
        return "logReplaced";
      case "separate": {
        histories.onSeparated(id, { logId, isLeader: statement?.hasLeader === true });
        // This status stops a member before 0.9.0, which one restored host alone must not do.
        const mayStop = self.listing === "otherLog" || self.standing === "established";
        return mayStop ? "logReplaced" : "undecided";
      }
      case "standBy":
        divergence.standBy(id);
        if (self.listing !== "unknown" && self.listing !== "removed") {
          histories.onSeparated(id, { logId, isLeader: true });
        }
        return "undecided";
      case "stopForLostLog": {
        const hasHadQuorum = self.historyIds.length > 0;
        const text = statement?.knowsEtcdLog
          ? lostEtcdLogText(name)
          : lostLogText(name, hasHadQuorum);
        ports.fail(new ExcludedError("lostLog", name, text));
        return "undecided";
      }
      case "stopForOtherCluster":
        ports.fail(new ExcludedError("otherCluster", name, otherClusterText(name)));
        return "undecided";
      case "leave":
        ports.onRemoved?.();
        return "undecided";
    }
  }

  /** Whether to accept a frame that a third member has relayed. It names only the sender's log. */
  acceptsRelayed(id: MemberId, logId: number): boolean {
    const listing = this.#parts.directory.determineListing(id, logId);
    if (listing !== "unseen" && listing !== "sameLog") return false;
    if (this.#requiresEtcdLogFrom(id)) return false;

    this.#parts.histories.onAccepted(id, logId);
    return true;
  }

  /** Takes note of a peer that is rejected, because both histories may accept writes. */
  onOtherHistory(id: MemberId, { hasLeader, historyIds, origin, description }: Statement): void {
    const [historyId] = historyIds;
    if (!hasLeader || historyId === undefined) return;

    const known = description ?? {
      members: "members of an earlier release",
      origin: historyIds.length > 1 ? "force" : origin,
      revision: undefined,
    };
    this.#parts.conflicts.onServingPeer(id, { ...known, historyId });
  }

  /** How the peer lists this member. */
  #listingAt(id: MemberId, { logId, statement, rejection }: Greeting, own: Listing): Listing {
    if (rejection === "removed") return "removed";
    if (statement !== undefined) {
      const { origin } = this.#parts.conflicts;
      if (statement.knowsEtcdLog && origin !== "conversion") return "otherLog";
      if (statement.knownLogId === 0) return "unseen";
      return statement.knownLogId === this.#logId ? "sameLog" : "otherLog";
    }

    // An earlier release reveals its listing only in a rejection, which counts until this member
    // accepts that peer's log.
    const hasRejected =
      own !== "sameLog" && this.#parts.divergence.differences.get(id)?.logId === logId;
    return rejection === "logReplaced" || hasRejected ? "otherLog" : "unseen";
  }

  #trackKeptLeader(id: MemberId, { rejection }: Greeting): Self["keptLeader"] {
    const { raft, settings, turns } = this.#context;
    const removal = this.#removals.get(id) ?? { firstTick: turns.tickCount, leaderTick: 0 };
    if (raft.leader !== noMember) removal.leaderTick = turns.tickCount;
    if (rejection === "removed") this.#removals.set(id, removal);
    else this.#removals.delete(id);

    const timeouts = (removal.leaderTick - removal.firstTick) / settings.timing.electionTicks;
    if (timeouts > keptLeaderTimeouts.veryLong) return "veryLong";
    return timeouts > keptLeaderTimeouts.long ? "long" : "briefly";
  }

  /**
   * The logs of etcd have no IDs. Until a converted majority has committed the opening entry, a
   * voter with any other log could elect a member that lacks acknowledged writes:
   * 1. A is converted. B and C still run etcd, and acknowledge a write.
   * 2. B loses its disk, and starts empty. Its vote would elect A.
   * Of two voters, each has every acknowledged write.
   */
  #requiresEtcdLogFrom(peer: MemberId): boolean {
    const { raft, state } = this.#context;
    if (!isConverted(state.current.restored) || state.current.historyId !== undefined) return false;
    const { voters } = raft.latestMembership;
    return voters.length > 2 && voters.includes(peer) && this.#parts.directory.logIdOf(peer) === 0;
  }

  get #hasWrites(): boolean {
    return this.#context.state.current.revision > 1;
  }
}

/** Release 0.10 states no origin, but its converted members are never provisional. */
function mayBeConverted(statement: Statement | undefined): boolean {
  if (statement?.origin !== undefined) return statement.origin === "conversion";
  return statement?.standing !== "provisional";
}
