// Finds the period and the snapshots from which a requested moment is restored.
import {
  BackupError,
  endTimeOf,
  type Manifest,
  type Period,
  type SnapshotRecord,
  writerOf,
} from "./format.ts";
import { timeText, WallClock } from "./wallClock.ts";

/** A target without a time or a revision means the latest state. */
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

export interface RestorePoint {
  readonly period: Period;
  /** The snapshots that are not later than the target, newest first. */
  readonly snapshots: readonly SnapshotRecord[];
}

export interface ResolvedTarget extends RestorePoint {
  /** The requested time as a recorded time. */
  readonly timeMs?: number;
  readonly warnings: readonly string[];
}

/** How long a process may need to store a manifest that is due. */
export const manifestDelayMs = 5_000;
const reportedStepsMax = 4;

export const wallMoment = (clock: WallClock, { revision, timeMs }: Moment): Moment => ({
  revision,
  timeMs: clock.toWall(timeMs),
});

export const momentText = ({ revision, timeMs }: Moment): string =>
  `revision ${revision} at ${timeText(timeMs)}`;

export const recoverablePeriods = (periods: readonly Period[]): RecoverablePeriod[] =>
  periods.flatMap((period) => {
    const [first] = period.snapshots;
    const last = { revision: period.end.revision, timeMs: endTimeOf(period) };
    return first === undefined ? [] : [{ period, first, last }];
  });

/**
 * @param target has a recorded time, if any.
 * @throws {BackupError} unless exactly one state matches.
 */
export function findRestorePoint(
  periods: readonly Period[],
  target: RestoreTarget,
  clock = new WallClock(),
  requestedMs = target.timeMs,
): RestorePoint {
  const all = recoverablePeriods(periods);
  if (all.length === 0) throw new BackupError("the backup has no complete snapshot yet");
  const allowed = all.filter(({ period }) => period.number === (target.period ?? period.number));
  if (allowed.length === 0) {
    throw new BackupError(
      `--period must be one of ${formatPeriodNumbers(all)}, but is ${target.period}`,
    );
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
      `revision ${revision} occurs in periods ${formatPeriodNumbers(matches)}, whose contents may differ; select one with --period`,
    );
  }

  const period = matches.at(-1)?.period;
  if (period !== undefined) {
    return { period, snapshots: period.snapshots.filter(isNotLater).reverse() };
  }

  const before = started.at(-1)?.last;
  const after = allowed.find(({ first }) => !isNotLater(first))?.first;
  const text = (moment: Moment): string => momentText(wallMoment(clock, moment));
  const requested = requestedMs === undefined ? `revision ${revision}` : timeText(requestedMs);
  const lines = [`${requested} is not in the backup.`];
  if (before) lines.push(`The last recoverable moment before it is ${text(before)}.`);
  if (after) lines.push(`The first recoverable moment after it is ${text(after)}.`);
  throw new BackupError(lines.join("\n"));
}

/**
 * @param target has a wall-clock time, if any.
 * @throws {BackupError} unless exactly one state matches.
 */
export function resolveTarget(manifest: Manifest, target: RestoreTarget): ResolvedTarget {
  const clock = new WallClock(manifest);
  const { periods } = manifest;
  const wallMs = target.timeMs;
  if (wallMs === undefined) return { ...findRestorePoint(periods, target, clock), warnings: [] };

  const errors: BackupError[] = [];
  for (const timeMs of clock.fromWall(wallMs)) {
    const endMs = unconfirmedAfter(manifest, timeMs);
    try {
      const point = findRestorePoint(
        periods,
        { ...target, timeMs: endMs ?? timeMs },
        clock,
        wallMs,
      );

      const warnings: string[] = [];
      const doubt = clock.doubtAbout(wallMs, timeMs);
      if (doubt !== undefined) warnings.push(doubt);
      if (endMs) {
        const end = timeText(clock.toWall(endMs));
        warnings.push(
          `the backup is known to be complete only up to ${end}; later writes may be missing`,
        );
      }
      return { ...point, timeMs, warnings };
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      errors.push(error);
    }
  }

  const steps = clock.steps
    .slice(-reportedStepsMax)
    .map(({ fromMs, toMs }) => `${timeText(fromMs)} to ${timeText(toMs)}`)
    .map((times) => `Warning: the backup's clock stepped from ${times}`);
  throw new BackupError([errors.at(-1)?.message, ...steps].join("\n"));
}

/**
 * @returns the end of the last period, if the time is after it but its writer may still confirm it.
 */
function unconfirmedAfter(manifest: Manifest, timeMs: number): number | undefined {
  const period = manifest.periods.at(-1);
  if (period === undefined) return undefined;

  const writer = writerOf(manifest);
  const endMs = endTimeOf(period);
  const idleMs = writer?.isStopped === false ? writer.idleIntervalMs + manifestDelayMs : 0;
  const lastMs = Math.max(endMs + idleMs, period.end.receivedMs);
  return timeMs > endMs && timeMs <= lastMs ? endMs : undefined;
}

const formatPeriodNumbers = (list: readonly RecoverablePeriod[]): string =>
  list.map(({ period }) => period.number).join(", ");

/** Returns the sentence that ends the error about a missing or damaged file. */
export const lastMomentText = (manifest: Manifest, moment: Moment | undefined): string =>
  moment === undefined
    ? "No earlier moment is recoverable."
    : `The last recoverable moment before it is ${momentText(wallMoment(new WallClock(manifest), moment))}.`;

/** The end of the recoverable period before this one. */
export const momentBefore = (periods: readonly Period[], period: Period): Moment | undefined =>
  recoverablePeriods(periods.slice(0, periods.indexOf(period))).at(-1)?.last;
