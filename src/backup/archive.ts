// Reads the manifest and the segments of a backup.
import { type Destination, DestinationError } from "./destination/destination.ts";
import {
  BackupError,
  BackupFileError,
  damagedFile,
  decodeFile,
  type Manifest,
  manifestName,
  manifestPrefix,
  type Period,
  parseName,
  segmentName,
} from "./format.ts";
import { findReleases, withInferredHolds, withoutHolds } from "./holds.ts";
import { decodeSegment, type Segment } from "./segment.ts";

export interface Archive {
  readonly destination: Destination;
  /** The manifest, updated with the segments and releases that were stored after it. */
  readonly manifest: Manifest;
  /** The highest number in use, even if that manifest is damaged. */
  readonly manifestNumber: number;
  /** Newer manifests that could not be used. */
  readonly damagedManifests: readonly BackupFileError[];
  /** A segment after those of `manifest` that could not be used. */
  readonly damagedSegment?: BackupFileError;
}

/** A running backup can remove a manifest between the listing and the read. */
const listingsMax = 5;

const isMissing = (error: unknown): boolean =>
  error instanceof BackupFileError && (error.cause as DestinationError)?.kind === "missing";

/** @throws {BackupFileError} if the object is missing or cannot be decrypted. */
export async function* readChunks(
  destination: Destination,
  name: string,
): AsyncGenerator<Uint8Array, void> {
  try {
    yield* destination.read(name);
  } catch (error) {
    const kind = error instanceof DestinationError ? error.kind : undefined;
    if (kind !== "missing" && kind !== "damaged") throw error;
    throw new BackupFileError((error as DestinationError).message, { cause: error });
  }
}

export async function readObject(destination: Destination, name: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of readChunks(destination, name)) chunks.push(chunk);
  return Buffer.concat(chunks);
}

export async function readManifest(destination: Destination, number: number): Promise<Manifest> {
  const name = manifestName(number);
  return decodeFile<Manifest>(name, await readObject(destination, name)).header;
}

/** @returns the numbers of the stored manifests, newest first. */
export async function manifestNumbers(destination: Destination): Promise<number[]> {
  const names = (await destination.list(manifestPrefix)).map(({ name }) => parseName(name));
  return names.flatMap((name) => (name?.kind === "manifest" ? [name.number] : [])).reverse();
}

/**
 * Reads a manifest that proves that no later one has been removed. Manifests are removed in the
 * order of their numbers, except for checkpoints. If a later number was free before this call, it
 * has therefore never been used, and no listing is needed to find the newest manifest.
 *
 * @returns undefined if the manifest is a checkpoint, or is missing or damaged.
 */
export async function readAnchor(
  destination: Destination,
  number: number,
): Promise<Manifest | undefined> {
  try {
    const manifest = await readManifest(destination, number);
    return manifest.checkpoints?.includes(number) ? undefined : manifest;
  } catch (error) {
    if (error instanceof BackupFileError) return undefined;
    throw error;
  }
}

/** @throws {BackupFileError} also for an intact segment that belongs elsewhere. */
export async function readSegment(
  { destination, manifest }: Pick<Archive, "destination" | "manifest">,
  period: number,
  number: number,
): Promise<Segment> {
  const name = segmentName(period, number);
  const segment = await decodeSegment(name, await readObject(destination, name));

  if (segment.backupId !== manifest.backupId) {
    throw damagedFile(name, "it belongs to another backup");
  }
  const storedName = segmentName(segment.period, segment.end.segment);
  if (storedName !== name) throw damagedFile(name, `it has the contents of ${storedName}`);
  return segment;
}

/**
 * @returns undefined if the destination has no backup.
 * @throws {BackupError | DestinationError}
 */
