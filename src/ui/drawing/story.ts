// Derives the leader and the cluster events from consecutive scenes.
import type { Id, Link, RaftView, Scene, SceneMember } from "../../server/inspect/scene.ts";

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
const describeWriteObstacle = ({ storage }: SceneMember): string | undefined =>
  storage?.obstacle && (obstacleTexts[storage.obstacle]?.long ?? `reports: ${storage.obstacle}`);

/** Like `describeWriteObstacle`, but names a partition as the cause of stalled commits. */
export function explainWriteObstacle(scene: Scene, member: SceneMember): string | undefined {
  const isCutOff = member.storage?.obstacle === "commit stalled" && !reachesMajority(scene, member);
  return isCutOff ? "is cut off from the majority" : describeWriteObstacle(member);
}

function reachesMajority(scene: Scene, { id, routes }: SceneMember): boolean {
  const voters = scene.members.filter(({ raft }) => raft?.role !== "learner");
  const reached = voters.filter((voter) => {
    const route = routes?.[voter.id]?.state;
    if (voter.id === id || route === "relayed") return true;

    const hasCut =
      isCut(scene, { from: id, to: voter.id }) || isCut(scene, { from: voter.id, to: id });
    return !hasCut && route !== "down";
  });
  return reached.length > voters.length / 2;
}

/** The term in which the member is the leader, by its own report or by that of a peer. */
export const leaderTermOf = ({ raft, indirect }: SceneMember): number | undefined =>
  raft?.role === "leader" ? raft.term : indirect?.leaderInTerm;

const healthTexts = {
  up: { text: "recovered", tone: "good" },
  // An unreachable member may have been running all the time.
  reachable: { text: "is reachable again", tone: "good" },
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
  const stopped = new Set<Id>();
  let latestMs = 0;
  const events = scenes.flatMap((scene, position) => {
    const before = scenes[position - 1];
    const added =
      cachedEvents.get(scene) ??
      eventsBetween(before ?? withoutRaftState(scene), scene, stopped).map((one) =>
        before ? one : { ...one, isTimeUpperBound: true },
      );
    cachedEvents.set(scene, added);
    trackStoppedMembers(stopped, scene);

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

  return [...events, ...deriveRecoveries(scenes)].sort((a, b) => a.atMs - b.atMs);
}

const withoutRaftState = (scene: Scene): Scene => ({
  ...scene,
  members: scene.members.map(({ id, name, health }) => ({ id, name, health, raft: undefined })),
});

/** A member that was down or paused counts as stopped until it is up, even if it is silent. */
function trackStoppedMembers(stopped: Set<Id>, { members }: Scene): void {
  for (const { id, health } of members) {
    if (health === "up") stopped.delete(id);
    else if (health !== "silent") stopped.add(id);
  }
}

function eventsBetween(before: Scene, now: Scene, stopped: ReadonlySet<Id>): EventSummary[] {
  const added = now.members.flatMap((member) =>
    memberEvents(
      before.members.find(({ id }) => id === member.id),
      member,
      stopped.has(member.id),
    ),
  );
  for (const { id, name } of before.members) {
    if (!now.members.some((member) => member.id === id)) {
      added.push({ text: `${name} was removed`, tone: "warn" });
    }
  }

  const cuts = now.cuts.filter((cut) => !isCut(before, cut));
  const healed = before.cuts.filter((cut) => !isCut(now, cut));
  if (healed.length > 0) {
    const links = now.cuts.length > 0 ? `: ${cutsText({ ...before, cuts: healed })}` : "";
    added.push({ text: `Partition healed${links}`, tone: "good" });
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

function memberEvents(
  before: SceneMember | undefined,
  member: SceneMember,
  wasStopped: boolean,
): EventSummary[] {
  const { name, health, raft } = member;
  if (before === undefined) return [{ text: "A member was added", tone: "good" }];

  const added: EventSummary[] = [];
  const was = before.raft;
  const silentSinceMs =
    before.health === "up" && !before.indirect ? member.lastSeenAtMs : undefined;
  if (health !== before.health && (was ?? before.indirect) !== undefined) {
    const change = health === "up" && !wasStopped ? "reachable" : health;
    added.push({ ...healthTexts[change], ...(silentSinceMs && { atMs: silentSinceMs }) });
  }

  const term = leaderTermOf(member);
  const isNewTerm = term !== leaderTermOf(before) || before.health === "silent";
  if (health === "up" && term !== undefined && isNewTerm) {
    added.push({ text: `is leader in term ${term}`, tone: "good", term });
  }

  added.push(...obstacleEvents(before, member));

  // Unless a member is up, `raft` is only its last known state.
  if (health === "up" && raft !== undefined && term === undefined) {
    const isTimeUpperBound = before.health === "silent" || was === undefined;
    added.push(...roleEvents(was, raft).map((one) => ({ ...one, isTimeUpperBound })));
  }

  return added.map((one) => ({ ...one, text: `${name} ${one.text}` }));
}

function obstacleEvents(before: SceneMember, member: SceneMember): EventSummary[] {
  const obstacle = describeWriteObstacle(member);
  if (obstacle === undefined || obstacle === describeWriteObstacle(before)) return [];
  return [{ text: obstacle, tone: "bad", isTimeUpperBound: before.storage === undefined }];
}

function roleEvents(was: RaftView | undefined, { role, term }: RaftView): EventSummary[] {
  if (role === was?.role && term === was.term) return [];

  if (role === "candidate") return [{ text: `started an election for term ${term}`, tone: "warn" }];
  if (role === "preCandidate") return [{ text: "started a pre-vote", tone: "warn" }];
  // It may have stepped down, or have been restarted.
  return was?.role === "leader" ? [{ text: "is no longer the leader", tone: "warn" }] : [];
}

/**
 * Finds the end of each obstacle to writes. A member also stops reporting one when its stalled
 * write gives up, so it can write only once it has applied more entries and has a working leader.
 */
function deriveRecoveries(scenes: readonly Scene[]): readonly ClusterEvent[] {
  const events: ClusterEvent[] = [];
  /** The last report with an obstacle of each member that has not recovered. */
  const obstructed = new Map<Id, { readonly applied: number; hasDiskFault: boolean }>();

  for (const [position, scene] of scenes.entries()) {
    for (const { id, name, raft, storage } of scene.members) {
      if (raft === undefined || storage === undefined) continue;

      const last = obstructed.get(id);
      const event = { position, atMs: scene.atMs, tone: "good" } as const;
      if (storage.obstacle !== undefined) {
        const hasDiskFault = describeDiskFault(storage.obstacle) !== undefined;
        obstructed.set(id, { applied: raft.applied, hasDiskFault });
      } else if (last && raft.applied > last.applied && hasWorkingLeader(scene, raft.term)) {
        obstructed.delete(id);
        events.push({ ...event, text: `${name} can write again` });
      } else if (last?.hasDiskFault) {
        last.hasDiskFault = false;
        events.push({ ...event, text: `${name} no longer reports a disk fault` });
      }
    }
  }
  return events;
}

function hasWorkingLeader(scene: Scene, term: number): boolean {
  const leader = findSceneLeader(scene);
  if (leader === undefined || leaderTermOf(leader) !== term) return false;
  return describeWriteObstacle(leader) === undefined;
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
