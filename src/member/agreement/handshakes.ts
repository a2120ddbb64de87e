// Collects the facts for the verdict on a peer's handshake (verdict.ts), and carries it out.

import { type MemberId, noMember } from "../../base/brand.ts";
import { lostLogText, otherClusterText } from "../../protocol/agreementText.ts";
import type { MemberContext } from "../context.ts";
import type { MemberDirectory } from "../membership/memberDirectory.ts";
import type { PeerStatus } from "../peer/link.ts";
import type { Divergence } from "./divergence.ts";
import type { HistoryChecks } from "./historyChecks.ts";
import {
  type Listing,
  type Party,
  type Peer,
  type Self,
  standingOf,
  verdictOn,
} from "./verdict.ts";

/** What a member says about itself in a handshake with one peer. */
export interface Statement extends Omit<Party, "listing"> {
  /** The ID of the log with which it knows that peer; 0 for none. */
  readonly knownLogId: number;
}

/** What a peer's request or response contains. */
export interface Greeting {
  /** 0 if it reports none. */
  readonly logId: number;
  /** Releases before 0.9.2 make none. */
  readonly statement?: Statement | undefined;
  /** Set if it is a response that rejects this member for one of these reasons. */
  readonly rejection?: Extract<PeerStatus, "removed" | "logReplaced"> | undefined;
}

/** A member must stop because of what a peer has said. Its data and keys are unchanged. */
export class ExcludedError extends Error {
  override readonly name = "ExcludedError";
  readonly reason: "lostLog" | "otherCluster";

  constructor(reason: ExcludedError["reason"], message: string) {
    super(message);
    this.reason = reason;
  }
}

interface Parts {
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
  /** For each peer that keeps reporting this member's removal: the first tick, and the last with a leader. */
  readonly #removals = new Map<MemberId, { readonly firstTick: number; leaderTick: number }>();

  constructor(context: MemberContext, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
    this.#logId = context.identity.attributes?.logId ?? 0;
  }

  statementFor(peer: MemberId): Statement {
    const { identity, raft, state } = this.#context;
    const { directory } = this.#parts;
    const origin = state.current.restored === undefined ? "empty" : "restore";
    const standing = standingOf({
      origin: identity.isImported ? "import" : origin,
      isLogCommitted: directory.get(identity.id)?.logId === this.#logId,
      includesPeer: directory.isRemoved(peer) || Boolean(directory.get(peer)?.logId),
      hasWrites: this.#hasWrites,
    });
    return {
      standing,
      hasLeader: raft.leader !== noMember,
      historyIds: state.current.historyIds.slice(0, historyIdsMax),
      knownLogId: directory.logIdOf(peer),
    };
  }

  /** Call it for each request and each response of a peer of this cluster. It may stop the member. */
  onGreeting(id: MemberId, greeting: Greeting): PeerStatus {
    const { ports } = this.#context;
    const { directory, histories } = this.#parts;
    const { logId, statement } = greeting;
    const self = {
      ...this.statementFor(id),
      listing: directory.listingOf(id, logId),
      hasWrites: this.#hasWrites,
      isConnected: ports.link.connected(id),
      keptLeader: this.#keptLeader(id, greeting),
    };
    const listing = this.#listingAt(id, greeting, self.listing);
    const peer: Peer = statement ? { ...statement, listing } : { listing };
    const name = directory.get(id)?.name || id.toString(16);
    switch (verdictOn(self, peer)) {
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
      case "stopForLostLog": {
        const hasHadQuorum = self.historyIds.length > 0;
        ports.fail(new ExcludedError("lostLog", lostLogText(name, hasHadQuorum)));
        return "undecided";
      }
      case "stopForOtherCluster":
        ports.fail(new ExcludedError("otherCluster", otherClusterText(name)));
        return "undecided";
      case "leave":
        ports.onRemoved?.();
        return "undecided";
    }
  }

  /** Whether to accept a frame that a third member has relayed. It names only the sender's log. */
  acceptsRelayed(id: MemberId, logId: number): boolean {
    const listing = this.#parts.directory.listingOf(id, logId);
    if (listing !== "unseen" && listing !== "sameLog") return false;
    this.#parts.histories.onAccepted(id, logId);
    return true;
  }

  /** How the peer lists this member. */
  #listingAt(id: MemberId, { logId, statement, rejection }: Greeting, own: Listing): Listing {
    if (rejection === "removed") return "removed";
    if (statement !== undefined) {
      if (statement.knownLogId === 0) return "unseen";
      return statement.knownLogId === this.#logId ? "sameLog" : "otherLog";
    }
    // An earlier release reveals it only in a rejection, which counts until its log is accepted here.
    const hasRejected =
      own !== "sameLog" && this.#parts.divergence.differences.get(id)?.logId === logId;
    return rejection === "logReplaced" || hasRejected ? "otherLog" : "unseen";
  }

  #keptLeader(id: MemberId, { rejection }: Greeting): Self["keptLeader"] {
    const { raft, settings, turns } = this.#context;
    const removal = this.#removals.get(id) ?? { firstTick: turns.tickCount, leaderTick: 0 };
    if (raft.leader !== noMember) removal.leaderTick = turns.tickCount;
    if (rejection === "removed") this.#removals.set(id, removal);
    else this.#removals.delete(id);
    const timeouts = (removal.leaderTick - removal.firstTick) / settings.timing.electionTicks;
    if (timeouts > keptLeaderTimeouts.veryLong) return "veryLong";
    return timeouts > keptLeaderTimeouts.long ? "long" : "briefly";
  }

  get #hasWrites(): boolean {
    return this.#context.state.current.revision > 1;
  }
}
