// An empty file beside log and store, which records that the last start had --force-new-cluster.
import fs from "node:fs";
import path from "node:path";
import { syncDirectory } from "../syncDirectory.ts";
import { inDataDir } from "./dataDirError.ts";

const fileIn = (directory: string): string => path.join(directory, "forced");

export const wasForced = (directory: string): boolean => fs.existsSync(fileIn(directory));

/**
 * The change is durable on return.
 * @throws {DataDirError}
 */
export function recordForced(directory: string, isForced: boolean): void {
  if (wasForced(directory) === isForced) return;
  inDataDir(directory, () => {
    if (isForced) fs.writeFileSync(fileIn(directory), "", { mode: 0o600 });
    else fs.rmSync(fileIn(directory));
    syncDirectory(directory);
  });
}
