// Stores and reads the CAs and revocations of a cluster. Their encoding is the caller's concern.
import { type Archive, readObject } from "./archive.ts";
import { damagedFile, decodeFile } from "./format.ts";

/**
 * Returns the current bundle, with the ID of its cluster in hexadecimal. Equal contents must give
 * equal bytes.
 * @param stored the newest bundle of that cluster in the backup.
 * @public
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
 * @throws {BackupError | DestinationError} if one is unusable, since an older one lacks revocations.
 */
export async function readBundles(archive: Location, period: number): Promise<Uint8Array[]> {
  const bundles: Uint8Array[] = [];
  for (const { number, bundles: names } of archive.manifest.periods) {
    const name = names?.at(-1);
    if (number >= period && name !== undefined) bundles.push(await readBundle(archive, name));
  }
  return bundles;
}
