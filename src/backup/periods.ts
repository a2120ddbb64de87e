// Decides which cluster may start a period, what remains of the earlier ones, and which periods
// belong to clusters that ran at the same time.
import type { HistoryGap } from "./follower.ts";
import { BackupError, isHeld, type Manifest, type Period } from "./format.ts";
import { reclaimed } from "./holds.ts";
import { detectClusterOrigin } from "./lineage.ts";
import type { Head } from "./source.ts";

export type Identity = Pick<Period, "clusterId" | "historyId">;

/** An unknown history ID matches every other. */
export const isSameHistory = (a: Identity, b: Identity): boolean =>
  a.clusterId === b.clusterId && (!a.historyId || !b.historyId || a.historyId === b.historyId);

/**
 * A cluster that has a period may return, because nothing proves that its successor is more than a
 * test. Whether it must wait for another writer is decided in takeover.ts.
 *
 * @throws {BackupError} if the cluster must not continue this backup at all.
 */
export function checkCluster(
  manifest: Manifest,
  clusterId: string,
  options: { readonly location: string; readonly newClusterId: string | undefined },
): void {
  const { location, newClusterId } = options;
  const last = manifest.periods.at(-1);
  if (!last || manifest.periods.some((period) => period.clusterId === clusterId)) return;

  const origin = detectClusterOrigin(manifest, clusterId);
  if (origin === "drill") {
    throw new BackupError(
      `cluster ${clusterId} was restored from ${location} with --drill, so it must not be backed up there. Use another destination.`,
    );
  }
  if (origin === "recovery" || clusterId === newClusterId) return;
  throw new BackupError(
    `${location} holds the backup of another cluster, ${last.clusterId}, but the endpoints belong to cluster ${clusterId}. Use another destination, or pass --new-cluster-id ${clusterId} if this cluster replaces that one. The last state of that one is then held.`,
  );
}

export interface PeriodStart {
  readonly head: Head;
  /** Why the last period cannot be continued; undefined for the first one. */
  readonly gap: HistoryGap | undefined;
  /** If this process takes the destination back: the writer that took it, and the period before. */
  readonly reclaim: { readonly writerId: string; readonly own: Period } | undefined;
}

/** Ends the last period, and adds an empty one. */
export function withNewPeriod(periods: readonly Period[], start: PeriodStart): Period[] {
  const { head, gap, reclaim } = start;
  const { clusterId, historyId, revision, receivedMs, sentMs: confirmedMs } = head;

  // Nothing can be restored from a period without a snapshot.
  const earlier = periods.filter(({ snapshots }) => snapshots.length > 0);
  const ended = (period: Period): Period => {
    if (reclaim && period.number >= reclaim.own.number) return reclaimed(period, reclaim.own);
    if (period !== earlier.at(-1)) return period;
    const heldRevision = period.heldRevision || (gap?.mayBeReset ? period.end.revision : 0);
    return { ...period, heldRevision };
  };

  return [
    ...earlier.map(ended),
    {
      number: (periods.at(-1)?.number ?? 0) + 1,
      clusterId,
      historyId,
      gapReason: describeGap(periods, start),
      snapshots: [],
      end: { segment: 0, revision, receivedMs, confirmedMs, eventBytes: 0, digests: [] },
      ...(reclaim && { reclaimedFrom: reclaim.writerId }),
    },
  ];
}

function describeGap(periods: readonly Period[], { head, gap, reclaim }: PeriodStart): string {
  if (reclaim) return "another cluster had taken over the backup";

  const last = periods.at(-1);
  const own = periods.findLast((period) => isSameHistory(period, head));
  if (!own || !last || isSameHistory(own, last)) return gap?.message ?? "";
  return `the cluster of period ${own.number} returned after another one had taken over the backup`;
}

/**
 * Two clusters ran at the same time if the periods of one surround a period of the other.
 *
 * @returns the last period of such a cluster, if a user could mean it instead of this period. Once
 * it is released, the operator has decided, and only the surrounded periods remain in doubt.
 */
export function findRivalPeriod(periods: readonly Period[], period: Period): Period | undefined {
  return periods.findLast((other) => {
    if (isSameHistory(other, period) || other.snapshots.length === 0) return false;

    // A period without a history ID can match both, and then proves nothing.
    const unambiguous = periods.filter(
      (one) => isSameHistory(one, other) !== isSameHistory(one, period),
    );
    const hasPeriodBetween = (identity: Identity, from: number, to: number): boolean =>
      unambiguous.some(
        (one) => one.number > from && one.number < to && isSameHistory(one, identity),
      );
    const isSurrounded =
      hasPeriodBetween(other, 0, period.number) && hasPeriodBetween(other, period.number, Infinity);
    const isReplaced = other.number < period.number && hasPeriodBetween(period, 0, other.number);
    return isSurrounded || (isReplaced && isHeld(other));
  });
}
