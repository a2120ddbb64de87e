// Derives the leader and the cluster events from consecutive scenes.
import type { Link, Scene, SceneMember } from "../../server/inspect/scene.ts";

export interface ClusterEvent {
  /** Position of the scene that first shows it. */
  readonly position: number;
  readonly atMs: number;
  /** Whether it happened at an unknown time before `atMs`. */
  readonly isTimeUpperBound?: boolean;
  readonly text: string;
  readonly tone: "good" | "warn" | "bad";
}

/** The time in which one member led in one term. */
export interface LeaderTerm {
  readonly name: string;
  readonly term: number;
  readonly fromMs: number;
  readonly toMs: number;
}

interface EventSummary extends Pick<ClusterEvent, "text" | "tone" | "isTimeUpperBound"> {
  /** The time of the event, if it is known to precede its scene. */
  readonly atMs?: number;
  /** The new term, if the event is the result of an election. */
  readonly term?: number;
}

/** `disk` is the state of the disk, if that is the cause. A partition also stalls commits. */
const obstacleTexts: Readonly<Record<string, { disk?: string; long: string } | undefined>> = {
  "disk full": { disk: "full", long: "has a full disk" },
  "disk stalled": { disk: "not responding", long: "has a disk that does not complete writes" },
  "store backlog full": { disk: "slow", long: "applies no writes until its store has caught up" },
  "commit stalled": { long: "has writes that do not commit" },
};

export const describeDiskFault = (obstacle: string | undefined): string | undefined =>
  obstacle && (obstacleTexts[obstacle] ?? { disk: obstacle }).disk;

/** Returns a phrase such as "has a full disk", or undefined if nothing prevents writes. */
export const describeWriteObstacle = ({ storage }: SceneMember): string | undefined =>
  storage?.obstacle && (obstacleTexts[storage.obstacle]?.long ?? `reports: ${storage.obstacle}`);

/** The term in which the member is the leader, by its own report or by that of a peer. */
export const leaderTermOf = ({ raft, indirect }: SceneMember): number | undefined =>
  raft?.role === "leader" ? raft.term : indirect?.leaderInTerm;

const healthTexts = {
  up: { text: "recovered", tone: "good" },
  paused: { text: "is paused", tone: "warn" },
  down: { text: "is down", tone: "bad" },
  silent: { text: "is unreachable", tone: "bad" },
} as const;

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

/** Scenes never change, so each is compared with the one before it only once. */
const cachedEvents = new WeakMap<Scene, readonly EventSummary[]>();

export function deriveClusterEvents(scenes: readonly Scene[]): readonly ClusterEvent[] {
  // Only the leader knows when it was elected, and its report may arrive after that of a peer.
  const electedAtMs = new Map<number | undefined, number>();
  for (const member of scenes.flatMap(({ members }) => members)) {
    if (member.electedAtMs !== undefined) electedAtMs.set(leaderTermOf(member), member.electedAtMs);
  }

  const reportedTerms = new Set<number>();
  let latestMs = 0;
  const events = scenes.flatMap((scene, position) => {
    const before = scenes[position - 1];
    const added =
      cachedEvents.get(scene) ??
      eventsBetween(before ?? withoutRaftState(scene), scene).map((one) =>
        before ? one : { ...one, isTimeUpperBound: true },
      );
    cachedEvents.set(scene, added);

    return added.flatMap(({ term, ...one }) => {
      if (term === undefined) {
        if (!one.isTimeUpperBound) latestMs = Math.max(latestMs, one.atMs ?? scene.atMs);
        return { atMs: scene.atMs, ...one, position };
      }
      if (reportedTerms.has(term)) return [];
      reportedTerms.add(term);

      // The causes of an election are dated when they were seen, which may be after its end.
      const electedMs = electedAtMs.get(term);
      if (!electedMs) return { ...one, position, atMs: scene.atMs };
      return { ...one, position, atMs: Math.max(electedMs, latestMs), isTimeUpperBound: false };
    });
  });

  return events.sort((a, b) => a.atMs - b.atMs);
}

const withoutRaftState = (scene: Scene): Scene => ({
  ...scene,
  members: scene.members.map(({ id, name, health }) => ({ id, name, health, raft: undefined })),
});

function eventsBetween(before: Scene, now: Scene): EventSummary[] {
  const added = now.members.flatMap((member) =>
    memberEvents(
      before.members.find(({ id }) => id === member.id),
      member,
    ),
  );
  for (const { id, name } of before.members) {
    if (!now.members.some((member) => member.id === id)) {
      added.push({ text: `${name} was removed`, tone: "warn" });
    }
  }

  const cuts = now.cuts.filter((cut) => !isCut(before, cut));
  if (before.cuts.some((cut) => !isCut(now, cut))) {
    added.push({ text: "Partition healed", tone: "good" });
  }
  if (cuts.length > 0) {
    added.push({ text: `Partition: ${cutsText({ ...now, cuts })}`, tone: "bad" });
  }

  // Within one scene, faults precede the steps of an election, and its result is last.
  const stageOf = ({ term, tone }: EventSummary): number => {
    if (term !== undefined) return 2;
    return tone === "warn" ? 1 : 0;
  };
  return added.sort((a, b) => stageOf(a) - stageOf(b));
}

function memberEvents(before: SceneMember | undefined, member: SceneMember): EventSummary[] {
  const { name, health, raft, storage } = member;
  if (before === undefined) return [{ text: "A member was added", tone: "good" }];

  const added: EventSummary[] = [];
  const was = before.raft;
  const silentSinceMs =
    before.health === "up" && !before.indirect ? member.lastSeenAtMs : undefined;
  if (health !== before.health && (was ?? before.indirect) !== undefined) {
    added.push({ ...healthTexts[health], ...(silentSinceMs && { atMs: silentSinceMs }) });
  }

  const term = leaderTermOf(member);
  if (term !== undefined && term !== leaderTermOf(before)) {
    added.push({ text: `is leader in term ${term}`, tone: "good", term });
  }

  const obstacle = describeWriteObstacle(member);
  if (storage !== undefined && obstacle !== describeWriteObstacle(before)) {
    const isTimeUpperBound = before.storage === undefined;
    added.push(
      obstacle
        ? { text: obstacle, tone: "bad", isTimeUpperBound }
        : { text: "can write again", tone: "good" },
    );
  }

  if (
    raft !== undefined &&
    term === undefined &&
    (raft.role !== was?.role || raft.term !== was.term)
  ) {
    const { role } = raft;
    if (role === "candidate") {
      added.push({ text: `started an election for term ${raft.term}`, tone: "warn" });
    } else if (role === "preCandidate") {
      added.push({ text: "started a pre-vote", tone: "warn" });
    } else if (was?.role === "leader") {
      added.push({ text: "stepped down", tone: "warn" });
    }
  }

  return added.map((one) => ({ ...one, text: `${name} ${one.text}` }));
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
