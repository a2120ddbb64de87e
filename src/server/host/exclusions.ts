// Decides what a member does when a peer rejects it as removed, or as having lost its data. That peer may
// itself be a host that a restore has missed, and must then not stop the members that have a quorum.

import { type MemberId, noMember } from "../../base/brand.ts";
import type { Member } from "../../member/member.ts";
import type { PeerStatus } from "../../member/peer/link.ts";
import type { Exclusion } from "../transport/handshake.ts";

export class Exclusions {
  readonly #member: () => Member;
  readonly #logId: number;
  /** The log IDs of the peers that know this member with another log. */
  readonly #foreignLogIds = new Map<MemberId, number>();

  constructor(member: () => Member, logId: number) {
    this.#member = member;
    this.#logId = logId;
  }

  /** Decides about a peer that connects. */
  readonly peerStatus = (peer: MemberId, logId: number): PeerStatus => {
    const { directory, divergence, raftStatus } = this.#member().internals;
    if (directory.isRemoved(peer)) return raftStatus.leader === noMember ? "undecided" : "removed";
    if (this.#foreignLogIds.get(peer) === logId)
      return this.#isAccepted ? "logReplaced" : "undecided";
    // A peer that began with other data may have been restored again, from the right file.
    if (divergence.differences.get(peer)?.index === 0) directory.forgetReportedLogId(peer);
    return directory.peerStatus(peer, logId);
  };

  onRejected(reason: Exclusion, peer: MemberId, peerLogId: number): "stop" | "continue" {
    const { directory, divergence, applier } = this.#member().internals;
    // That peer has a quorum, as after --force-new-cluster. Continuing would leave two clusters.
    if (reason === "removed") return "stop";
    if (!this.#isAccepted && applier.restored === undefined) return "stop";
    this.#foreignLogIds.set(peer, peerLogId);
    // The peer has never voted in this history, so it may still be restored and join.
    directory.forgetReportedLogId(peer, peerLogId);
    divergence.set(peer, { index: 0, isLeader: false });
    return "continue";
  }

  /** Whether a quorum has committed the ID of this member's log. */
  get #isAccepted(): boolean {
    const { id, internals } = this.#member();
    return internals.directory.get(id)?.logId === this.#logId;
  }
}
