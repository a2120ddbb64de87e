// Detects the loss of a quorum, so that requests that require a leader fail instead of waiting.
import type { MemberId } from "../../base/brand.ts";
import type { Log } from "../../base/ports.ts";
import type { RaftNode } from "../../raft/node.ts";
import { jointVote } from "../../raft/quorum.ts";
import type { PeerLink } from "../peer/link.ts";

export interface QuorumLossParts {
  readonly raft: RaftNode;
  readonly link: PeerLink;
  readonly log: Log;
  readonly onBegin: () => void;
}

export class QuorumLoss {
  readonly #parts: QuorumLossParts;
  #isQuorumLost = false;

  constructor(parts: QuorumLossParts) {
    this.#parts = parts;
  }

  get isQuorumLost(): boolean {
    return this.#isQuorumLost;
  }

  /** False if a write cannot commit: neither another leader nor a quorum of voters is connected. */
  get mayReachQuorum(): boolean {
    const { raft, link } = this.#parts;
    return (raft.role !== "leader" && link.connected(raft.leader)) || this.#canElect();
  }

  /** @param isLeaderLost whether there has been no leader for a while. */
  update(isLeaderLost: boolean): void {
    const isQuorumLost = isLeaderLost && !this.#canElect();
    if (isQuorumLost === this.#isQuorumLost) return;

    this.#isQuorumLost = isQuorumLost;
    if (isQuorumLost) this.#parts.onBegin();
    const message = isQuorumLost
      ? "quorum lost: too few members are connected; rejecting requests that require a leader"
      : "quorum restored: enough members are connected again";
    this.#parts.log.warn(message, {});
  }

  #canElect(): boolean {
    const { raft, link } = this.#parts;
    const { latestMembership } = raft;
    const ids = [...latestMembership.voters, ...latestMembership.outgoing];
    const isReachable = (id: MemberId): boolean => id === raft.status().id || link.connected(id);
    const votes = new Map(ids.map((id) => [id, isReachable(id)]));
    return jointVote(votes, latestMembership) === "won";
  }
}
