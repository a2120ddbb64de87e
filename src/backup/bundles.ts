// Stores and reads the CAs and revocations of a cluster. Their encoding is the caller's concern.
import { randomUUID } from "node:crypto";
import { copyBytes } from "../base/bytes.ts";
import { type Archive, readObject } from "./archive.ts";
import {
  BackupFileError,
  bundleName,
  damagedFile,
  decodeFile,
  encodeFile,
  type Manifest,
  type OutdatedReason,
  type Period,
} from "./format.ts";
import { detectClusterOrigin } from "./lineage.ts";
import { timeText, WallClock } from "./wallClock.ts";

/** See `Period.bundles`. */
const bundlesKept = 3;

/**
 * Returns the current bundle, with the ID of its cluster in hexadecimal. Equal contents must give
 * equal bytes.
 * @param stored the newest bundle of that cluster in the backup.
 */
export type BundleSource = (
  stored: Uint8Array | undefined,
) => Promise<{ readonly clusterId: string; readonly bytes: Uint8Array }>;

type Location = Pick<Archive, "destination" | "manifest">;

async function readBundle({ destination, manifest }: Location, name: string): Promise<Buffer> {
  const bytes = await readObject(destination, name);
  const { header, body } = decodeFile<{ backupId: string; name: string }>(name, bytes);
  if (header.backupId === manifest.backupId && header.name === name) return body;
  throw damagedFile(name, "it has the contents of another file");
}

/**
 * @returns the newest bundle of that period and of each later one, oldest first.
 * @throws {BackupError | DestinationError} if one is unusable, since an older one lacks
 *   revocations.
 */
export async function readBundles(archive: Location, period: number): Promise<Uint8Array[]> {
  const bundles: Uint8Array[] = [];
  for (const { number, bundles: names } of archive.manifest.periods) {
    const name = names?.at(-1);
    if (number >= period && name !== undefined) bundles.push(await readBundle(archive, name));
  }
  return bundles;
}

/** A cluster that was recovered from this backup has the CAs of its earlier periods. */
const inheritsCas = (manifest: Manifest, earlier: Period, later: Period): boolean =>
  later.number >= earlier.number &&
  (later.clusterId === earlier.clusterId ||
    detectClusterOrigin(manifest, later.clusterId) === "recovery");

/** @returns the last period up to this one that has stored the CAs of its cluster. */
export const findPeriodWithCas = (manifest: Manifest, period: Period): Period | undefined =>
  manifest.periods.findLast((one) => one.bundles && inheritsCas(manifest, one, period));

/**
 * Finds out whether the CAs that a recovery of this period installs may lack revocations.
 * @returns undefined if they are current, or if the backup has none for the period's cluster.
 */
export function findOutdatedCas(
  manifest: Manifest,
  number: number,
): { readonly reason: OutdatedReason; readonly text: string } | undefined {
  const period = manifest.periods.find((one) => one.number === number);
  const last = period && manifest.periods.findLast((one) => inheritsCas(manifest, period, one));
  const stored = last && findPeriodWithCas(manifest, last);
  if (last?.bundleOutdated === undefined || stored === undefined) return undefined;

  const { bundleTimeMs } = stored;
  const time = bundleTimeMs
    ? timeText(new WallClock(manifest).toWall(bundleTimeMs))
    : "a time that it has not recorded";
  const text = `the backup's CAs are outdated: it has the revocations only up to ${time}`;
  return { reason: last.bundleOutdated, text };
}

/** Keeps the bundle of the period that is being recorded up to date. */
export class BundleWriter {
  readonly #source: BundleSource;
  /** The newest bundle of the period, once it has been read or written. */
  #stored: { readonly name: string; readonly bytes: Uint8Array } | undefined;
  /** The snapshot that was the newest when this process last stored a bundle. */
  #snapshotName: string | undefined;

  constructor(source: BundleSource) {
    this.#source = source;
  }

  /**
   * Stores the bundle if it has changed. It is also stored again after each snapshot, so that it
   * does not depend on a key that was replaced.
   * @returns the new `bundles` of the period, which the caller must record.
   */
  async update(archive: Location, period: Period): Promise<readonly string[] | undefined> {
    const stored = await this.#readStored(archive, period);
    const { clusterId, bytes } = await this.#source(stored);
    if (clusterId !== period.clusterId) {
      throw new Error(`the CAs belong to cluster ${clusterId}, not to ${period.clusterId}`);
    }

    const snapshotName = period.snapshots.at(-1)?.name;
    const isRecorded = this.#stored !== undefined && this.#stored.name === period.bundles?.at(-1);
    const isSame = isRecorded && stored !== undefined && Buffer.compare(stored, bytes) === 0;
    if (isSame && snapshotName === this.#snapshotName) return undefined;

    const name = bundleName(period.number, randomUUID());
    const header = { backupId: archive.manifest.backupId, name };
    await archive.destination.create(name, encodeFile(header, [Buffer.from(bytes)]));
    this.#stored = { name, bytes: copyBytes(bytes) };
    this.#snapshotName = snapshotName;
    return [...(period.bundles ?? []), name].slice(-bundlesKept);
  }

  async #readStored(archive: Location, { clusterId }: Period): Promise<Uint8Array | undefined> {
    const own = archive.manifest.periods.filter((period) => period.clusterId === clusterId);
    const name = own.flatMap(({ bundles = [] }) => bundles).at(-1);
    if (name === undefined) return undefined;
    if (name === this.#stored?.name) return this.#stored.bytes;

    try {
      return await readBundle(archive, name);
    } catch (error) {
      // The next bundle replaces it.
      if (error instanceof BackupFileError) return undefined;
      throw error;
    }
  }
}
