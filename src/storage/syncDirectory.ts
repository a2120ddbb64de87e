// The rules for syncing and replacing files that differ between operating systems.
import fs from "node:fs";
import { mkdir, open, realpath, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { errorCode } from "../base/builtins.ts";

interface System {
  readonly platform: string;
}

/** Makes the names in a directory durable, after files were created, renamed or removed. */
export function syncDirectory(directory: string, system: System = process): void {
  if (canSyncDirectories(system)) syncPath(directory, "r");
}

/** Windows syncs only files that are open for writing. */
export const syncFile = (file: string): void => syncPath(file, "r+");
export const syncFileAsync = (file: string): Promise<void> => syncPathAsync(file, "r+");

/** Replaces `FileHandle.sync`, which Yarn Plug'n'Play does not implement. */
export const syncHandle = ({ fd }: { readonly fd: number }): Promise<void> =>
  new Promise((resolve, reject) => fs.fsync(fd, (error) => (error ? reject(error) : resolve())));

/** On Windows, a rename fails while its target is open. */
export const canReplaceOpenFile = (): boolean => process.platform !== "win32";

function syncPath(path: string, flags: string): void {
  const fd = fs.openSync(path, flags);
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
}

/** Like `syncDirectory`, off the event loop. */
export async function syncDirectoryAsync(
  directory: string,
  system: System = process,
): Promise<void> {
  if (canSyncDirectories(system)) await syncPathAsync(directory, "r");
}

/**
 * Creates a private directory if it is missing, and makes its whole path durable. An existing path
 * is synced too, because its creator may not have done so.
 */
export async function makeDirectoryDurably(directory: string): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 }).catch(async (error: unknown) => {
    throw await mkdirCause(directory, error);
  });

  // Some Windows volumes, such as RAM disks, cannot resolve paths.
  if (!canSyncDirectories(process)) return;
  let child = await realpath(directory);
  const { dev } = await stat(child);
  while (child !== dirname(child) && (await stat(dirname(child))).dev === dev) {
    await syncParent(child);
    child = dirname(child);
  }
}

/** Errors of a directory that this process may not read, or whose file system cannot sync it. */
const cannotSync = ["EACCES", "EPERM", "EINVAL", "EROFS", "ENOTSUP"];

/** Makes the name of a file durable, if its directory, which is not ours, allows that. */
export async function syncParent(file: string): Promise<void> {
  await syncDirectoryAsync(dirname(file)).catch((error: NodeJS.ErrnoException) => {
    if (!cannotSync.includes(error.code ?? "")) throw error;
  });
}

/**
 * With `recursive`, Node 26.13 reports a read-only file system as a missing directory. Creating
 * the directories one by one gives the real error.
 */
async function mkdirCause(directory: string, error: unknown): Promise<unknown> {
  const parent = dirname(directory);
  const isMissing = errorCode(error) === "ENOENT";
  if (!isMissing || parent === directory) return error;

  return mkdir(directory, { mode: 0o700 }).then(
    () => error,
    (plain: unknown) => mkdirCause(parent, plain),
  );
}

async function syncPathAsync(path: string, flags: string): Promise<void> {
  const handle = await open(path, flags);
  try {
    await syncHandle(handle);
  } finally {
    await handle.close();
  }
}

/** Windows cannot open a directory like a file; NTFS keeps names in its own journal. */
const canSyncDirectories = ({ platform }: System): boolean => platform !== "win32";
