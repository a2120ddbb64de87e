// Elections: pre-vote, vote, and the leases that protect a live leader (thesis 3.4, 6.2, 9.6).
import { type MemberId, noMember, Term } from "../base/brand.ts";
import { termMax } from "./config.ts";
import type { Core } from "./core.ts";
import {
  advanceRank,
  hasLeaderTimedOut,
  mayElectEarly,
  mayFailOverEarly,
  scheduleByRank,
  waitsAsArbiter,
  yieldTo,
} from "./failover.ts";
import { becomeLeader } from "./leader.ts";
import { everyVoter } from "./membership.ts";
import type { TimeoutNowMessage, VoteMessage, VoteReplyMessage } from "./message.ts";
import { jointVote } from "./quorum.ts";

/** Counts the election timeout of a member that does not lead. */
export function tickElection(core: Core): void {
  core.electionElapsed++;
  if (hasLeaderTimedOut(core)) beginFailover(core);
  campaignIfDue(core);
}

/** Called when this member has its own evidence that the process of `peer` has exited. */
export function onPeerExited(core: Core, peer: MemberId): void {
  if (!mayFailOverEarly(core, peer)) return;
  beginFailover(core);
  core.setLeader(noMember);
  campaignIfDue(core);
}

/** Called when a peer has shown that it has this member's history, and does not lead. */
export function onPeerNotLeading(core: Core, peer: MemberId): void {
  core.peersAtBoot?.add(peer);
  if (!mayElectEarly(core)) return;

  core.peersAtBoot = undefined;
  scheduleByRank(core);
  campaignIfDue(core);
}

/** A candidate that noticed the loss first gets its response now, and need not ask again. */
function beginFailover(core: Core): void {
  scheduleByRank(core);
  const request = core.deferredPreVote;
  core.deferredPreVote = undefined;
  if (request !== undefined && request.term > core.term) onVote(core, request);
}

function campaignIfDue(core: Core): void {
  if (core.electionElapsed < core.electionTicks) return;
  // A member that may not campaign still forgets the leader, or it would deny others its vote.
  if (mayCampaign(core) && !waitsAsArbiter(core)) campaign(core);
  else core.setLeader(noMember);
}

/** Starts an election, if this member may. */
export function campaign(core: Core): void {
  if (!mayCampaign(core)) return;
  if (core.config.preVote) beginPreVote(core);
  else beginVote(core, { transfer: false });
}

/** The leader hands over to this member: no pre-vote, and leases do not count (thesis 3.10). */
export function onTimeoutNow(core: Core, message: TimeoutNowMessage): void {
  if (core.role !== "follower" || message.from !== core.leader || !mayCampaign(core)) return;
  beginVote(core, { transfer: true });
}

export function mayCampaign(core: Core): boolean {
  if (core.role === "leader" || core.diskStalls) return false;
  return core.promotable && core.term < termMax;
}

function beginPreVote(core: Core): void {
  const isFirstAttempt = core.failover === "waiting";
  startTimer(core);
  if (isFirstAttempt) core.failover = "campaigning";

  core.role = "preCandidate";
  core.setLeader(noMember);
  core.votes.clear();
  core.votes.set(core.id, true);

  requestVotes(core, { pre: true, transfer: false });
  countVotes(core);
}

function beginVote(core: Core, { transfer }: { transfer: boolean }): void {
  startTimer(core);
  core.role = "candidate";
  core.enterTerm(Term(core.term + 1));
  core.vote = core.id;
  core.peersAtBoot = undefined;
  core.setLeader(noMember);
  core.votes.clear();
  requestVotes(core, { pre: false, transfer });
}

function startTimer(core: Core): void {
  core.electionElapsed = 0;
  core.drawElectionTicks();
}

function requestVotes(core: Core, { pre, transfer }: { pre: boolean; transfer: boolean }): void {
  const term = pre ? Term(core.term + 1) : core.term;
  const end = { lastIndex: core.log.last, lastTerm: core.log.lastTerm };
  for (const to of everyVoter(core.membership)) {
    if (to === core.id) continue;
    const message: VoteMessage = { kind: "vote", from: core.id, to, term, pre, transfer, ...end };
    // The term and the log must be durable first: a crash could otherwise shorten the log after
    // votes were granted for the longer one.
    if (pre) core.send(message);
    else core.sendAfterPersist(message);
  }
}

/** Called after each sync, because a candidate counts its own vote only once it is durable. */
export function countOwnVote(core: Core): void {
  if (core.role !== "candidate" || core.votes.has(core.id)) return;
  if (core.durability.term !== core.term || core.durability.vote !== core.id) return;
  core.votes.set(core.id, true);
  countVotes(core);
}

function countVotes(core: Core): void {
  const result = jointVote(core.votes, core.membership);
  if (result === "pending") return;
  if (result === "lost") core.becomeFollower(core.term, noMember);
  else if (core.role === "preCandidate") beginVote(core, { transfer: false });
  else becomeLeader(core);
}

/**
 * Whether a leader's lease holds at this member. While it does, the member ignores vote requests,
 * even of a higher term: a member that cannot hear the leader must not depose it (thesis 4.2.3).
 */
export function holdsLease(core: Core): boolean {
  if (!core.config.checkQuorum) return false;
  if (core.mayHoldLeaseAtBoot && core.now < core.config.electionTicksMin) return true;
  if (core.leader === noMember) return false;
  return core.role === "leader" || core.electionElapsed < core.config.electionTicksMin;
}

/** Handles a vote request. Its term is at least ours; for a real vote it equals ours. */
export function onVote(core: Core, message: VoteMessage): void {
  const { from, pre, lastIndex, lastTerm } = message;
  const hasNoVoteOrLeader = core.vote === noMember && core.leader === noMember;
  // Do not check that the candidate is a voter: its log may hold a newer membership than ours.
  const mayVote = core.vote === from || hasNoVoteOrLeader || (pre && message.term > core.term);
  // A log that lost its end cannot determine whether the candidate's log is newer.
  const hasCompleteLog = core.repair === undefined;
  const granted = hasCompleteLog && mayVote && core.log.isUpToDate({ lastIndex, lastTerm });

  if (granted && !pre) {
    core.vote = from;
    core.resetElectionTimer();
  } else if (granted) {
    yieldTo(core, message);
  } else if (pre) {
    advanceRank(core);
  }

  // A rejection carries our own term, so that a candidate that lags behind can catch up.
  const term = granted ? message.term : core.term;
  core.sendAfterPersist({ kind: "voteReply", from: core.id, to: from, term, pre, granted });
}

/** Sends the current term to a stale candidate, which could otherwise stay locked out. */
export function rejectStaleVote(core: Core, { from, pre }: VoteMessage): void {
  core.sendAfterPersist({
    kind: "voteReply",
    from: core.id,
    to: from,
    term: core.term,
    pre,
    granted: false,
  });
}

export function onVoteReply(core: Core, message: VoteReplyMessage): void {
  const expectedRole = message.pre ? "preCandidate" : "candidate";
  if (core.role !== expectedRole || core.votes.has(message.from)) return;

  // A granted pre-vote carries the term of the vote to come.
  const expectedTerm = message.pre && message.granted ? core.term + 1 : core.term;
  if (message.term !== expectedTerm) return;

  core.votes.set(message.from, message.granted);
  countVotes(core);
}
