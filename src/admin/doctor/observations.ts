// What the members' reports show about one member or link. A report that is missing shows nothing.

import { parseRepairedPart } from "../../protocol/repairText.ts";
import type { MemberState, Members, Status } from "./memberState.ts";

export type Observation = "yes" | "no" | "unknown";

const noLeader = "0";

export const hasLeader = ({ status }: MemberState): boolean =>
  status !== undefined && status.leader !== noLeader;

const isRepairError = (text: string): boolean => parseRepairedPart(text) !== undefined;

export const cannotVote = ({ writeObstacle, errors }: Status): boolean =>
  writeObstacle === "disk stalled" || writeObstacle === "disk full" || errors.some(isRepairError);

/** Whether `from` reports a link to `to`, which may be relayed. */
function observeLink(from: MemberState, to: MemberState): Observation {
  const state = from.status?.links[to.id]?.state;
  if (state === undefined) return "unknown";
  return state === "down" ? "no" : "yes";
}

/** The report of either end is enough, since both use the same connection. */
export function observeDirectLink(a: MemberState, b: MemberState): Observation {
  if (a === b) return "yes";

  const links = [a.status?.links[b.id], b.status?.links[a.id]].flatMap((link) => link ?? []);
  if (links.length === 0) return "unknown";
  return links.every(({ state }) => state === "direct") ? "yes" : "no";
}

/** A member remembers its leader for a moment after it has lost the link. */
const isFollowed = (member: MemberState, members: Members): boolean =>
  members.some((peer) => peer.status?.leader === member.id && observeLink(peer, member) !== "no");

/** Whether a member that has responded is in contact with this one, which is therefore running. */
export const isReachedByPeer = (member: MemberState, members: Members): boolean =>
  isFollowed(member, members) || members.some((peer) => observeLink(peer, member) === "yes");

/** The leader's report; undefined if it was not reached, or does not report that. */
export const acceptsEntries = ({ id }: MemberState, members: Members): boolean | undefined =>
  members.map(({ status }) => status?.acceptingPeers?.[id]).find((one) => one !== undefined);

/** The leader has a link to the member, but gets no acknowledgements. */
export const isStuck = (member: MemberState, members: Members): boolean =>
  members.some(
    (leader) =>
      leader.status?.acceptingPeers?.[member.id] === false && observeLink(leader, member) === "yes",
  );

/** Whether the member stores the entries of a leader that a responding member knows. */
export function observeAvailability(member: MemberState, members: Members): Observation {
  const { status } = member;
  if (status !== undefined && (!hasLeader(member) || cannotVote(status))) return "no";
  if (!members.some(hasLeader)) return "no";
  // A leader whose disk fails hands over to any voter that could take its place.
  if (isFollowed(member, members)) return "yes";

  // A partitioned leader may not know of its successor yet.
  const leaderIds = status ? [status.leader] : members.map((one) => one.status?.leader);
  const reports = members
    .filter((leader) => leader !== member && leaderIds.includes(leader.id))
    .map((leader) => observeReplication(leader, member));

  if (reports.includes("yes")) return "yes";
  if (reports.length > 0 && !reports.includes("unknown")) return "no";
  return status === undefined || status.lacksReadiness ? "unknown" : "yes";
}

function observeReplication(leader: MemberState, member: MemberState): Observation {
  if (observeLink(leader, member) === "no") return "no";

  const accepts = leader.status?.acceptingPeers?.[member.id];
  if (accepts === undefined) return "unknown";
  return accepts ? "yes" : "no";
}
