// Decides when a member defragments its store automatically. autoDefragment.ts gathers the facts and
// carries out the plan.
import type { EngineSize } from "../../storage/engine.ts";
import type { SpaceLimit } from "./spaceLimits.ts";
import { computeFreeBytesMin, type DiskFacts } from "./spacePolicy.ts";
import type { SpaceRules } from "./spaceRules.ts";

/** A store is sparse if a copy would have at most this share of its size. */
const copyShareMax = 0.5;
/** A defragmentation may begin at this share of the store's quota. */
const quotaStartShare = 0.9;
/** Below the quota, it begins only if the size has changed by this share since the last one. */
const quotaChangeShare = 0.05;
/** A failed defragmentation is repeated early when the store has shrunk to this share. */
const retryShare = 0.5;
/** On a small disk, an automatic copy of the store leaves this share of the free space. */
const copyReserveShareMax = 0.25;

/** The free space that an automatic defragmentation leaves to other writes. */
export const computeCopyReserveBytes = ({ bytes }: SpaceRules, freeBytes: number): number =>
  Math.min(bytes.copyReserveMax, copyReserveShareMax * freeBytes);

export const fitsCopy = (rules: SpaceRules, copyBytes: number, freeBytes: number): boolean =>
  copyBytes <= freeBytes - computeCopyReserveBytes(rules, freeBytes);

/**
 * A page counts as used although most of its rows are compacted, so the number of rows is a second
 * measure.
 * @param gaps.rowShare the present rows, as a share of the most that this file has held.
 * @param gaps.emptyBytesMax the most that compacted rows can have left empty in the used pages.
 * @returns the size of a copy, or undefined unless the store is sparse.
 */
export function estimateSparseCopy(
  { bytes }: SpaceRules,
  { allocatedBytes: fileBytes, inUseBytes }: EngineSize,
  gaps: { readonly rowShare: number; readonly emptyBytesMax: number },
): number | undefined {
  const byRows = Math.max(fileBytes * gaps.rowShare, inUseBytes - gaps.emptyBytesMax);
  const copyBytes = Math.min(inUseBytes, byRows);
  const isSparse = copyBytes <= Math.min(copyShareMax * fileBytes, fileBytes - bytes.gainMin);
  return isSparse ? copyBytes : undefined;
}

export interface DefragmentFacts {
  readonly disk: DiskFacts | undefined;
  readonly size: EngineSize;
  /** The applied changes that the store has not received yet. */
  readonly unwrittenBytes: number;
  readonly isRunning: boolean;
  /** Undefined unless the store is sparse. */
  readonly sparse: { readonly copyBytes: number; readonly forMs: number } | undefined;
  /** The time between the last two compactions. */
  readonly cycleMs: number;
  /** How many precede this member, among all members and among those on its disk. */
  readonly rank: { readonly inCluster: number; readonly onDisk: number };
  readonly quota: SpaceLimit;
  /** The most that a defragmentation could free within the quota. */
  readonly gapBytes: number;
  /** The size of the store after the last run. */
  readonly denseBytes: number;
  readonly failure: DefragmentFailure | undefined;
}

export interface DefragmentFailure {
  readonly reason: DefragmentReason;
  readonly agoMs: number;
  readonly inUseBytes: number;
}

/**
 * A run for "sparse" only returns free pages, and stops no writes. One for "gaps" may stop them while
 * it copies, because they could otherwise stop for good.
 */
export type DefragmentReason = "sparse" | "gaps" | "reserve" | "quota";

/** Any other run gives way to a download, and its failure does not delay a run for the quota. */
export const isUrgent = (reason: DefragmentReason): boolean =>
  reason === "reserve" || reason === "quota";

export interface DefragmentPlan {
  readonly start: DefragmentReason | undefined;
  /** The store may exceed its quota by this much, since a defragmentation will free it. */
  readonly quotaCreditBytes: number;
  /** The copy leaves this much free space, if that is more than `computeCopyReserveBytes`. */
  readonly freeBytesMin: number;
}

export function planDefragmentation(rules: SpaceRules, facts: DefragmentFacts): DefragmentPlan {
  const { quota, failure, disk, sparse, size } = facts;
  const isPaused =
    failure !== undefined &&
    failure.agoMs < rules.ms.retry &&
    size.inUseBytes >= retryShare * failure.inUseBytes;
  if (isPaused && isUrgent(failure.reason)) {
    return { start: undefined, quotaCreditBytes: 0, freeBytesMin: 0 };
  }

  const quotaCreditBytes = Number.isFinite(quota.bytes) ? Math.min(facts.gapBytes, quota.bytes) : 0;
  const plan = (start?: DefragmentReason, freeBytesMin = 0): DefragmentPlan => ({
    start,
    quotaCreditBytes,
    freeBytesMin,
  });
  if (facts.isRunning) return plan();
  if (!isPaused && disk && sparse && shouldReturnPages(rules, disk, facts)) {
    if (disk.isAtReserve) return plan("reserve");

    const usedBytes = size.inUseBytes + facts.unwrittenBytes;
    // Writes cannot reuse the gaps in used pages, and at the reserve the copy may no longer fit.
    if (size.inUseBytes - sparse.copyBytes >= disk.limitBytes - usedBytes) return plan("gaps");

    const unusedBytes = size.allocatedBytes - usedBytes;
    const freeBytesMin = computeFreeBytesMin(rules, disk, { usedBytes, unusedBytes });
    const leftBytes = disk.free.storeBytes - sparse.copyBytes;
    if (leftBytes >= freeBytesMin) return plan("sparse", freeBytesMin);
  }

  const hasChanged = Math.abs(quota.usedBytes - facts.denseBytes) >= quotaChangeShare * quota.bytes;
  const startBytes = hasChanged ? quotaStartShare * quota.bytes : quota.bytes;
  return quotaCreditBytes > 0 && quota.usedBytes >= startBytes ? plan("quota") : plan();
}

/** On a tight disk, a member waits only for those that need the same space for their copies. */
function shouldReturnPages(
  rules: SpaceRules,
  { free: { storeBytes }, stores }: DiskFacts,
  { sparse, cycleMs, rank }: DefragmentFacts,
): boolean {
  const { bytes, ms } = rules;
  if (sparse === undefined || !fitsCopy(rules, sparse.copyBytes, storeBytes)) return false;
  if (storeBytes < stores * bytes.tight) return sparse.forMs >= rank.onDisk * ms.turn;

  const waitMs = Math.min(Math.max(cycleMs, ms.cycleMin), ms.cycleMax);
  return sparse.forMs >= waitMs + rank.inCluster * ms.turn;
}
