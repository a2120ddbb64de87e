// Checks every file of a backup, and restores its latest state into a temporary file.
import { setImmediate as nextTurn } from "node:timers/promises";
import { SnapshotFile } from "../restore/snapshotFile.ts";
import { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { EtcdRows } from "../state/etcdFormat/etcdRows.ts";
import {
  type Archive,
  listArchiveDamage,
  listPeriodFiles,
  openArchive,
  readSegment,
  reopenAfterRetention,
} from "./archive.ts";
import { readBundles } from "./bundles.ts";
import { BackupError, BackupFileError, type Period, segmentName } from "./format.ts";
import {
  momentOf,
  type Restored,
  type RestoreOptions,
  readNextSegment,
  restoreBackup,
} from "./restore.ts";
import { lastMomentText, type Moment, recoverablePeriods } from "./restorePoint.ts";
import { fetchSnapshot, openScratchFile } from "./snapshots.ts";

const rowsPerTurn = 10_000;
/** Further damaged files are only counted. */
const reportedFilesMax = 20;

type VerifyOptions = Omit<RestoreOptions, "file">;

export interface Verified extends Restored {
  readonly snapshots: number;
  readonly segments: number;
}

/** @throws {BackupError | DestinationError} or an error of the system. */
export async function verifyBackup(archive: Archive, options: VerifyOptions): Promise<Verified> {
  const check = new FileCheck(archive, options);
  const periods = recoverablePeriods(archive.manifest.periods);
  for (const { period } of periods) await check.checkPeriod(period);

  // Retention and new bundles may have replaced files meanwhile.
  const current = await openArchive(archive.destination);
  await readBundles(current, 1).catch((error: Error) => {
    if (!(error instanceof BackupFileError)) throw error;
    check.problems.push(error.message);
  });
  for (const error of listArchiveDamage(archive)) check.report(error);

  const { problems, snapshots, segments } = check;
  if (problems.length > 0) {
    const more = problems.length - reportedFilesMax;
    const lines = problems.slice(0, reportedFilesMax);
    if (more > 0) lines.push(`${more} more files are damaged or missing.`);
    throw new BackupFileError(lines.join("\n"));
  }

  return { ...(await trialRestore(current, options)), snapshots, segments };
}

class FileCheck {
  readonly #archive: Archive;
  readonly #options: VerifyOptions;
  readonly problems: string[] = [];
  snapshots = 0;
  segments = 0;
  #bytes = 0;
  /** The last version of the backup that was read, and its files if it differs from the first. */
  #current: { readonly archive: Archive; readonly files?: ReadonlySet<string> };
  #lastRecoverable: Moment | undefined;

  constructor(archive: Archive, options: VerifyOptions) {
    this.#archive = archive;
    this.#options = options;
    this.#current = { archive };
  }

  report(error: unknown): void {
    if (!(error instanceof BackupFileError)) throw error;
    this.problems.push(
      `${error.message}\n${lastMomentText(this.#archive.manifest, this.#lastRecoverable)}`,
    );
  }

  /** A file that expired during the check is not a problem. */
  async #reportUnlessExpired(name: string, error: unknown): Promise<void> {
    if (!(error instanceof BackupFileError)) throw error;
    if (this.#current.files?.has(name) === false) return;

    const archive = await reopenAfterRetention(this.#current.archive);
    if (archive !== undefined) {
      const files = new Set(
        archive.manifest.periods.flatMap((period) => [...listPeriodFiles(period)]),
      );
      this.#current = { archive, files };
    }
    if (this.#current.files?.has(name) !== false) this.report(error);
  }

  async checkPeriod(period: Period): Promise<void> {
    // After a damaged file, no moment is reached until the next intact snapshot.
    let reached: Moment | undefined;
    for (const [index, snapshot] of period.snapshots.entries()) {
      this.snapshots++;
      try {
        await fetchSnapshot(this.#archive.destination, snapshot, this.#options);
        reached = snapshot;
        this.#lastRecoverable = snapshot;
      } catch (error) {
        await this.#reportUnlessExpired(snapshot.name, error);
      }

      const end = period.snapshots[index + 1]?.nextSegment ?? period.end.segment + 1;
      for (let number = snapshot.nextSegment; number < end; number++) {
        reached = await this.#checkSegment(period.number, number, reached);
        this.#lastRecoverable = reached ?? this.#lastRecoverable;
      }
    }
  }

  async #checkSegment(
    period: number,
    number: number,
    reached: Moment | undefined,
  ): Promise<Moment | undefined> {
    this.#options.signal?.throwIfAborted();
    this.segments++;

    try {
      const { end, events } = await (reached === undefined
        ? readSegment(this.#archive, period, number)
        : readNextSegment(this.#archive, { period, number, revision: reached.revision }));
      this.#bytes += events.length;
      this.#options.onTransfer("checking segments", this.#bytes, 0);
      return reached && momentOf(end);
    } catch (error) {
      await this.#reportUnlessExpired(segmentName(period, number), error);
      return undefined;
    }
  }
}

/** Reads the result as `snapshot restore` does. */
async function trialRestore(archive: Archive, options: VerifyOptions): Promise<Restored> {
  await using file = await openScratchFile(options.scratchDirectory);
  const restored = await restoreBackup(archive, {}, { ...options, file });
  const snapshot = new SnapshotFile(file.fd);
  await snapshot.check((bytes, total) => options.onTransfer("checking the result", bytes, total));

  const rows = new EtcdRows(new EtcdDatabase(snapshot), { members: [], bumpRevision: 0 });
  let count = 0;
  let bytes = 0;
  for (const { value } of rows.rows()) {
    bytes += value.length;
    count++;
    if (count % rowsPerTurn !== 0) continue;

    options.onTransfer("reading the result", bytes, 0);
    await nextTurn();
    options.signal?.throwIfAborted();
  }

  if (rows.revision === restored.revision) return restored;
  throw new BackupError(
    `the trial restore has revision ${rows.revision} instead of ${restored.revision}`,
  );
}
