// Recognizes credentials whose original is kept elsewhere. A running client must not renew them: the
// original would stay as it is, and `doctor` would no longer warn before it expires.
import fs from "node:fs/promises";
import { attempt } from "../../base/attempt.ts";
import { type Mount, thisContainer } from "../../cluster/container.ts";
import type { CredentialFiles } from "../credentialFiles.ts";

/** The type of the file system in which container engines combine an image with later changes. */
const overlayType = 0x794c7630;

/** @returns why the files are not the directory's own; undefined if nothing shows that. */
export async function describeCopy(
  files: CredentialFiles,
  mounts: readonly Mount[] = attempt(thisContainer)?.mounts ?? [],
): Promise<string | undefined> {
  for (const part of ["ca", "cert", "key"] as const) {
    const file = files.file(part);
    if (await files.isForeignLink(part)) return `${file} is a link to another file`;

    const real = await fs.realpath(file);
    if (mounts.some(({ path }) => path === real)) return `${file} is mounted from another place`;
  }

  const isInImage = await isFromImage(files).catch(() => false);
  return isInImage ? `${files.path} is part of the container's image; use a volume` : undefined;
}

/** A certificate that was issued in the container itself is newer than the root directory. */
async function isFromImage(files: CredentialFiles): Promise<boolean> {
  if ((await fs.statfs("/")).type !== overlayType) return false;

  const root = await fs.stat("/");
  const directory = await fs.stat(files.path);
  const certificate = await fs.stat(files.file("cert"));
  // Some file systems do not record the time of creation.
  return directory.dev === root.dev && certificate.mtimeMs < (root.birthtimeMs || root.ctimeMs);
}
