// Prepares the directory of a store, so that LMDB can open it on a disk that may be full.
import fs from "node:fs";
import path from "node:path";
import { attempt } from "../../base/attempt.ts";
import { isCopyOnWrite } from "../fileSystemSpace.ts";
import { dataName } from "./lmdbBoot.ts";
import { toEngineFault } from "./lmdbFault.ts";

/** The header and the table of readers. */
const lockFileBytes = 8192;

/**
 * Creates the directory and the lock file if they are missing. LMDB would map a lock file without
 * blocks, and its first write to a full disk would end the process with SIGBUS.
 *
 * @throws {EngineFault}
 */
export function prepareStoreDirectory(directory: string): void {
  const lockFile = path.join(directory, "lock.mdb");
  try {
    fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
    // Closing a lock file that is in use would release the locks of this process.
    if (fs.statSync(lockFile, { throwIfNoEntry: false })?.size) return;
    fs.writeFileSync(lockFile, Buffer.alloc(lockFileBytes), { mode: 0o600 });
  } catch (error) {
    throw toEngineFault(error, path.dirname(directory));
  }
}

/**
 * Calls `open` with a path of the store whose lock file can be written on a full disk. On a
 * copy-on-write file system, each change of that mapped file may need a block, or else end the
 * process with SIGBUS. There, LMDB gets a directory in memory, with its own lock file and a link to
 * the data, so it no longer excludes other processes.
 */
export function withSafeLockFile<T>(directory: string, open: (directory: string) => T): T {
  if (!isCopyOnWrite(directory)) return open(directory);

  const alias = attempt(() => fs.mkdtempSync("/dev/shm/quorlet-"));
  if (alias === undefined) return open(directory);

  try {
    const isPrepared = attempt(() => {
      prepareStoreDirectory(alias);
      fs.symlinkSync(path.resolve(directory, dataName), path.join(alias, dataName));
      return true;
    });
    return open(isPrepared ? alias : directory);
  } finally {
    // LMDB keeps both files open, and needs their names no more.
    attempt(() => fs.rmSync(alias, { recursive: true }));
  }
}
