// Finds the period and the snapshots from which a requested moment is restored.
import { formatPointInTime } from "../base/pointInTime.ts";
import {
  BackupError,
  endTimeOf,
  type Manifest,
  type Period,
  type SnapshotRecord,
} from "./format.ts";

/** Without a time or a revision, the latest state. */
export interface RestoreTarget {
  readonly timeMs?: number | undefined;
  readonly revision?: number | undefined;
  /** Limits the choice to the period with this number. */
  readonly period?: number | undefined;
}

export interface Moment {
  readonly revision: number;
  readonly timeMs: number;
}

export interface RecoverablePeriod {
  readonly period: Period;
  readonly first: Moment;
  readonly last: Moment;
}

export const timeText = (timeMs: number): string => formatPointInTime(timeMs, { exact: true });

export const momentText = ({ revision, timeMs }: Moment): string =>
  `revision ${revision} at ${timeText(timeMs)}`;

export const recoverablePeriods = (periods: readonly Period[]): RecoverablePeriod[] =>
  periods.flatMap((period) => {
    const [first] = period.snapshots;
    const last = { revision: period.end.revision, timeMs: endTimeOf(period) };
    return first === undefined ? [] : [{ period, first, last }];
  });

/**
 * @returns the period, and its snapshots that are not later than the target, newest first.
 * @throws {BackupError} unless exactly one state matches.
 */
export function findRestorePoint(
  periods: readonly Period[],
  target: RestoreTarget,
): { readonly period: Period; readonly snapshots: readonly SnapshotRecord[] } {
  const all = recoverablePeriods(periods);
  if (all.length === 0) throw new BackupError("the backup has no complete snapshot yet");
  const allowed = all.filter(({ period }) => period.number === (target.period ?? period.number));
  if (allowed.length === 0) {
    throw new BackupError(`--period must be one of ${numbersOf(all)}, but is ${target.period}`);
  }
  const { timeMs, revision } = target;
  const isNotLater = (moment: Moment): boolean =>
    moment.timeMs <= (timeMs ?? Infinity) && moment.revision <= (revision ?? Infinity);
  const started = allowed.filter(({ first }) => isNotLater(first));
  const matches = started.filter(
    ({ last }) => last.timeMs >= (timeMs ?? 0) && last.revision >= (revision ?? 0),
  );
  if (revision !== undefined && matches.length > 1) {
    throw new BackupError(
      `revision ${revision} occurs in periods ${numbersOf(matches)}, whose contents may differ; select one with --period`,
    );
  }
  const period = matches.at(-1)?.period;
  if (period !== undefined)
    return { period, snapshots: period.snapshots.filter(isNotLater).reverse() };
  const before = started.at(-1)?.last;
  const after = allowed.find(({ first }) => !isNotLater(first))?.first;
  throw new BackupError(
    [
      `${timeMs === undefined ? `revision ${revision}` : timeText(timeMs)} is not in the backup.`,
      ...(before ? [`The last recoverable moment before it is ${momentText(before)}.`] : []),
      ...(after ? [`The first recoverable moment after it is ${momentText(after)}.`] : []),
    ].join("\n"),
  );
}

/** @throws {BackupError} unless exactly one state matches. */
export const resolveTarget = (
  { periods }: Manifest,
  target: RestoreTarget,
): ReturnType<typeof findRestorePoint> => findRestorePoint(periods, target);

const numbersOf = (list: readonly RecoverablePeriod[]): string =>
  list.map(({ period }) => period.number).join(", ");

/** Completes the error about a file. */
export const lastMomentText = (moment: Moment | undefined): string =>
  moment === undefined
    ? "No earlier moment is recoverable."
    : `The last recoverable moment before it is ${momentText(moment)}.`;

/** The end of the recoverable period before this one. */
export const momentBefore = (periods: readonly Period[], period: Period): Moment | undefined =>
  recoverablePeriods(periods.slice(0, periods.indexOf(period))).at(-1)?.last;
