// The limits of a member's data, and the rules that compare each with its use. `space.ts` applies
// them to a member. Load tests stay below the same limits (admin/check/thresholds.ts).
import type { PrefixQuota } from "../../state/mvcc/prefixQuotas.ts";

/** `memory` limits a store without a disk, which competes with the index for the budget. */
export const spaceLimitNames = ["quota", "index", "disk", "memory"] as const;
export type SpaceLimitName = (typeof spaceLimitNames)[number];

export const limitTexts: Readonly<Record<SpaceLimitName, string>> = {
  quota: "its quota",
  index: "the memory limit of its index",
  disk: "the reserve of its disk",
  memory: "its share of the memory budget",
};

export interface SpaceLimit {
  readonly name: SpaceLimitName;
  readonly bytes: number;
  readonly usedBytes: number;
}

/**
 * Space is short from this share of a limit on, which is below the warnings of `doctor`. Only then
 * may the removal of history interrupt clients.
 */
export const shortShare = 0.75;

/** From this share of a limit on, a cluster with retention-min compacts its history early. */
export const compactionShares: Readonly<Record<SpaceLimitName, number>> = {
  quota: shortShare,
  index: shortShare,
  memory: shortShare,
  // A snapshot or a defragmentation needs space for a second copy of the store.
  disk: 0.45,
};

/** After a limit was reached, this share of it must be free again, so that it does not oscillate. */
const recoveryShare = 0.1;
/** That share of a large disk would be far more than a deletion can be expected to free. */
const diskRecoveryBytesMax = 6 << 20;

/** The next segment of the log, the writes in progress, and the pages that a compaction copies. */
export const diskReserveBytes = 48 << 20;
/** On a tiny disk, the reserve is this share of the space that the store could take. */
const reserveShareMax = 0.5;
/** On a small disk, an automatic copy of the store leaves this share of the free space. */
const copyReserveShareMax = 0.25;

/** @param moreBytes space that is about to be used. */
export const isShort = ({ bytes, usedBytes }: SpaceLimit, moreBytes = 0): boolean =>
  usedBytes + moreBytes >= shortShare * bytes;

export const needsCompaction = ({ name, bytes, usedBytes }: SpaceLimit): boolean =>
  usedBytes >= compactionShares[name] * bytes;

export function isReached({ name, bytes, usedBytes }: SpaceLimit, wasReached: boolean): boolean {
  if (!wasReached) return usedBytes >= bytes;
  const recoveredBytes = (1 - recoveryShare) * bytes;
  if (name !== "disk") return usedBytes >= recoveredBytes;
  return usedBytes >= Math.max(recoveredBytes, bytes - diskRecoveryBytesMax);
}

/**
 * Whether the prefix is nearly full and has history. A large write can be rejected below
 * `shortShare`.
 */
export const isPrefixShort = ({
  rows,
  keys,
  usedBytes,
  bytesMax,
  rejectedBytes,
}: PrefixQuota): boolean =>
  rows > keys && (usedBytes >= shortShare * bytesMax || usedBytes + rejectedBytes > bytesMax);

/** @param spaceBytes the size of the store's file, plus the free space of its disk. */
export const computeReserveBytes = (spaceBytes: number, usualBytes = diskReserveBytes): number =>
  Math.min(usualBytes, reserveShareMax * spaceBytes);

/** The free space that an automatic defragmentation leaves to other writes. */
export const computeCopyReserveBytes = (freeBytes: number): number =>
  Math.min(diskReserveBytes, copyReserveShareMax * freeBytes);
