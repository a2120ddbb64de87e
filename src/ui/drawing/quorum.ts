// Explains which members cannot write, and why.
import type { Scene, SceneMember } from "../../protocol/inspect/scene.ts";
import { listNames } from "../text/memberNames.ts";
import { describeMemberStatus, describeWriteObstacle, findSceneLeader, isCut } from "./story.ts";

/** Returns sentences. A missing quorum is reported even if no client tries to write. */
export function explainWriteObstacles(scene: Scene): readonly string[] {
  const reporting = scene.members.filter(isReporting);
  const cutOff = reporting.filter((member) => lacksQuorum(scene, member));

  const sentences = reporting.flatMap((member) => {
    const isExplained = cutOff.includes(member) && hasStalledCommits(member);
    const obstacle = isExplained ? undefined : describeWriteObstacle(member);
    return obstacle ? `${member.name} ${obstacle}.` : [];
  });
  const others = reporting.filter((member) => !cutOff.includes(member));
  sentences.push(...others.flatMap((member) => explainMissingLeader(scene, member) ?? []));
  if (cutOff.length === 0) return sentences;

  const names = listNames(cutOff);
  const isOne = cutOff.length === 1;
  const state = reporting.some((member) => reachesMajority(scene, member))
    ? `${isOne ? "is" : "are"} cut off from the majority`
    : `${isOne ? "has" : "have"} no quorum and cannot write`;
  return [`${names} ${state}.`, ...sentences];
}

/** Names the members that are not up, in one sentence for each state. */
export function describeAbsentMembers({ members }: Scene): readonly string[] {
  const absent = members.filter(({ health }) => health !== "up");
  const groups = Map.groupBy(absent, (member) =>
    member.isUnstarted ? "not started yet" : describeMemberStatus(member),
  );
  return [...groups].map(
    ([state, group]) => `${listNames(group)} ${group.length === 1 ? "is" : "are"} ${state}.`,
  );
}

/** A member that reaches a majority still needs its own link to the leader. */
function explainMissingLeader(scene: Scene, member: SceneMember): string | undefined {
  const leader = findSceneLeader(scene);
  if (leader === undefined) return undefined;

  const effect = "so it serves no writes and no linearizable reads";
  if (!reaches(scene, member, leader)) {
    return `${member.name} is cut off from the leader ${leader.name}, ${effect}.`;
  }
  return member.lacksLeader ? `${member.name} reports no leader, ${effect}.` : undefined;
}

/** Explains etcd's error "unhealthy cluster" for a change of the membership. */
export function explainRefusedChange(scene: Scene): string {
  const refusal =
    "The cluster refused the change, because too few members would be active for a quorum.";
  const leader = findSceneLeader(scene);
  if (leader === undefined) return refusal;

  const unreached = scene.members.filter((one) => !one.isLearner && !reaches(scene, leader, one));
  if (unreached.length === 0) return refusal;
  return `${refusal} The leader does not reach ${listNames(unreached)}.`;
}

/** Whether the scene has the member's own current report. */
export const isReporting = ({ health, indirect }: SceneMember): boolean =>
  health === "up" && !indirect;

const hasStalledCommits = ({ storage }: SceneMember): boolean =>
  storage?.obstacle === "commit stalled";

/** A member that reaches few others can still write through a leader that reaches enough. */
export function lacksQuorum(scene: Scene, member: SceneMember): boolean {
  if (reachesMajority(scene, member)) return false;

  const leader = findSceneLeader(scene);
  return hasStalledCommits(member) || leader === undefined || !reaches(scene, member, leader);
}

export function reachesMajority(scene: Scene, member: SceneMember): boolean {
  const voters = scene.members.filter(
    ({ raft, isLearner }) => !isLearner && raft?.role !== "learner",
  );
  return voters.filter((voter) => reaches(scene, member, voter)).length > voters.length / 2;
}

export function reaches(scene: Scene, { id, routes }: SceneMember, peer: SceneMember): boolean {
  if (peer.health === "down" || peer.health === "paused") return false;

  const route = routes?.[peer.id]?.state;
  if (peer.id === id || route === "relayed") return true;

  const hasCut = isCut(scene, { from: id, to: peer.id }) || isCut(scene, { from: peer.id, to: id });
  return !hasCut && route !== "down";
}
