// Derives whether a cluster has a quorum and how many failures it tolerates, as far as is known.

import { majorityOf } from "../../raft/quorum.ts";
import type { Problem } from "./comparison.ts";
import type { Members } from "./memberState.ts";
import {
  cannotVote,
  hasLeader,
  isReachedByPeer,
  isStuck,
  type Observation,
  observeAvailability,
  observeDirectLink,
} from "./observations.ts";
import { see } from "./runbooks.ts";

export type Tolerance = {
  /** Whether the cluster has a quorum, possibly among members that have not responded. */
  readonly hasQuorum: Observation;
  /**
   * How many more voters are known to be dispensable, whichever they are. It is -1 if the members
   * that have responded have no quorum.
   */
  readonly failuresTolerated: number;
  /** Whether that number could be higher if everything had been checked. */
  readonly mayTolerateMore: boolean;
};

const resolveRemedy = `Resolve the problems of the voters below. ${see("faults")}`;
const reconnectRemedy = `First start or reconnect the other voters, which loses nothing. ${see("restart")}`;
const lossCheck =
  'To check that the others are lost, run "quorlet doctor" on each of their hosts, or confirm that the host is off. If one of them has a leader, repair the network instead, because a recovery would split the cluster.';

/** The recoveries, beginning with the one that loses the fewest writes. */
const recoveries =
  'If a majority cannot return, continue with the survivor that has the newest log, which loses only the writes that it had not received: follow "The majority" in the recovery guide. Restore a backup or a snapshot only if no member has its data.';

function classifyVoters(members: Members): {
  readonly voters: Members;
  readonly available: Members;
  readonly possiblyAvailable: Members;
  readonly silent: Members;
} {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return {
    voters,
    available: voters.filter((voter) => observeAvailability(voter, members) === "yes"),
    possiblyAvailable: voters.filter((voter) => observeAvailability(voter, members) !== "no"),
    silent: voters.filter(({ status, isWaiting }) => status === undefined && !isWaiting),
  };
}

export function assessTolerance(members: Members): Tolerance {
  const { voters, available, possiblyAvailable, silent } = classifyVoters(members);
  const quorum = majorityOf(voters.length);

  if (possiblyAvailable.length < quorum) {
    // Without a leader, the member list may be outdated, so one silent voter may have a quorum.
    const mayServeElsewhere = members.some(hasLeader)
      ? silent.filter((voter) => !isReachedByPeer(voter, members)).length >= quorum
      : silent.length > 0 || voters.length === 0;
    const hasQuorum = mayServeElsewhere ? "unknown" : "no";
    return { hasQuorum, failuresTolerated: -1, mayTolerateMore: mayServeElsewhere };
  }

  const least = computeTolerance(available, quorum, ["yes"]);
  const most = computeTolerance(possiblyAvailable, quorum, ["yes", "unknown"]);
  return {
    hasQuorum: available.length >= quorum ? "yes" : "unknown",
    failuresTolerated: least,
    mayTolerateMore: most > least,
  };
}

/**
 * Returns a lower bound on the tolerated failures. After any f failures, one of the f + 1 best
 * connected voters remains, and has lost at most f of its direct links.
 *
 * @param counted the observations for which a link counts as direct.
 */
function computeTolerance(voters: Members, quorum: number, counted: Observation[]): number {
  // Each count includes the voter itself, as the quorum does.
  const directLinkCounts = voters
    .map((a) => voters.filter((b) => counted.includes(observeDirectLink(a, b))).length)
    .sort((a, b) => b - a);
  const tolerated = directLinkCounts.findLastIndex((count, failures) => count - failures >= quorum);
  return Math.max(0, tolerated);
}

export function* quorumProblems(members: Members, tolerance: Tolerance): Generator<Problem> {
  if (tolerance.failuresTolerated >= 0) return;

  const { voters, available, possiblyAvailable, silent } = classifyVoters(members);
  const isConverting = voters.some(({ awaitsConversion }) => awaitsConversion);
  const hasFaultyVoter = voters.some(
    (voter) => (voter.status && cannotVote(voter.status)) || isStuck(voter, members),
  );

  const steps = [isConverting || hasFaultyVoter ? resolveRemedy : reconnectRemedy];
  if (!members.some(hasLeader) && !isConverting) {
    if (silent.length > 0) steps.push(lossCheck);
    // A waiting voter may have lost its data.
    if (voters.some(({ status }) => status === undefined)) steps.push(recoveries);
  }
  const remedy = steps.join(" ");

  if (tolerance.hasQuorum === "no") {
    const bound = possiblyAvailable.length > available.length ? "at most " : "";
    const problem = `There is no quorum: ${bound}${possiblyAvailable.length} of ${voters.length} voters are available.`;
    yield { problem, remedy };
  } else {
    const responding = members.filter(({ status, isWaiting }) => status !== undefined || isWaiting);
    const problem = `The members that responded (${listNames(responding)}) have no quorum. It is unknown whether the others (${listNames(silent)}) serve elsewhere.`;
    yield { problem, remedy };
  }
}

const listNames = (members: Members): string => members.map(({ name }) => name).join(", ");
