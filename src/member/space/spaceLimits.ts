// The limits of a member's data, and the rules that compare each with its use. `doctor` and load
// tests (admin/check/thresholds.ts) judge by the same rules.
import { nearlyFullShare } from "../../protocol/usage/advice.ts";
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
export const recoveryShare = 0.1;
/** A disk is nearly full below both of these, as in the alert QuorletDiskNearlyFull. */
const availableShareMin = 0.1;
const availableBytesMin = 5 * 2 ** 30;

/** @param moreBytes space that is about to be used. */
export const isShort = ({ bytes, usedBytes }: SpaceLimit, moreBytes = 0): boolean =>
  usedBytes + moreBytes >= shortShare * bytes;

/** Whether the log and `doctor` warn. */
export const isNearlyFull = ({ bytes, usedBytes }: Omit<SpaceLimit, "name">): boolean =>
  usedBytes >= nearlyFullShare * bytes;

export const isDiskNearlyFull = (disk: {
  readonly sizeBytes: number;
  readonly availableBytes: number;
}): boolean =>
  disk.availableBytes < Math.min(availableShareMin * disk.sizeBytes, availableBytesMin);

export const needsCompaction = ({ name, bytes, usedBytes }: SpaceLimit): boolean =>
  usedBytes >= compactionShares[name] * bytes;

export function isReached(
  { bytes, usedBytes }: SpaceLimit,
  wasReached: boolean,
  recoveryBytesMax = Infinity,
): boolean {
  if (!wasReached) return usedBytes >= bytes;
  const recoveredBytes = (1 - recoveryShare) * bytes;
  return usedBytes >= recoveredBytes && !(usedBytes < bytes - recoveryBytesMax);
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
