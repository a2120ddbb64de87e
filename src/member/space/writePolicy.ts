// Decides whether there is space for a write, and when a member raises or clears the alarm NOSPACE.
import { isReached, type SpaceLimit } from "./spaceLimits.ts";
import type { SpaceRules } from "./spaceRules.ts";

/** A write takes space in the log and in the store, whose pages may be half empty. */
const bytesPerWrittenByte = 4;

export interface QuotaFacts extends SpaceLimit {
  /** A defragmentation will free up to this many of the used bytes, so they reject no write. */
  readonly creditBytes: number;
  /** Whether only an operator clears the alarm, as in etcd. */
  readonly isManual: boolean;
}

const fitsQuota = (quota: QuotaFacts, bytes: number): boolean =>
  quota.usedBytes - quota.creditBytes + bytes < quota.bytes;

const allowsClearing = (quota: QuotaFacts): boolean => !quota.isManual && !isReached(quota, true);

export interface WriteFacts {
  readonly quota: QuotaFacts;
  /** Whether too many voters have reached the reserve of their disks. */
  readonly isDiskShort: boolean;
}

/** @returns the verdict for a write that takes space. "alarm" rejects it too. */
export function judgeWrite(
  { quota, isDiskShort }: WriteFacts,
  bytes: number,
): "admit" | "reject" | "alarm" {
  if (isDiskShort) return "reject";
  if (fitsQuota(quota, bytes)) return "admit";
  // If only this write is too large, the alarm would be cleared at once.
  return allowsClearing(quota) ? "reject" : "alarm";
}

export interface ProgressFacts {
  readonly quota: QuotaFacts;
  /** The distance to the reserve of this member's disk; Infinity if it has reached it. */
  readonly diskLeftBytes: number;
}

/** Whether further writes must wait, because those in progress may reach a limit. */
export function mustWaitForSpace(
  { bytes }: SpaceRules,
  { quota, diskLeftBytes }: ProgressFacts,
  bytesInProgress: number,
): boolean {
  if (fitsQuota(quota, 0) && !fitsQuota(quota, bytesInProgress)) return true;
  return bytesPerWrittenByte * bytesInProgress > Math.max(diskLeftBytes, bytes.slack);
}

export interface IndexFacts {
  readonly isFull: boolean;
  /** Whether this member is a full voter, and the voters with space are no majority. */
  readonly stopsWrites: boolean;
  /** Whether it has been nearly full since this member started. */
  readonly wasNearlyFull: boolean;
}

export interface AlarmFacts {
  readonly quota: QuotaFacts;
  readonly index: IndexFacts;
  /** Whether the alarm is active in this member's name. */
  readonly isRaised: boolean;
  /** Whether it is older than this start or the present settings. */
  readonly isInherited: boolean;
}

export type AlarmChange = "raiseForIndex" | "raiseForQuota" | "clear";

export function planAlarm(facts: AlarmFacts): AlarmChange | undefined {
  const { quota, index } = facts;
  if (!facts.isRaised) {
    if (index.stopsWrites) return "raiseForIndex";
    return fitsQuota(quota, 0) ? undefined : "raiseForQuota";
  }

  // An alarm that no limit can have caused is an operator's. One for the index may be applied late:
  // after its proposal has timed out, or after a restart.
  const isOwn = Number.isFinite(quota.bytes) || facts.isInherited || index.wasNearlyFull;
  return isOwn && !index.isFull && allowsClearing(quota) ? "clear" : undefined;
}
