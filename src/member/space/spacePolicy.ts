// Decides how a member divides its disk, and what its limits mean for the log and the store.
// space.ts and diskLimit.ts gather the facts.
import type { FreeSpace } from "../ports.ts";
import { trickleBytesMax } from "../store/trickle.ts";
import { isReached, isShort, type SpaceLimit } from "./spaceLimits.ts";
import type { LogRoom, SpaceRules } from "./spaceRules.ts";

/** On a tiny disk, the reserve is this share of the space that the store could take. */
const reserveShareMax = 0.5;
/** With less than this share of the reserve free, other files or the log have taken it. */
const takenReserveShare = 1 / 3;
/** A store that has grown by this factor within the patience is a cause of the shortage itself. */
const ownGrowthFactor = 1.25;
/** A row can leave more than half of its pages unused. */
const paddingPerByteMax = 2;
/** The free space is measured early when writes have taken this share of what was left. */
const measuredGrowthShare = 1 / 16;

export interface DiskFacts {
  readonly free: FreeSpace;
  /** The members that have their store on this disk, including this one. */
  readonly stores: number;
  /** The largest segment of the log. */
  readonly segmentBytes: number;
  /** See `divideDisk`. */
  readonly limitBytes: number;
  readonly reserveBytes: number;
  /** Whether a write of the log or the store has failed with ENOSPC. */
  readonly isFull: boolean;
  /** The last result of `reachesReserve`. */
  readonly isAtReserve: boolean;
  /** The extremes of the last one to two periods of patience. */
  readonly highestLimitBytes: number;
  readonly leastUsedBytes: number;
}

export interface SpaceFacts {
  /** The used pages of the store, and the applied changes that it has not received yet. */
  readonly usedBytes: number;
  /** The second part of `usedBytes`. */
  readonly unwrittenBytes: number;
  readonly quotaBytes: number;
  readonly index: SpaceLimit;
  /** A member in memory has none. */
  readonly disk: DiskFacts | undefined;
  /** Whether an alarm or the disks of the voters reject the writes that take space. */
  readonly isExhausted: boolean;
}

export interface SpacePlan {
  /** The quota, the index, and the disk or the memory. */
  readonly limits: readonly SpaceLimit[];
  /** The same, as they decide how much history is kept. */
  readonly historyLimits: readonly SpaceLimit[];
  /** Whether the removal of history may interrupt clients. */
  readonly isShort: boolean;
  /** Whether the commits of a trickle may wait. */
  readonly mayPostpone: boolean;
  readonly logRoom: LogRoom;
  /** The size up to which downloads may let the file grow. */
  readonly fileBytesMax: number;
}

export function planSpace(rules: SpaceRules, facts: SpaceFacts): SpacePlan {
  const { usedBytes, quotaBytes, index, disk, isExhausted } = facts;
  const listLimits = (diskBytes: number | undefined): readonly SpaceLimit[] => [
    { name: "quota", bytes: quotaBytes, usedBytes },
    index,
    { name: disk ? "disk" : "memory", bytes: diskBytes ?? index.bytes, usedBytes },
  ];

  const limits = listLimits(disk?.limitBytes);
  return {
    limits,
    historyLimits: listLimits(disk && findHistoryBytes(rules, disk, usedBytes)),
    isShort: isExhausted || limits.some((limit) => isShort(limit)),
    mayPostpone: !isExhausted && !limits.some((limit) => forbidsPostponing(limit, facts)),
    logRoom: disk ? findLogRoom(rules, disk) : "ample",
    fileBytesMax: Math.min(quotaBytes, disk?.limitBytes ?? Infinity),
  };
}

/** A passing shortage costs no history, and neither does one that free pages would not end. */
function findHistoryBytes(rules: SpaceRules, disk: DiskFacts, usedBytes: number): number {
  if (isReserveTaken(rules, disk, usedBytes)) return Infinity;
  if (usedBytes >= ownGrowthFactor * disk.leastUsedBytes) return disk.limitBytes;
  return Math.max(disk.limitBytes, disk.highestLimitBytes);
}

