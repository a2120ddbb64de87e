// Orders the first election after a leader is lost or a whole cluster starts, so that it needs no
// random delay. These rules decide only when pre-votes are sent; safety does not depend on them
// (docs/internals/failover.md).
//
// When their leader stickiness ends, the voters start a pre-vote in order of their IDs, and the
// first starts immediately. Four rules, here and in election.ts, help this attempt to succeed:
// - A voter remembers the last pre-vote request that it ignored, and responds when its own
//   stickiness ends. Any message from the leader discards the request.
// - A voter that grants a pre-vote postpones its own campaign by half an election timeout, once.
// - A voter that rejects a pre-vote because its own log is newer campaigns one tick earlier.
// - Of two simultaneous pre-candidates, the one with the older log withdraws. With equal logs, the
//   one with the higher ID does.
//
// An arbiter lets the others make a second attempt before it campaigns. The exception is a pre-vote
// that it had to reject, since its own log may then be the only one that can win: it takes the last
// place in the order, unless it can grant another pre-vote before.
import { type MemberId, noMember } from "../base/brand.ts";
import type { Core } from "./core.ts";
import { everyVoter } from "./membership.ts";
import type { VoteMessage } from "./message.ts";

/** The ticks of two members are not aligned, so two ticks keep them at least one tick apart. */
const ticksPerRank = 2;
/** An arbiter waits this many more election timeouts: the length of the longest random one. */
const arbiterDelayTimeouts = 2;

/**
 * Whether evidence that `peer` has exited may end this member's leader stickiness early. Without
 * pre-vote, one member's false evidence would depose the leader. Lease reads rely on the full
 * election timeout.
 */
export function mayFailOverEarly(core: Core, peer: MemberId): boolean {
  if (core.role !== "follower" || core.leader !== peer) return false;
  return core.config.preVote && core.config.readMode !== "lease";
}

/**
 * Whether a member that has just started may skip its election timeout. A majority is not enough:
 * the missing voter could be the leader, or the one that knows that this member has the wrong data.
 * With lease reads, the member may have granted a lease before it restarted.
 */
export function mayElectEarly({ config, id, membership, peersAtBoot }: Core): boolean {
  if (peersAtBoot === undefined || !config.electsEarly || !config.preVote) return false;
  if (config.readMode === "lease") return false;
  return everyVoter(membership).every((voter) => voter === id || peersAtBoot.has(voter));
}

/** Whether the leader has now been silent for exactly one election timeout. */
export function hasLeaderTimedOut({ config, leader, electionElapsed }: Core): boolean {
  return config.preVote && leader !== noMember && electionElapsed === config.electionTicksMin;
}

/**
 * Replaces the random election timeout: the remaining voters campaign in order of their IDs,
 * arbiters last.
 */
export function scheduleByRank(core: Core): void {
  const others = core.membership.voters.filter((id) => id !== core.leader && id !== core.id);
  // IDs have 64 bits, so the offset sorts every arbiter after the other voters.
  const sortKey = (id: MemberId): bigint => (core.isArbiter(id) ? id + 2n ** 64n : id);
  const rank = others.filter((id) => sortKey(id) < sortKey(core.id)).length;

  core.electionTicks = core.electionElapsed + ticksPerRank * rank;
  core.failover = "waiting";
  core.hasRejectedPreVote = false;
}

/** Whether this member is an arbiter that must wait beyond its election timeout. */
export function waitsAsArbiter(core: Core): boolean {
  const { config, failover, hasRejectedPreVote, electionElapsed, electionTicks } = core;
  if (!config.isArbiter || (failover === "waiting" && hasRejectedPreVote)) return false;
  return electionElapsed < electionTicks + arbiterDelayTimeouts * config.electionTicksMin;
}

/** Avoids a split vote with a pre-candidate that this member has just supported. */
export function yieldTo(core: Core, { from, lastIndex, lastTerm }: VoteMessage): void {
  if (core.failover === "waiting") {
    // Only once, since the candidate may be unable to win.
    core.failover = "yielded";
    core.electionTicks += Math.ceil(core.config.electionTicksMin / 2);
  } else if (core.failover === "campaigning") {
    const hasNewerLog = lastTerm > core.log.lastTerm || lastIndex > core.log.last;
    if (hasNewerLog || from < core.id) core.becomeFollower(core.term, noMember);
  }
}

/** A pre-candidate was rejected and may fail, so this member campaigns earlier. */
export function advanceRank(core: Core): void {
  if (core.failover !== "waiting") return;
  // A voter that can win has rejected this candidate too, so it still campaigns before the arbiter.
  core.electionTicks -= core.config.isArbiter && !core.hasRejectedPreVote ? ticksPerRank : 1;
  core.hasRejectedPreVote = true;
}
