// Checks whether another process has a store open. Every process start loads this file, so it
// imports little.
import path from "node:path";
import { readDataVersion } from "./lmdbPages.ts";
import { countReaders } from "./nodeLmdb.ts";

/**
 * An open store always has a reader, and LMDB holds a kernel lock, which works across containers.
 * Only stores of node-lmdb are checked: the package lmdb reads as soon as it opens a file, and when
 * it closes the file, LMDB forgets the readers of all processes with the same number, which is
 * often 1 in two containers.
 *
 * @returns false also if this cannot be determined.
 */
export function isStoreOpen(directory: string): boolean {
  try {
    const canQuery = readDataVersion(path.join(directory, "data.mdb")) === 1;
    return canQuery && countReaders(directory) > 0;
  } catch {
    return false;
  }
}
