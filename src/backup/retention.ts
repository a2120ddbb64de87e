// Decides which snapshots are kept, and which files are no longer needed.
import { endTimeOf, type Period, parseName } from "./format.ts";

/** A snapshot is kept if either rule keeps it. 0 disables a rule; without rules, all are kept. */
export interface Retention {
  /** Every recorded moment of this age or younger stays recoverable. */
  readonly keepMs: number;
  /** Number of newest snapshots to keep. */
  readonly keepSnapshots: number;
}

/** @returns the periods without the expired snapshots; `periods` itself if none has expired. */
export function retainedPeriods(
  periods: readonly Period[],
  { keepMs, keepSnapshots }: Retention,
  nowMs: number,
): readonly Period[] {
  if (keepMs === 0 && keepSnapshots === 0) return periods;
  const all = periods.flatMap((period) =>
    period.snapshots.map((_, index) => ({
      period,
      index,
      neededUntilMs: period.snapshots[index + 1]?.timeMs ?? endTimeOf(period),
    })),
  );
  const oldest = all.find(
    ({ neededUntilMs }, at) =>
      all.length - at <= Math.max(1, keepSnapshots) ||
      (keepMs > 0 && neededUntilMs >= nowMs - keepMs),
  );
  if (oldest === undefined || oldest === all[0]) return periods;
  const { period, index } = oldest;
  return [
    { ...period, snapshots: period.snapshots.slice(index) },
    ...periods.slice(periods.indexOf(period) + 1),
  ];
}

/** Selects expired files, and snapshots that a crash left without a record. */
export function unneededFiles(periods: readonly Period[], names: readonly string[]): string[] {
  const recorded = new Set(periods.flatMap(({ snapshots }) => snapshots.map(({ name }) => name)));
  const byNumber = new Map(periods.map((period) => [period.number, period]));
  const current = periods.at(-1)?.number ?? 0;
  return names.filter((name) => {
    const file = parseName(name);
    if (file === undefined || file.kind === "manifest" || file.period > current) return false;
    if (file.kind === "snapshot") return !recorded.has(name);
    const first = byNumber.get(file.period)?.snapshots[0];
    return first === undefined ? file.period < current : file.number < first.nextSegment;
  });
}
