// The rules for syncing and replacing files that differ between operating systems.
import fs from "node:fs";
import { open } from "node:fs/promises";

interface System {
  readonly platform: string;
}

/** Makes the names in a directory durable, after files were created, renamed or removed. */
export function syncDirectory(directory: string, system: System = process): void {
  if (hasFoldersToSync(system)) syncPath(directory, "r");
}

/** Windows syncs only files that are open for writing. */
export const syncFile = (file: string): void => syncPath(file, "r+");
export const syncFileAside = (file: string): Promise<void> => syncPathAside(file, "r+");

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
export async function syncDirectoryAside(
  directory: string,
  system: System = process,
): Promise<void> {
  if (hasFoldersToSync(system)) await syncPathAside(directory, "r");
}

async function syncPathAside(path: string, flags: string): Promise<void> {
  const handle = await open(path, flags);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Windows cannot open a folder like a file; NTFS keeps names in its own journal. */
const hasFoldersToSync = ({ platform }: System): boolean => platform !== "win32";
