// Decides whether a backup is far behind its cluster.
import { BackupError, endTimeOf, type Manifest, type Period, writerOf } from "./format.ts";
import { isSameHistory } from "./periods.ts";
import { manifestDelayMs } from "./restorePoint.ts";
import type { Head } from "./source.ts";
import { timeText, WallClock } from "./wallClock.ts";

/** The default, which applies to manifests that do not record their writer. */
const idleIntervalMsDefault = 60_000;

/**
 * A working backup stores the time at least once per idle interval, and a write after at most one
 * flush interval, which is no longer.
 */
export const lagMsMax = (idleIntervalMs: number): number => 2 * idleIntervalMs + manifestDelayMs;

/** @returns the wall-clock time at which the backup ends, if it has stored nothing for too long. */
export function findOverdueEnd(manifest: Manifest, nowMs: number): number | undefined {
  const period = manifest.periods.at(-1);
  const endMs = period ? new WallClock(manifest).toWall(endTimeOf(period)) : 0;
  const idleIntervalMs = writerOf(manifest)?.idleIntervalMs ?? idleIntervalMsDefault;
  return nowMs - endMs > lagMsMax(idleIntervalMs) ? endMs : undefined;
}

/**
 * @param head must have been read before the manifest, and has wall-clock times.
 * @throws {BackupError} if the backup is far behind that cluster, or does not follow it.
 */
export function requireCurrent(manifest: Manifest, head: Head): void {
  const period = manifest.periods.at(-1);
  if (period === undefined) return;

  if (!isSameHistory(period, head)) {
    throw new BackupError(
      `the backup is behind the cluster: its last period has ${identityText(period)}, but the endpoints have ${identityText(head)}. Check that backup run follows this cluster, and read its log.`,
    );
  }

  const endMs = findOverdueEnd(manifest, head.sentMs);
  if (endMs === undefined || period.end.revision === head.revision) return;
  throw new BackupError(
    `the backup is behind the cluster: it ends with revision ${period.end.revision} at ${timeText(endMs)}, but the cluster has revision ${head.revision}. Check that backup run is running, and read its log.`,
  );
}

const identityText = ({ clusterId, historyId }: Pick<Period, "clusterId" | "historyId">): string =>
  historyId ? `cluster ${clusterId} with history ID ${historyId}` : `cluster ${clusterId}`;
