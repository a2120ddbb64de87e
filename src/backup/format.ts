// The names and records of a continuous backup. src/docs/internals/backup-format.md has an
// overview. A manifest is the JSON of `Manifest`, without a body.
import { createHash } from "node:crypto";

/** Both have the same layout. Segments have version 1, and so have some manifests up to 0.15.0. */
const formatVersions = [1, 2];

/** A revision with the CRC-32C of its puts and that of its deleted keys; 0 if it has none. */
export type RevisionDigest = readonly [revision: number, puts: number, deletes: number];

/** The end of a period's recorded history. */
export interface Position {
  /** The number of the last segment, or 0 before the first one. */
  readonly segment: number;
  readonly revision: number;
  /** When the backup first learned of `revision`. */
  readonly receivedMs: number;
  /** The last time at which the cluster is known to have had no later revision. */
  readonly confirmedMs: number;
  /** Uncompressed size of all events since the start of the period. */
  readonly eventBytes: number;
  /** The last revisions, by which a restored cluster with another history is recognized. */
  readonly digests: readonly RevisionDigest[];
}

export interface SnapshotRecord {
  readonly name: string;
  readonly revision: number;
  /** The snapshot contains no write that was made after this time. */
  readonly timeMs: number;
  /** The uncompressed size. */
  readonly bytes: number;
  /** The hash of the compressed file, in hexadecimal. */
  readonly sha256: string;
  /** The number of the segment that contains the next revision. */
  readonly nextSegment: number;
  /** `Position.eventBytes` when the snapshot was complete. */
  readonly eventBytes: number;
  /** A value that changes whenever users or roles do. */
  readonly authVersion: string;
  /** The number of changes of settings and quotas that it contains. It is omitted if it is 0. */
  readonly configVersion?: number;
}

/** The writer cannot read the CAs, or `--include-cas=false` forbids it. */
export type OutdatedReason = "unavailable" | "disabled";

/** A history without gaps. It is recoverable from its first snapshot. */
export interface Period {
  readonly number: number;
  /** The cluster's ID in hexadecimal. */
  readonly clusterId: string;
  /** The cluster's history ID. etcd has none, and old backups lack it. */
  readonly historyId?: string | undefined;
  /** Why the previous period could not be continued; "" for the first one. */
  readonly gapReason: string;
  readonly snapshots: readonly SnapshotRecord[];
  readonly end: Position;
  /** The files with the cluster's CAs, oldest first. Earlier ones stay for copies in progress. */
  readonly bundles?: readonly string[];
  /** When the newest bundle last had all revocations. Releases before 0.18.0 do not record it. */
  readonly bundleTimeMs?: number | undefined;
  /** Why the CAs of this cluster are not being updated, if the backup has any. */
  readonly bundleOutdated?: OutdatedReason | undefined;
  /**
   * Retention keeps this revision and the later ones, unless it is 0. It is set when the period
   * ends. If an ended period lacks it, the `gapReason` of the next one decides.
   */
  readonly heldRevision?: number;
  /**
   * This revision and the later ones are those of another cluster, whose process had taken over; 1
   * if all are. It is set by the writer that takes the destination back.
   */
  readonly foreignRevision?: number;
  /** The writer of another cluster from which this period's writer took the destination back. */
  readonly reclaimedFrom?: string;
}

export const isHeld = ({ heldRevision = 0 }: Period): boolean => heldRevision > 0;

/** A part of the timeline in which the wall clock did not step. */
export interface ClockSpan {
  readonly startMs: number;
  /** The wall clock minus the recorded time. */
  readonly offsetMs: number;
  /** The length of an interval before `startMs` that only the wall clock attests. */
  readonly unmeasuredMs: number;
}

/** The process that wrote a manifest. */
export interface WriterRecord {
  readonly id: string;
  readonly host: string;
  readonly pid: number;
  /** Processes with the same scope share their monotonic clock and process IDs. See `Clocks`. */
  readonly scope: string;
  /** When it wrote the manifest, as a recorded time and by its monotonic clock. */
  readonly timeMs: number;
  readonly uptimeMs: number;
  /** It writes the next manifest within this time, if its cluster responds. */
  readonly idleIntervalMs: number;
  readonly isStopped: boolean;
}

export interface Manifest {
  /** A random ID that is the same in all files of a backup. */
  readonly backupId: string;
  /** Identifies the process that wrote this manifest. */
  readonly writerId: string;
  /** Read this with `writerOf`, because it may describe an earlier writer. */
  readonly writer?: WriterRecord;
  /** Read this with `spansOf`, which supplies the default. */
  readonly clock?: readonly ClockSpan[];
  /**
   * The last manifests that recorded more than a new segment. They are kept, so that a slow copy of
   * the destination has a manifest from which the segments lead to its end.
   */
  readonly checkpoints?: readonly number[];
  readonly periods: readonly Period[];
}

