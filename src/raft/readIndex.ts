// How a leader finds the index for linearizable reads (thesis 6.4, leases 6.4.1).
import type { LogIndex, MemberId } from "../base/brand.ts";
import type { Core, LeaderState } from "./core.ts";
import type { ReadIndexMessage } from "./message.ts";
import { areQuorum, jointNumber } from "./quorum.ts";
import type { ReadRequest } from "./reads.ts";

/**
 * Handles the reads gathered in this turn: opens a quorum round for them, or responds at once if
 * none is needed. Reads wait until the barrier is committed: before that, a new leader does not
 * know what its predecessors committed.
 *
 * @returns whether heartbeats must be sent to carry the round.
 */
export function openReadRound(core: Core, leadership: LeaderState): boolean {
  const { rounds, log } = core;
  if (log.commit < leadership.barrierIndex) return false;
  const hasReads = rounds.hasGathered;
  const renewsLease = core.config.readMode === "lease" && leadership.heartbeatDue;
  if (!hasReads && !renewsLease) return false;

  if (hasReads && leaseHolds(core, leadership)) {
    respond(core, rounds.takeGathered(), log.commit);
    if (!leadership.heartbeatDue) return false;
  }

  rounds.open({ index: log.commit, tick: timeOf(core) });
  respondToConfirmedRounds(core, leadership);
  return rounds.waiting;
}

/**
 * A peer sends its request after its reads began, so the request's term proves as much as a
 * heartbeat reply. If the peer and the leader are a quorum, as among three voters, no later leader
 * was elected before the reads, and they need no round.
 */
export function takePeerRead(core: Core, leadership: LeaderState, message: ReadIndexMessage): void {
  const { from, term, requestId } = message;
  const { commit } = core.log;
  const isConfirmed = term === core.term && areQuorum([core.id, from], core.membership);
  if (isConfirmed && commit >= leadership.barrierIndex) {
    respond(core, [{ from, requestId }], commit);
  } else {
    core.rounds.gather({ from, requestId });
  }
}

const timeOf = ({ time, now }: Core): number => time ?? now;

/**
 * Followers that acknowledged a round reject other candidates for `electionTicksMin` of their
 * ticks. The leader counts two ticks less, because the first and the last one may be incomplete.
 */
function leaseHolds(core: Core, { leaseTick, isLeaseRevoked }: LeaderState): boolean {
  if (core.config.readMode !== "lease" || isLeaseRevoked) return false;
  return timeOf(core) - leaseTick <= core.config.electionTicksMin - 2;
}

/** `from` has acknowledged the heartbeat of round `readId`. */
export function confirmReads(
  core: Core,
  leadership: LeaderState,
  { from, readId }: { from: MemberId; readId: number },
): void {
  const before = leadership.ackedReadRounds.get(from) ?? 0;
  if (readId <= before || readId > core.rounds.lastId) return;

  leadership.ackedReadRounds.set(from, readId);
  if (core.rounds.waiting) respondToConfirmedRounds(core, leadership);
}

function respondToConfirmedRounds(core: Core, leadership: LeaderState): void {
  leadership.ackedReadRounds.set(core.id, core.rounds.lastId);
  const confirmed = jointNumber(leadership.ackedReadRounds, core.membership);
  for (const round of core.rounds.confirm(confirmed)) {
    leadership.leaseTick = Math.max(leadership.leaseTick, round.sentTick);
    respond(core, round.requests, round.index);
  }
}

function respond(core: Core, requests: readonly ReadRequest[], index: LogIndex): void {
  for (const { from, requestId } of requests) {
    if (from === core.id) {
      core.outbox.readStates.push({ requestId, index });
    } else {
      core.send({
        kind: "readIndexReply",
        from: core.id,
        to: from,
        term: core.term,
        requestId,
        index,
      });
    }
  }
}