/** A disk may be short of space for years, so it counts only if postponed changes could fill it. */
function forbidsPostponing(limit: SpaceLimit, { unwrittenBytes }: SpaceFacts): boolean {
  const { name, bytes, usedBytes } = limit;
  if (name === "disk" && bytes - usedBytes >= (1 + paddingPerByteMax) * trickleBytesMax) {
    return false;
  }
  return isShort(limit, name === "index" ? 0 : paddingPerByteMax * unwrittenBytes);
}

function findLogRoom({ bytes }: SpaceRules, disk: DiskFacts): LogRoom {
  const { free, stores, segmentBytes } = disk;
  if (free.logBytes >= stores * bytes.tight) return "ample";
  if (disk.isAtReserve) return "none";

  const scarceBytes = 2 * segmentBytes + bytes.reserveMargin + bytes.scarceMargin;
  return free.logBytes < stores * scarceBytes ? "scarce" : "tight";
}

export const chooseSegmentBytes = ({ bytes }: SpaceRules, diskSizeBytes: number): number =>
  diskSizeBytes < bytes.smallDisk ? bytes.smallSegment : bytes.segment;

/** @param spaceBytes the size of the store's file, plus the free space of its disk. */
export function divideDisk(
  { bytes }: SpaceRules,
  spaceBytes: number,
  { stores, segmentBytes }: Pick<DiskFacts, "stores" | "segmentBytes">,
): Pick<DiskFacts, "limitBytes" | "reserveBytes"> {
  const usualBytes = stores * (segmentBytes + bytes.reserveMargin);
  const reserveBytes = Math.min(usualBytes, reserveShareMax * spaceBytes);
  return { reserveBytes, limitBytes: Math.max(bytes.unlimitedStore, spaceBytes - reserveBytes) };
}

/** Free pages are of no use if the log cannot continue, or if the store cannot reuse them. */
export function isReserveTaken({ bytes }: SpaceRules, disk: DiskFacts, usedBytes: number): boolean {
  if (disk.isFull) return true;
  if (usedBytes < bytes.unlimitedStore) return false;
  return disk.free.storeBytes < takenReserveShare * disk.reserveBytes;
}

/**
 * The inverse of `reachesReserve`: the free space that must remain if something else takes the rest.
 * @param store.unusedBytes the part of the store's file that it can reuse.
 */
export function computeFreeBytesMin(
  { bytes }: SpaceRules,
  { reserveBytes, stores }: DiskFacts,
  store: { readonly usedBytes: number; readonly unusedBytes: number },
): number {
  if (store.usedBytes < bytes.unlimitedStore) return 0;
  const neededBytes = Math.max(takenReserveShare * reserveBytes, reserveBytes - store.unusedBytes);
  return neededBytes + stores * bytes.slack;
}

export function reachesReserve(rules: SpaceRules, disk: DiskFacts, usedBytes: number): boolean {
  const limit: SpaceLimit = { name: "disk", bytes: disk.limitBytes, usedBytes };
  if (isReached(limit, disk.isAtReserve, rules.bytes.recoveryMax)) return true;
  return isReserveTaken(rules, disk, usedBytes);
}

export interface MeasurementFacts {
  readonly disk: DiskFacts;
  readonly inUseBytes: number;
  /** The time since the last measurement, and the growth of the store or the log in that time. */
  readonly agoMs: number;
  readonly grownBytes: number;
  /** Whether no entry has been applied in that time. */
  readonly isIdle: boolean;
}

/** An idle member with ample space does not measure. */
export function isMeasurementDue(
  { bytes, intervalMs }: SpaceRules,
  facts: MeasurementFacts,
): boolean {
  const { free, stores, limitBytes, isAtReserve } = facts.disk;
  const leftBytes = Math.min(limitBytes - facts.inUseBytes, free.logBytes) / stores;
  if (facts.grownBytes > Math.max(bytes.slack, measuredGrowthShare * leftBytes)) return true;
  if (facts.agoMs < intervalMs.measurement) return false;

  const isTight = Math.min(free.storeBytes, free.logBytes) < stores * bytes.tight;
  return !facts.isIdle || isTight || isAtReserve;
}