/** Releases before 0.5.0 write no record, and carry over that of their predecessor. */
export const writerOf = ({ writer, writerId }: Manifest): WriterRecord | undefined =>
  writer?.id === writerId ? writer : undefined;

export const spansOf = (manifest: Manifest | undefined): readonly ClockSpan[] =>
  manifest?.clock ?? [{ startMs: 0, offsetMs: 0, unmeasuredMs: 0 }];

/** A backup cannot be used as requested. Repeating the request does not help. */
export class BackupError extends Error {
  override readonly name: string = "BackupError";
}

/** A file is missing or damaged. */
export class BackupFileError extends BackupError {
  override readonly name = "BackupFileError";
}

export const damagedFile = (name: string, reason: string): BackupFileError =>
  new BackupFileError(`${name} is damaged: ${reason}`);

const padded = (value: number, digits: number): string => `${value}`.padStart(digits, "0");

export const manifestPrefix = "manifest-";
export const manifestName = (number: number): string => `${manifestPrefix}${padded(number, 12)}`;
export const segmentName = (period: number, number: number): string =>
  `segment-${padded(period, 6)}-${padded(number, 12)}`;
export const snapshotName = (period: number, revision: number, timeMs: number): string =>
  `snapshot-${padded(period, 6)}-${padded(revision, 12)}-${timeMs}.db.gz`;
export const bundleName = (period: number, id: string): string => `cas-${padded(period, 6)}-${id}`;
export const releaseName = (period: number, backupId: string): string =>
  `release-${padded(period, 6)}-${backupId}`;

export type ParsedName =
  | { readonly kind: "manifest"; readonly number: number }
  | { readonly kind: "segment"; readonly period: number; readonly number: number }
  | { readonly kind: "snapshot" | "cas" | "release"; readonly period: number };

/** @returns undefined for a file that does not belong to a backup. */
export function parseName(name: string): ParsedName | undefined {
  const manifest = /^manifest-(\d{12})$/.exec(name);
  if (manifest) return { kind: "manifest", number: Number(manifest[1]) };

  const segment = /^segment-(\d{6,})-(\d{12})$/.exec(name);
  if (segment) return { kind: "segment", period: Number(segment[1]), number: Number(segment[2]) };

  const [, kind, period] = /^(cas|release)-(\d{6,})-[0-9a-f-]{36}$/.exec(name) ?? [];
  if (kind === "cas" || kind === "release") return { kind, period: Number(period) };

  const snapshot = /^snapshot-(\d{6,})-\d{12,}-\d+\.db\.gz$/.exec(name);
  return snapshot ? { kind: "snapshot", period: Number(snapshot[1]) } : undefined;
}

/** The period has every write before this time. It can have later ones, if it was catching up. */
export const endTimeOf = ({ end, snapshots }: Period): number =>
  Math.max(end.confirmedMs, snapshots.at(-1)?.timeMs ?? 0);

const checksumBytes = 64;
const newline = 0x0a;

/** Builds a manifest or segment: a line of JSON, the body, and the SHA-256 of both. */
export function encodeFile(header: object, body: readonly Buffer[] = []): Buffer[] {
  const line = Buffer.from(`${JSON.stringify({ format: 1, ...header })}\n`);
  const hash = createHash("sha256").update(line);
  for (const chunk of body) hash.update(chunk);
  return [line, ...body, Buffer.from(hash.digest("hex"))];
}

export const encodeManifest = (manifest: Manifest): Buffer[] =>
  encodeFile({ format: 2, ...manifest });

/** @throws {BackupError} */
export function decodeFile<Header>(name: string, bytes: Buffer): { header: Header; body: Buffer } {
  const content = bytes.subarray(0, Math.max(0, bytes.length - checksumBytes));
  const checksum = createHash("sha256").update(content).digest("hex");
  if (checksum !== bytes.toString("latin1", content.length)) {
    throw damagedFile(name, "checksum mismatch");
  }

  const lineEnd = content.indexOf(newline);
  const { format, ...header } = JSON.parse(content.toString("utf8", 0, lineEnd));
  if (!formatVersions.includes(format)) {
    throw new BackupError(
      `${name} has format version ${format}, but this release of Quorlet reads only versions ${formatVersions.join(" and ")}`,
    );
  }
  return { header, body: content.subarray(lineEnd + 1) };
}
