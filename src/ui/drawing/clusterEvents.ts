// Derives the cluster's events from consecutive scenes.

import type { WriteObstacle } from "../../base/writeObstacle.ts";
import type { Id, RaftView, Scene, SceneMember } from "../../protocol/inspect/scene.ts";
import { isReporting, lacksQuorum, reaches, reachesMajority } from "./quorum.ts";
import {
  cutsText,
  describeDiskFault,
  describeWriteObstacle,
  findSceneLeader,
  isCut,
  leaderTermOf,
} from "./story.ts";

export interface ClusterEvent {
  /** Position of the scene that first shows it. */
  readonly position: number;
  readonly atMs: number;
  /** Whether it happened at an unknown time before `atMs`. */
  readonly isTimeUpperBound?: boolean;
  readonly text: string;
  readonly tone: "good" | "warn" | "bad";
}

interface EventSummary extends Pick<ClusterEvent, "text" | "tone" | "isTimeUpperBound"> {
  /** The time of the event, if it is known to precede its scene. */
  readonly atMs?: number;
  /** The new term, if the event is the result of an election. */
  readonly term?: number;
  /** The member that was added. Its name, with which the text begins, is known only later. */
  readonly addedId?: Id;
}

const healthTexts = {
  up: { text: "recovered", tone: "good" },
  // An unreachable member may have been running all the time.
  reachable: { text: "is reachable again", tone: "good" },
  paused: { text: "is paused", tone: "warn" },
  down: { text: "is down", tone: "bad" },
  silent: { text: "is unreachable", tone: "bad" },
} as const;

const lostLeadership = { text: "is no longer the leader", tone: "warn" } as const;

/** Scenes never change, so each is compared with the one before it only once. */
const cachedEvents = new WeakMap<Scene, readonly EventSummary[]>();

