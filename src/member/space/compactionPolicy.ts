// Decides when history is compacted early, and how far. earlyCompactor.ts gathers the facts and
// carries out the plan.
import { needsCompaction, type SpaceLimit, type SpaceLimitName } from "./spaceLimits.ts";
import type { SpaceRules } from "./spaceRules.ts";

/** The share of the retained revisions to compact first. It doubles while that is not enough. */
const firstPart = 0.25;
/** A pause ends early after this much growth. */
const pauseGrowthShare = 0.02;
/** From this share of a limit on, even a little space is worth a compaction. */
const alwaysShortShare = 0.9;

/** A limit that is nearly reached. */
export interface Demand {
  /** It is either the quota of a prefix, or a limit of the whole store. */
  readonly prefix?: string;
  readonly limit?: SpaceLimitName;
  readonly quota: number;
  readonly used: number;
  /** The compaction of an earlier revision frees nothing for it. */
  readonly revisionMin: number;
}

/** The least share of each limit that was used since a compaction left only the minimum. */
export type Floors = Readonly<Partial<Record<SpaceLimitName, number>>>;

/** What the earlier compactions have shown. */
export interface Pace {
  /** The share of the retained revisions that the next compaction takes. */
  readonly part: number;
  readonly pause?: { readonly untilMs: number; readonly leastShare: number };
}

export const initialPace: Pace = { part: firstPart };

const shareOf = ({ used, quota }: Demand): number => used / quota;

/** A floor follows the use downwards, and ends when the limit needs no compaction. */
export function lowerFloors(floors: Floors, limits: readonly SpaceLimit[]): Floors {
  const lowered: Partial<Record<SpaceLimitName, number>> = {};
  for (const limit of limits.filter(needsCompaction)) {
    const floor = floors[limit.name];
    if (floor !== undefined) lowered[limit.name] = Math.min(floor, limit.usedBytes / limit.bytes);
  }
  return lowered;
}

/**
 * The leader compacts for the quota, and each voter for its own memory and disk. If live keys fill
 * those, history may take half of what the last compaction has left.
 */
export function demandsCompaction(
  limit: SpaceLimit,
  { floors, isLeader }: { readonly floors: Floors; readonly isLeader: boolean },
): boolean {
  if (!needsCompaction(limit)) return false;
  if (limit.name === "quota") return isLeader;

  const floor = floors[limit.name];
  if (floor === undefined) return true;
  return limit.usedBytes / limit.bytes >= Math.min((floor + 1) / 2, alwaysShortShare);
}

export interface CompactionFacts {
  readonly demands: readonly Demand[];
  readonly oldestRevision: number;
  /** The highest revision that retention-min allows to compact. */
  readonly allowedRevision: number;
  readonly revision: number;
  readonly nowMs: number;
  /** A follower that lags may have a minimum that has been raised since. */
  readonly isCurrent: boolean;
  readonly pace: Pace;
  readonly floors: Floors;
}

export interface CompactionPlan {
  readonly step: "wait" | "catchUp" | { readonly revision: number; readonly demand: Demand };
  /** The facts of the next call. */
  readonly pace: Pace;
  readonly floors: Floors;
}

export function planCompaction(rules: SpaceRules, facts: CompactionFacts): CompactionPlan {
  const { oldestRevision, allowedRevision, nowMs, floors } = facts;
  let { pace } = facts;
  const [demand] = facts.demands
    .filter(({ revisionMin }) => revisionMin <= allowedRevision)
    .sort((a, b) => shareOf(b) - shareOf(a));
  if (demand === undefined) return { step: "wait", pace, floors };

  const share = shareOf(demand);
  if (pace.pause !== undefined && nowMs < pace.pause.untilMs) {
    const leastShare = Math.min(pace.pause.leastShare, share);
    pace = { ...pace, pause: { ...pace.pause, leastShare } };
    if (share < leastShare + pauseGrowthShare) return { step: "wait", pace, floors };
  }
  if (!facts.isCurrent) return { step: "catchUp", pace, floors };

  const partEnd = oldestRevision + Math.ceil(pace.part * (facts.revision - oldestRevision));
  const revision = Math.min(Math.max(partEnd, demand.revisionMin), allowedRevision);
  const step = { revision, demand };
  pace = { part: Math.min(1, 2 * pace.part) };
  if (revision < allowedRevision) return { step, pace, floors };

  return {
    step,
    pace: pauseCompactions(rules, pace, demand, nowMs),
    floors: demand.limit === undefined ? floors : { ...floors, [demand.limit]: share },
  };
}

export const pauseCompactions = (
  { intervalMs }: SpaceRules,
  { part }: Pace,
  demand: Demand,
  nowMs: number,
): Pace => ({
  part,
  pause: { untilMs: nowMs + intervalMs.compactionPause, leastShare: shareOf(demand) },
});
