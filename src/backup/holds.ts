// A hold keeps the last state before a reset of the cluster, until an operator releases it.
//
// A release is a file of its own, which readers and the writer apply to the manifest. The command
// therefore does not compete with a running backup for the next manifest.
import type { Destination } from "./destination/destination.ts";
import {
  BackupError,
  encodeFile,
  isHeld,
  type Manifest,
  type Period,
  releaseName,
} from "./format.ts";

/**
 * The gap reasons with which versions before 0.5.0, which had no holds, recorded a possible reset.
 */
const resetReasons = /restored|replaced|changed|no events/;

/** Gives each period but the last its `heldRevision`, if a release before 0.5.0 ended it. */
export const withInferredHolds = (periods: readonly Period[]): Period[] =>
  periods.map((period, at) => {
    const next = periods[at + 1];
    if (next === undefined || period.heldRevision !== undefined) return period;
    return { ...period, heldRevision: resetReasons.test(next.gapReason) ? period.end.revision : 0 };
  });

/**
 * Ends a period that the process of another cluster may have written to.
 * @param own the last period as it was before that process took over.
 */
export function reclaimed(period: Period, own: Period): Period {
  const ownRevision = period.number === own.number ? own.end.revision : 0;
  return {
    ...period,
    heldRevision: ownRevision || period.end.revision,
    ...(ownRevision < period.end.revision && { foreignRevision: ownRevision + 1 }),
  };
}

/** @returns the numbers of the held periods that an operator has released. */
export async function findReleases(
  destination: Destination,
  { backupId, periods }: Manifest,
): Promise<number[]> {
  const released: number[] = [];
  for (const { number } of periods.filter(isHeld)) {
    if (await destination.has(releaseName(number, backupId))) released.push(number);
  }
  return released;
}

export const withoutHolds = (periods: readonly Period[], released: readonly number[]): Period[] =>
  periods.map((one) => (released.includes(one.number) ? { ...one, heldRevision: 0 } : one));

/** @throws {BackupError | DestinationError} */
export async function releasePeriod(
  destination: Destination,
  { backupId, periods }: Manifest,
  number: number,
): Promise<void> {
  const held = periods.filter(isHeld).map((period) => period.number);
  if (held.length === 0) throw new BackupError(`${destination.location} has no held period`);
  if (!held.includes(number)) {
    throw new BackupError(`--period must be a held period (${held.join(", ")}), but is ${number}`);
  }
  if (periods.every((period) => period.number <= number || period.snapshots.length === 0)) {
    throw new BackupError(
      `period ${number} cannot be released yet, because no later period has a snapshot`,
    );
  }

  await destination.create(releaseName(number, backupId), encodeFile({}));
}
