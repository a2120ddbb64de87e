// Derives the leader and the cluster events from consecutive scenes.
import type { Link, Scene, SceneMember } from "../../server/inspect/scene.ts";

export interface ClusterEvent {
  /** Position of the scene that first shows it. */
  readonly position: number;
  readonly atMs: number;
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

type EventSummary = Pick<ClusterEvent, "text" | "tone">;

const healthTexts = {
  up: { text: "recovered", tone: "good" },
  paused: { text: "is paused", tone: "warn" },
  down: { text: "is down", tone: "bad" },
  silent: { text: "is unreachable", tone: "bad" },
} as const;

/** A leader that is partitioned may not know of its successor yet: the highest term counts. */
export function leaderOf({ members }: Scene): SceneMember | undefined {
  return members
    .filter(({ health, raft }) => health === "up" && raft?.role === "leader")
    .sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0];
}

/** One word for a member: its role, or why it has none. */
export function statusOf({ health, raft }: SceneMember): string {
  if (health === "silent") return "unreachable";
  if (health !== "up" || raft === undefined) return health;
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

export function leaderTermsOf(scenes: readonly Scene[]): readonly LeaderTerm[] {
  const leaderTerms: LeaderTerm[] = [];
  let open: (Omit<LeaderTerm, "toMs"> & { toMs: number }) | undefined;
  for (const scene of scenes) {
    const leader = leaderOf(scene);
    if (open !== undefined) open.toMs = scene.atMs;
    if (leader?.raft === undefined) open = undefined;
    else if (leader.raft.term !== open?.term) {
      open = { name: leader.name, term: leader.raft.term, fromMs: scene.atMs, toMs: scene.atMs };
      leaderTerms.push(open);
    }
  }
  return leaderTerms;
}

/** Scenes never change, so each is compared with the one before it only once. */
const cachedEvents = new WeakMap<Scene, readonly EventSummary[]>();

export function eventsOf(scenes: readonly Scene[]): readonly ClusterEvent[] {
  return scenes.flatMap((scene, position) => {
    const added =
      cachedEvents.get(scene) ??
      eventsBetween(scenes[position - 1] ?? withoutRaftState(scene), scene);
    cachedEvents.set(scene, added);
    return added.map((one) => ({ ...one, position, atMs: scene.atMs }));
  });
}

const withoutRaftState = (scene: Scene): Scene => ({
  ...scene,
  members: scene.members.map((member) => ({ ...member, raft: undefined })),
});

function eventsBetween(before: Scene, now: Scene): EventSummary[] {
  const added = now.members.flatMap((member) =>
    memberEvents(
      before.members.find(({ id }) => id === member.id),
      member,
    ),
  );
  for (const { id, name } of before.members) {
    if (!now.members.some((member) => member.id === id))
      added.push({ text: `${name} was removed`, tone: "warn" });
  }
  const cuts = now.cuts.filter((cut) => !isCut(before, cut));
  if (before.cuts.some((cut) => !isCut(now, cut)))
    added.push({ text: "Partition healed", tone: "good" });
  if (cuts.length > 0)
    added.push({ text: `Partition: ${cutsText({ ...now, cuts })}`, tone: "bad" });
  return added;
}

function memberEvents(
  before: SceneMember | undefined,
  { name, health, raft }: SceneMember,
): EventSummary[] {
  if (before === undefined) return [{ text: "A member was added", tone: "good" }];
  const added: EventSummary[] = [];
  const was = before.raft;
  if (health !== before.health && was !== undefined) added.push(healthTexts[health]);
  if (raft !== undefined && (raft.role !== was?.role || raft.term !== was.term)) {
    const { role, term } = raft;
    if (role === "leader") added.push({ text: `is leader in term ${term}`, tone: "good" });
    else if (role === "candidate")
      added.push({ text: `started an election for term ${term}`, tone: "warn" });
    else if (role === "preCandidate") added.push({ text: "started a pre-vote", tone: "warn" });
    else if (was?.role === "leader") added.push({ text: "stepped down", tone: "warn" });
  }
  return added.map(({ text, tone }) => ({ text: `${name} ${text}`, tone }));
}

/** "m1 ↔ m2, m1 → m3" */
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