export function deriveClusterEvents(scenes: readonly Scene[]): readonly ClusterEvent[] {
  // Only the leader knows when it was elected, and its report may arrive after that of a peer.
  const electedAtMs = new Map<number | undefined, number>();
  const lastNames = new Map<Id, string>();
  for (const member of scenes.flatMap(({ members }) => members)) {
    lastNames.set(member.id, member.name);
    if (member.electedAtMs !== undefined) electedAtMs.set(leaderTermOf(member), member.electedAtMs);
  }

  const reportedTerms = new Set<number>();
  const lastStates = new Map<Id, LastState>();
  let latestMs = 0;
  const events = scenes.flatMap((scene, position) => {
    const before = scenes[position - 1];
    const added =
      cachedEvents.get(scene) ??
      eventsBetween(before ?? withoutRaftState(scene), scene, lastStates).map((one) =>
        before ? one : { ...one, isTimeUpperBound: true },
      );
    cachedEvents.set(scene, added);
    trackLastStates(lastStates, scene, before);

    return added.flatMap(({ term, addedId, ...one }) => {
      if (addedId !== undefined) one.text = `${lastNames.get(addedId)} ${one.text}`;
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

  const all = [...events, ...deriveQuorumEvents(scenes), ...deriveRecoveries(scenes)];
  return all.sort((a, b) => a.atMs - b.atMs);
}

const withoutRaftState = (scene: Scene): Scene => ({
  ...scene,
  alarms: [],
  members: scene.members.map(({ id, name, health }) => ({ id, name, health, raft: undefined })),
});

/**
 * What was last known of a member, however long it has been silent since. A member that was added
 * is "new" until it is first up.
 */
type LastState = "new" | "up" | "paused" | "down";

function trackLastStates(states: Map<Id, LastState>, now: Scene, before: Scene | undefined): void {
  for (const { id, health } of now.members) {
    if (health === "up") states.set(id, "up");
    else if (before?.members.every((member) => member.id !== id)) states.set(id, "new");
    else if (health !== "silent" && states.get(id) !== "new") states.set(id, health);
  }
}

function eventsBetween(
  before: Scene,
  now: Scene,
  lastStates: ReadonlyMap<Id, LastState>,
): EventSummary[] {
  const added = now.members.flatMap((member) =>
    memberEvents(
      before.members.find(({ id }) => id === member.id),
      member,
      lastStates.get(member.id),
    ),
  );
  const isListed = (id: Id): boolean => now.members.some((member) => member.id === id);
  for (const { id, name } of before.members) {
    if (!isListed(id)) added.push({ text: `${name} was removed`, tone: "warn" });
  }

  const cuts = now.cuts.filter((cut) => !isCut(before, cut));
  const healed = before.cuts.filter(
    (cut) => !isCut(now, cut) && isListed(cut.from) && isListed(cut.to),
  );
  if (healed.length > 0) {
    const links = now.cuts.length > 0 ? `: ${cutsText({ ...before, cuts: healed })}` : "";
    added.push({ text: `Partition healed${links}`, tone: "good" });
  }
  if (cuts.length > 0) {
    added.push({ text: `Partition: ${cutsText({ ...now, cuts })}`, tone: "bad" });
  }

  added.push(...alarmEvents(before, now));

  // Within one scene, faults precede the steps of an election, and its result is last.
  const stageOf = ({ term, tone }: EventSummary): number => {
    if (term !== undefined) return 2;
    return tone === "warn" ? 1 : 0;
  };
  return added.sort((a, b) => stageOf(a) - stageOf(b));
}

function alarmEvents({ alarms: before = [] }: Scene, { alarms: now = [] }: Scene): EventSummary[] {
  const ended = before.filter((name) => !now.includes(name));
  const raised = now.filter((name) => !before.includes(name));
  return [
    ...ended.map((name): EventSummary => ({ text: `The alarm ${name} ended`, tone: "good" })),
    ...raised.map((name): EventSummary => ({ text: `The alarm ${name} was raised`, tone: "bad" })),
  ];
}

function memberEvents(
  before: SceneMember | undefined,
  member: SceneMember,
  lastState: LastState | undefined,
): EventSummary[] {
  const { name, health, raft } = member;
  if (before === undefined) return [{ text: "was added", tone: "good", addedId: member.id }];

  const added: EventSummary[] = [];
  const silentSinceMs =
    before.health === "up" && !before.indirect ? member.lastSeenAtMs : undefined;
  const time = silentSinceMs ? { atMs: silentSinceMs } : {};
  if (health !== before.health && lastState !== undefined && lastState !== "new") {
    const change = health === "up" && lastState === "up" ? "reachable" : health;
    added.push({ ...healthTexts[change], ...time });
  }

  // A leader that is paused or unreachable keeps its role until it learns of a successor.
  const wasDown = lastState === "down";
  // Its peers may have reported the loss first, whereas its own last report still has the role.
  const wasLeader = (leaderTermOf(before) ?? leaderTermOf(member)) !== undefined;
  if (health === "down" && !wasDown && wasLeader) {
    added.push({ ...lostLeadership, ...time });
  }

  const term = leaderTermOf(member);
  const isNewTerm = term !== leaderTermOf(before) || before.health === "silent";
  if (health === "up" && term !== undefined && isNewTerm) {
    added.push({ text: `is leader in term ${term}`, tone: "good", term });
  }

  added.push(...obstacleEvents(before, member));

  // Unless a member is up, `raft` is only its last known state.
  if (health === "up" && raft !== undefined && term === undefined) {
    const isTimeUpperBound = before.health === "silent" || before.raft === undefined;
    const was = wasDown ? undefined : before.raft;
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
  return was?.role === "leader" ? [lostLeadership] : [];
}

/** A member that has just started is not yet connected, which is no loss of its quorum. */
function deriveQuorumEvents(scenes: readonly Scene[]): readonly ClusterEvent[] {
  const events: ClusterEvent[] = [];
  const hadQuorum = new Map<Id, boolean>();

  for (const [position, scene] of scenes.entries()) {
    const { atMs } = scene;
    for (const member of scene.members) {
      const { id, name } = member;
      const had = hadQuorum.get(id);

      // The simulator's scenes have no routes, so they do not show which links are relayed.
      if (!isReporting(member) || member.routes === undefined) {
        if (had) hadQuorum.delete(id);
      } else if (reachesMajority(scene, member)) {
        hadQuorum.set(id, true);
        if (had === false) {
          events.push({ position, atMs, text: `${name} recovered its quorum`, tone: "good" });
        }
      } else if (had && lacksQuorum(scene, member)) {
        hadQuorum.set(id, false);
        events.push({ position, atMs, text: `${name} lost its quorum`, tone: "bad" });
      }
    }
  }
  return events;
}

interface Obstruction {
  readonly obstacle: WriteObstacle;
  readonly applied: number;
  hasDiskFault: boolean;
}

/**
 * Finds the end of each obstacle to writes. A member also stops reporting one when its stalled
 * write gives up, so it can write only once it has a working leader, and has applied more entries.
 * After stalled commits, no further entry may come, so it is enough to have applied all.
 */
function deriveRecoveries(scenes: readonly Scene[]): readonly ClusterEvent[] {
  const events: ClusterEvent[] = [];
  /** The last report with an obstacle of each member that has not recovered. */
  const obstructed = new Map<Id, Obstruction>();

  for (const [position, scene] of scenes.entries()) {
    for (const member of scene.members) {
      const { id, name, raft, storage } = member;
      if (raft === undefined || storage === undefined) continue;

      const last = obstructed.get(id);
      const event = { position, atMs: scene.atMs, tone: "good" } as const;
      if (storage.obstacle !== undefined) {
        const hasDiskFault = describeDiskFault(storage.obstacle) !== undefined;
        obstructed.set(id, { obstacle: storage.obstacle, applied: raft.applied, hasDiskFault });
      } else if (last && canWriteAgain(scene, member, last)) {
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

function canWriteAgain(scene: Scene, member: SceneMember, last: Obstruction): boolean {
  const { raft } = member;
  const leader = findSceneLeader(scene);
  if (raft === undefined || leader === undefined) return false;
  if (leaderTermOf(leader) !== raft.term || describeWriteObstacle(leader)) return false;
  if (raft.applied > last.applied) return true;

  const hasAppliedAll = leader.raft !== undefined && raft.applied >= leader.raft.last;
  const isConnected = reaches(scene, member, leader) && reachesMajority(scene, leader);
  return last.obstacle === "commit stalled" && hasAppliedAll && isConnected;
}
