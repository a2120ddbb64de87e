// Leadership transfer: the successor catches up and then starts an election (thesis 3.10).
import { type MemberId, noMember } from "../base/brand.ts";
import type { Core, LeaderState } from "./core.ts";
import type { Progress } from "./progress.ts";

/** @returns false if `to` cannot lead. Proposals are rejected during a transfer. */
export function beginTransfer(core: Core, leadership: LeaderState, to: MemberId): boolean {
  const peer = leadership.peers.get(to);
  if (peer === undefined || core.isArbiter(to) || !core.membership.voters.includes(to)) {
    return false;
  }

  leadership.transferee = to;
  // Restart the timer: the transfer has a whole election timeout.
  core.electionElapsed = 0;
  peer.resume();
  leadership.appendsDue = true;
  continueTransfer(core, leadership, peer);
  return true;
}

/** Completes the transfer if `peer` is the successor and holds the whole log. */
export function continueTransfer(core: Core, leadership: LeaderState, peer: Progress): void {
  if (peer.id === leadership.transferee && peer.match === core.log.last) {
    sendTimeoutNow(core, leadership, peer);
  }
}

/** Makes `peer` campaign now. The other members ignore their leases for this election. */
export function sendTimeoutNow(core: Core, leadership: LeaderState, peer: Progress): void {
  leadership.isLeaseRevoked = true;
  core.send({ kind: "timeoutNow", from: core.id, to: peer.id, term: core.term });
}

/** Cancels the transfer if the successor was removed. */
export function abandonTransferTo(
  leadership: LeaderState,
  isRemoved: (id: MemberId) => boolean,
): void {
  if (leadership.transferee !== noMember && isRemoved(leadership.transferee)) {
    leadership.transferee = noMember;
  }
}
