// Restores one moment of a continuous backup as a snapshot file.
import type { FileHandle } from "node:fs/promises";
import { SnapshotFile } from "../cluster/restore/snapshotFile.ts";
import { BoltFile } from "../storage/bolt/fileReader.ts";
import { type Archive, damageOf, readSegment } from "./archive.ts";
import { type Change, changesOf } from "./events.ts";
import {
  BackupFileError,
  damagedFile,
  endTimeOf,
  type Period,
  type Position,
  type SnapshotRecord,
  segmentName,
} from "./format.ts";
import { RestoredFile, unknownLeaseTtlSec } from "./restoredFile.ts";
import {
  lastMomentText,
  type Moment,
  momentBefore,
  type RestoreTarget,
  resolveTarget,
  timeText,
} from "./restorePoint.ts";
import type { Segment } from "./segment.ts";
import { fetchSnapshot, openScratchFile, type Transfer } from "./snapshots.ts";

/** While a backup keeps up, the time of a write is known to within one or two seconds. */
const timeUncertaintyMsMax = 3_000;

export interface RestoreOptions extends Transfer {
  /** Holds the uncompressed snapshot from which the restore starts. */
  readonly scratchDirectory: string;
  readonly onWarning: (message: string) => void;
}

export interface Restored extends Moment {
  readonly period: number;
}

/**
 * @param options has the empty file to write, which must also be readable.
 * @returns the restored revision, and a time at which it was current.
 * @throws {BackupError | DestinationError} or an error of the system.
 */
export async function restoreBackup(
  archive: Archive,
  target: RestoreTarget,
  options: RestoreOptions,
): Promise<Restored> {
  const { period, snapshots } = resolveTarget(archive.manifest, target);
  for (const { message } of damageOf(archive)) {
    options.onWarning(`${message}; the end of the backup may be missing`);
  }
  if ((target.timeMs ?? target.revision ?? target.period) === undefined) {
    warnAboutLatest(archive.manifest.periods, period, options);
  }
  const { snapshot, scratch } = await fetchFirstIntact(archive, { period, snapshots }, options);
  try {
    const restored = new RestoredFile(new BoltFile(new SnapshotFile(scratch.fd)), options);
    await restored.copyKeys();
    const moment = await replay(archive, { period, snapshot, target, restored }, options);
    await restored.finish();
    if (restored.unknownLeaseCount > 0) {
      options.onWarning(
        `leases that ended before their TTL was recorded get a TTL of ${unknownLeaseTtlSec} s (${restored.unknownLeaseCount} in this file)`,
      );
    }
    return { ...moment, period: period.number };
  } finally {
    await scratch.close();
  }
}

/** Warns if the latest recoverable state may not be the one that the user expects. */
function warnAboutLatest(
  periods: readonly Period[],
  period: Period,
  { onWarning }: RestoreOptions,
): void {
  const [previous, next] = [-1, 1].map((step) => periods[periods.indexOf(period) + step]);
  if (next !== undefined) {
    onWarning(
      `later writes are not recoverable: ${next.gapReason}, and period ${next.number} has no complete snapshot yet`,
    );
  }
  if (previous !== undefined && previous.end.revision > period.end.revision) {
    onWarning(
      `the cluster was reset or restored after revision ${previous.end.revision}; --period ${previous.number} selects the state before that`,
    );
  }
}

async function fetchFirstIntact(
  archive: Archive,
  { period, snapshots }: ReturnType<typeof resolveTarget>,
  options: RestoreOptions,
): Promise<{ readonly snapshot: SnapshotRecord; readonly scratch: FileHandle }> {
  const reasons: string[] = [];
  for (const snapshot of snapshots) {
    const scratch = await openScratchFile(options.scratchDirectory);
    try {
      await fetchSnapshot(archive.destination, snapshot, { ...options, file: scratch });
      for (const reason of reasons) {
        options.onWarning(
          `${reason}; using the snapshot of ${timeText(snapshot.timeMs)}, with its users and roles`,
        );
      }
      return { snapshot, scratch };
    } catch (error) {
      await scratch.close();
      if (!(error instanceof BackupFileError)) throw error;
      reasons.push(error.message);
    }
  }
  const last = momentBefore(archive.manifest.periods, period);
  throw new BackupFileError([...reasons, lastMomentText(last)].join("\n"));
}

interface Replay {
  readonly period: Period;
  readonly snapshot: SnapshotRecord;
  readonly target: RestoreTarget;
  readonly restored: RestoredFile;
}

export const momentOf = ({ revision, receivedMs, confirmedMs }: Position): Moment => ({
  revision,
  timeMs: Math.max(receivedMs, confirmedMs),
});

/** @throws {BackupFileError} also if the segment does not contain the revision after `revision`. */
export async function readNextSegment(
  archive: Archive,
  { period, number, revision }: Record<"period" | "number" | "revision", number>,
): Promise<Segment> {
  const segment = await readSegment(archive, period, number);
  if (segment.firstRevision <= revision + 1 && segment.end.revision > revision) return segment;
  throw damagedFile(segmentName(period, number), `it lacks revision ${revision + 1}`);
}

async function replay(
  archive: Archive,
  { period, snapshot, target, restored }: Replay,
  { onTransfer, onWarning, signal }: RestoreOptions,
): Promise<Moment> {
  const { timeMs = Infinity, revision: lastRevision = Infinity } = target;
  let reached: Moment = { revision: snapshot.revision, timeMs: snapshot.timeMs };
  let doneBytes = 0;
  for (let number = snapshot.nextSegment; number <= period.end.segment; number++) {
    if (reached.revision === lastRevision) return reached;
    signal?.throwIfAborted();
    const next = { period: period.number, number, revision: reached.revision };
    const segment = await readNextSegment(archive, next).catch((error: unknown) => {
      if (!(error instanceof BackupFileError)) throw error;
      throw new BackupFileError(`${error.message}\n${lastMomentText(reached)}`);
    });
    const { times, end, events, leases } = segment;
    const firstLater = times.find(([, , receivedMs]) => receivedMs > timeMs);
    const lastInTime = firstLater === undefined ? end.revision : firstLater[0] - 1;
    const revision = Math.max(reached.revision, Math.min(lastInTime, lastRevision));
    await restored.addChanges(changesBetween(events, reached.revision, revision), leases);
    doneBytes += events.length;
    onTransfer("applying changes", doneBytes, 0);
    if (firstLater !== undefined) {
      const [, afterMs, receivedMs] = firstLater;
      if (afterMs < timeMs && receivedMs - afterMs > timeUncertaintyMsMax) {
        onWarning(
          `the backup was stopped or disconnected from ${timeText(afterMs)} to ${timeText(receivedMs)}, so writes of that interval have no exact time and are left out. Use --to-revision to include some of them.`,
        );
        return { revision, timeMs: afterMs };
      }
      return { revision, timeMs };
    }
    if (revision === lastRevision) {
      return { revision, timeMs: times.findLast(([first]) => first <= revision)?.[2] ?? 0 };
    }
    reached = momentOf(end);
    if (timeMs <= reached.timeMs) break;
  }
  if (reached.revision === lastRevision) return reached;
  return { revision: reached.revision, timeMs: Math.min(timeMs, endTimeOf(period)) };
}

function* changesBetween(events: Buffer, after: number, last: number): Generator<Change, void> {
  for (const change of changesOf(events)) {
    if (change.revision > last) return;
    if (change.revision > after) yield change;
  }
}
