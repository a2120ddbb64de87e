// Derives the leader, the state of each member and the partitions from scenes.

import type { WriteObstacle } from "../../base/writeObstacle.ts";
import type { Link, Scene, SceneMember } from "../../protocol/inspect/scene.ts";

/** The time in which one member led in one term. */
export interface LeaderTerm {
  readonly name: string;
  readonly term: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** `disk` is the state of the disk, if that is the cause. A partition also stalls commits. */
const obstacleTexts: Readonly<Record<WriteObstacle, { disk?: string; long: string }>> = {
  "disk full": { disk: "full", long: "has a full disk" },
  "disk stalled": { disk: "not responding", long: "has a disk that does not complete writes" },
  "store backlog full": { disk: "slow", long: "applies no writes until its store has caught up" },
  "commit stalled": { long: "has writes that do not commit" },
  "log repair": { disk: "log repair", long: "has a log that is being repaired" },
};

/** A member of a later release may report an obstacle that this one does not know. */
export const describeDiskFault = (obstacle: WriteObstacle | undefined): string | undefined =>
  obstacle && (obstacleTexts[obstacle] ?? { disk: obstacle }).disk;

/** Returns a phrase such as "has a full disk", or undefined if nothing prevents writes. */
export const describeWriteObstacle = ({ storage }: SceneMember): string | undefined =>
  storage?.obstacle && (obstacleTexts[storage.obstacle]?.long ?? `reports: ${storage.obstacle}`);

/** The term in which the member is the leader, by its own report or by that of a peer. */
export const leaderTermOf = ({ raft, indirect }: SceneMember): number | undefined =>
  raft?.role === "leader" ? raft.term : indirect?.leaderInTerm;

/** A leader that is partitioned may not know of its successor yet: the highest term counts. */
export function findSceneLeader({ members }: Scene): SceneMember | undefined {
  return members
    .filter((member) => member.health === "up" && leaderTermOf(member) !== undefined)
    .sort((a, b) => (leaderTermOf(b) ?? 0) - (leaderTermOf(a) ?? 0))[0];
}

/** One word for a member: its role, or why it has none. */
export function describeMemberStatus({ health, raft, indirect, isIsolated }: SceneMember): string {
  if (health === "silent") return "unreachable";
  if (indirect?.leaderInTerm !== undefined) return "leader";
  if (health !== "up" || raft === undefined) return health;
  if (isIsolated) return "isolated";
  return raft.role === "preCandidate" ? "pre-vote" : raft.role;
}

export const isCut = ({ cuts }: Scene, { from, to }: Link): boolean =>
  cuts.some((cut) => cut.from === from && cut.to === to);

/** Position of the last scene up to a time, or of the first one. */
export const positionAt = (scenes: readonly Scene[], atMs: number): number =>
  Math.max(
    0,
    scenes.findLastIndex((scene) => scene.atMs <= atMs),
  );

export function collectLeaderTerms(scenes: readonly Scene[]): readonly LeaderTerm[] {
  const leaderTerms: LeaderTerm[] = [];
  let open: (Omit<LeaderTerm, "toMs"> & { toMs: number }) | undefined;
  for (const scene of scenes) {
    const leader = findSceneLeader(scene);
    if (open !== undefined) open.toMs = scene.atMs;
    const term = leader && leaderTermOf(leader);
    if (leader === undefined || term === undefined) {
      open = undefined;
    } else if (term !== open?.term) {
      open = { name: leader.name, term, fromMs: scene.atMs, toMs: scene.atMs };
      leaderTerms.push(open);
    }
  }
  return leaderTerms;
}

/** Lists the partitioned links, as in "m1 ↔ m2, m1 → m3". */
export function cutsText(scene: Scene): string {
  const texts = scene.members.flatMap((a, i) =>
    scene.members.flatMap((b, j) => {
      if (!isCut(scene, { from: a.id, to: b.id })) return [];
      if (!isCut(scene, { from: b.id, to: a.id })) return [`${a.name} → ${b.name}`];
      return i < j ? [`${a.name} ↔ ${b.name}`] : [];
    }),
  );
  return texts.join(", ");
}
