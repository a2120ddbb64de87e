// An empty file beside log and store, which records that the last start had --force-new-cluster.
import fs from "node:fs";
import path from "node:path";
import { syncDirectory } from "../syncDirectory.ts";
import { DataDirError } from "./dataDirError.ts";

const fileIn = (directory: string): string => path.join(directory, "forced");

export const wasForced = (directory: string): boolean => fs.existsSync(fileIn(directory));

/**
 * The change is durable on return.
 * @throws {DataDirError}
 */
export function recordForced(directory: string, isForced: boolean): void {
  if (wasForced(directory) === isForced) return;
  try {
    if (isForced) fs.writeFileSync(fileIn(directory), "", { mode: 0o600 });
    else fs.rmSync(fileIn(directory));
    syncDirectory(directory);
  } catch (error) {
    throw DataDirError.from(directory, error);
  }
}