export async function findArchive(destination: Destination): Promise<Archive | undefined> {
  listings: for (let listing = 1; ; listing++) {
    const numbers = await manifestNumbers(destination);
    const damage: BackupFileError[] = [];
    for (const number of numbers) {
      try {
        const manifest = await readManifest(destination, number);
        const manifestNumber = numbers[0] ?? number;
        const archive = { destination, manifest, manifestNumber, damagedManifests: damage };
        return await withHolds(await withLaterSegments(archive));
      } catch (error) {
        if (!(error instanceof BackupFileError)) throw error;
        if (!isMissing(error)) damage.push(error);
        // A checkpoint would be much older than the manifests that have replaced this one.
        else if (listing < listingsMax) continue listings;
      }
    }

    if (damage.length > 0) {
      const reasons = damage.map(({ message }) => message).join("; ");
      throw new BackupError(`${destination.location} has no intact manifest: ${reasons}`);
    }

    const objects = await destination.list();
    if (!objects.some(({ name }) => parseName(name))) return undefined;
    if (listing === listingsMax) {
      throw new BackupError(
        `${destination.location} contains backup files, but its ${manifestPrefix}* files are missing`,
      );
    }
  }
}

/**
 * Like `findArchive`, but usually without a listing.
 * @returns `known` itself if there is no newer manifest.
 */
export async function refreshArchive(known: Archive): Promise<Archive | undefined> {
  const { destination } = known;
  let manifestNumber = known.manifestNumber;
  while (await destination.has(manifestName(manifestNumber + 1))) manifestNumber++;

  const manifest = await readAnchor(destination, manifestNumber);
  if (manifest === undefined) {
    const [newest] = await manifestNumbers(destination);
    return newest === known.manifestNumber ? known : await findArchive(destination);
  }

  if (manifestNumber === known.manifestNumber) return known;
  const archive = { destination, manifest, manifestNumber, damagedManifests: [] };
  return await withHolds(await withLaterSegments(archive));
}

/** @throws {BackupError | DestinationError} */
export async function openArchive(destination: Destination): Promise<Archive> {
  const archive = await findArchive(destination);
  if (archive === undefined) throw new BackupError(`${destination.location} contains no backup`);
  return archive;
}

/** A crash can leave a segment that no manifest mentions yet, and a slow copy can have many. */
async function withLaterSegments(archive: Archive): Promise<Archive> {
  const { destination } = archive;
  let { manifest } = archive;
  let last = manifest.periods.at(-1);
  if (last === undefined) return archive;

  const nextName = ({ number, end }: Period): string => segmentName(number, end.segment + 1);
  while (await destination.has(nextName(last))) {
    try {
      const { end } = await readSegment(archive, last.number, last.end.segment + 1);
      last = { ...last, end };
      manifest = withLastPeriod(manifest, last);
    } catch (error) {
      if (!(error instanceof BackupFileError)) throw error;
      if (isMissing(error)) break;
      return { ...archive, manifest, damagedSegment: error };
    }
  }
  return { ...archive, manifest };
}

async function withHolds(archive: Archive): Promise<Archive> {
  const manifest = { ...archive.manifest, periods: withInferredHolds(archive.manifest.periods) };
  const periods = withoutHolds(manifest.periods, await findReleases(archive.destination, manifest));
  return { ...archive, manifest: { ...manifest, periods } };
}

/** @returns the current version of the backup, if retention has removed files of this one. */
export async function reopenAfterRetention(archive: Archive): Promise<Archive | undefined> {
  const current = await openArchive(archive.destination);
  const namesIn = ({ manifest }: Archive): string[] =>
    manifest.periods.flatMap(({ snapshots }) => snapshots.map(({ name }) => name));
  const kept = new Set(namesIn(current));
  const isSameBackup = current.manifest.backupId === archive.manifest.backupId;
  return isSameBackup && namesIn(archive).some((name) => !kept.has(name)) ? current : undefined;
}

export const withLastPeriod = (manifest: Manifest, period: Period): Manifest => ({
  ...manifest,
  periods: [...manifest.periods.slice(0, -1), period],
});

/** The files that a restore can need, starting with the snapshot at `snapshotIndex`. */
export function* listPeriodFiles(period: Period, snapshotIndex = 0): Generator<string, void> {
  const snapshots = period.snapshots.slice(snapshotIndex);
  for (const { name } of snapshots) yield name;

  const first = snapshots[0]?.nextSegment ?? Number.POSITIVE_INFINITY;
  for (let number = first; number <= period.end.segment; number++) {
    yield segmentName(period.number, number);
  }
}

/** Lists the damage that was found when the backup was opened. */
export const listArchiveDamage = (archive: Archive): BackupFileError[] =>
  archive.damagedManifests.concat(archive.damagedSegment ?? []);
