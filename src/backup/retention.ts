// Decides which snapshots are kept, and which files are no longer needed.
//
// The order of removal matters. Files are listed, then a manifest without the expired ones is
// committed, and only then are the listed files removed that it does not need. The commit stops any
// other writer from recording a listed snapshot.
import { endTimeOf, isHeld, type Manifest, type Period, parseName, releaseName } from "./format.ts";

/** A snapshot is kept if either rule keeps it. 0 disables a rule; without rules, all are kept. */
export interface Retention {
  /** Every recorded moment of this age or younger stays recoverable. */
  readonly keepMs: number;
  /** The number of newest snapshots to keep. */
  readonly keepSnapshots: number;
}

export interface RetentionRules extends Retention {
  /** The snapshot before the newest stays for this long, since a copy may have begun with it. */
  readonly graceMs: number;
}

/**
 * @param ageMsOf how much time has certainly passed since a recorded time.
 * @returns the periods without the expired snapshots; `periods` itself if none has expired.
 */
export function retainedPeriods(
  periods: readonly Period[],
  { keepMs, keepSnapshots, graceMs }: RetentionRules,
  ageMsOf: (timeMs: number) => number,
): readonly Period[] {
  if (keepMs === 0 && keepSnapshots === 0) return periods;

  const all = periods.flatMap((period) =>
    period.snapshots.map((snapshot, index) => {
      const next = period.snapshots[index + 1];
      return {
        snapshot,
        neededUntilMs: next?.timeMs ?? endTimeOf(period),
        isHeld: isHeld(period) && (next?.revision ?? Infinity) > (period.heldRevision ?? 0),
      };
    }),
  );

  const oldestKept = all.findIndex(({ neededUntilMs }, at) => {
    const placeFromEnd = all.length - at;
    if (placeFromEnd <= Math.max(1, keepSnapshots)) return true;
    if (keepMs > 0 && ageMsOf(neededUntilMs) <= keepMs) return true;
    return placeFromEnd === 2 && ageMsOf(neededUntilMs) < graceMs;
  });
  const removable = all.slice(0, oldestKept).filter((one) => !one.isHeld);
  const expired = new Set(removable.map(({ snapshot }) => snapshot));
  if (expired.size === 0) return periods;

  return periods
    .map((period) => ({ ...period, snapshots: period.snapshots.filter((s) => !expired.has(s)) }))
    .filter(({ snapshots }, at) => snapshots.length > 0 || at === periods.length - 1);
}

/** Selects expired files, applied releases, and files that a crash left without a record. */
export function unneededFiles(
  { backupId, periods }: Pick<Manifest, "backupId" | "periods">,
  names: readonly string[],
): string[] {
  const recorded = new Set(
    periods.flatMap(({ snapshots, bundles = [] }) => [...snapshots.map((s) => s.name), ...bundles]),
  );
  const byNumber = new Map(periods.map((period) => [period.number, period]));
  const current = periods.at(-1)?.number ?? 0;

  return names.filter((name) => {
    const file = parseName(name);
    if (file === undefined || file.kind === "manifest" || file.period > current) return false;

    const period = byNumber.get(file.period);
    if (file.kind === "release") {
      return name === releaseName(file.period, backupId) && !(period && isHeld(period));
    }
    if (file.kind !== "segment") return !recorded.has(name);
    const first = period?.snapshots[0];
    return first === undefined ? file.period < current : file.number < first.nextSegment;
  });
}
