// Decides whether history takes space that is needed. Only then may its removal interrupt clients.
// Load tests stay below the same limits (admin/check/thresholds.ts).
import { AlarmKind } from "../../protocol/proto/maintenanceCodec.ts";
import type { PrefixQuota } from "../../state/mvcc/prefixQuotas.ts";
import type { MemberContext } from "../context.ts";
import type { MemoryAlarm } from "./memoryAlarm.ts";
import type { Quota } from "./quota.ts";

/** Space is short from this share of a limit on, which is below the warnings of `doctor`. */
export const shortShare = 0.75;
/** The disk space that is kept free: two segments of the log. */
export const diskReserveBytes = 32 << 20;
/** A row can leave more than half of its pages unused. */
const paddingPerByteMax = 2;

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

/** The size that a store can reach. Without a disk, it competes with the index for memory. */
export const storeCapacityBytes = (
  allocatedBytes: number,
  freeDiskBytes: number | undefined,
  indexBytesMax: number,
): number =>
  freeDiskBytes === undefined ? indexBytesMax : allocatedBytes + freeDiskBytes - diskReserveBytes;

/** Considers the limits that do not depend on the size of the store's pages. */
function isStateShort({ limits, state }: MemberContext, memory: MemoryAlarm): boolean {
  const { store, alarms } = state.current;
  return (
    alarms.list(AlarmKind.noSpace).length > 0 ||
    store.quotas.all.some(isPrefixShort) ||
    memory.chargedBytes >= shortShare * limits.indexBytes
  );
}

/** Whether a quota or the index may be short once the applied changes are in the store. */
export function isNearQuota(context: MemberContext, memory: MemoryAlarm, quota: Quota): boolean {
  const { bytes, usedBytes } = quota.numbers;
  const paddingBytes = paddingPerByteMax * context.state.current.unflushedBytes;
  return usedBytes + paddingBytes >= shortShare * bytes || isStateShort(context, memory);
}

/** Considers the quotas, the memory for the index, and the disk. */
export function isSpaceShort(context: MemberContext, memory: MemoryAlarm): boolean {
  const { effective, limits, ports, state } = context;
  if (isStateShort(context, memory)) return true;

  const { unflushedBytes } = state.current;
  const { inUseBytes, allocatedBytes } = ports.backend.engine.size();
  const freeBytes = ports.backend.freeBytes?.();
  const capacityBytes = storeCapacityBytes(allocatedBytes, freeBytes, limits.indexBytes);
  return inUseBytes + unflushedBytes >= shortShare * Math.min(effective.quotaBytes, capacityBytes);
}
