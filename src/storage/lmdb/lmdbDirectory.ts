// Prepares the directory of a store, so that LMDB can open it on a disk that may be full.
import fs from "node:fs";
import path from "node:path";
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
