// Locates the folders that accompany a store: its copies, and a damaged one that was set aside.
//
// They exchange the store's file by a rename, which cannot leave a mount. They are therefore beside
// the store's folder, or inside it if that is a link or a mount point. The parent of a link's target
// would not do: it may be on yet another disk, or belong to someone else.
import fs from "node:fs";
import path from "node:path";
import { errorCode } from "../../base/builtins.ts";

type NumberedKind = "incoming" | "damaged";
type Suffix = "converted" | `${NumberedKind}-${number}`;

/** The path for a new folder, such as `store.incoming-1`. */
export function placeCompanion(directory: string, suffix: Suffix): string {
  const parent = isSeparate(directory) ? directory : path.dirname(directory);
  return path.join(parent, `${path.basename(directory)}.${suffix}`);
}

/**
 * The existing folders, in ascending order of their numbers. It searches both places, since an
 * operator may have moved the store.
 */
export function listCompanions(directory: string, kind: NumberedKind | "converted"): string[] {
  const prefix = `${path.basename(directory)}.${kind}`;
  const listIn = (parent: string): string[] =>
    fs
      .readdirSync(parent)
      .filter((name) => name === prefix || name.startsWith(`${prefix}-`))
      .map((name) => path.join(parent, name));

  return [path.dirname(directory), directory]
    .filter((parent) => fs.existsSync(parent))
    .flatMap(listIn)
    .sort((a, b) => parseTrailingNumber(a) - parseTrailingNumber(b));
}

export const parseTrailingNumber = (name: string): number => Number(/\d+$/.exec(name)?.[0] ?? 0);

/** Whether the folder is a link, a mount point or a subvolume. */
export function isSeparate(directory: string): boolean {
  const stats = fs.lstatSync(directory, { throwIfNoEntry: false });
  if (stats === undefined) return false;

  const parent = path.dirname(directory);
  if (stats.isSymbolicLink() || stats.dev !== fs.statSync(parent).dev) return true;

  // A bind mount can have the same device. Linux compares the mounts before it looks for the file.
  try {
    fs.renameSync(path.join(directory, ".missing"), path.join(parent, ".missing"));
    return false;
  } catch (error) {
    return errorCode(error) === "EXDEV";
  }
}
