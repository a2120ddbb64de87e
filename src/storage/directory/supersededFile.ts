// A file beside log and store, which records that the member has given way to another history of
// its cluster. It contains the name of the peer that reported that history.
import fs from "node:fs";
import path from "node:path";
import { readIfPresent } from "../jsonFile.ts";
import { syncDirectory, syncFile } from "../syncDirectory.ts";
import { inDataDir } from "./dataDirError.ts";

export const supersededFileIn = (directory: string): string =>
  path.resolve(directory, "superseded");

/**
 * @returns the name of the peer; undefined without the file.
 * @throws {DataDirError}
 */
export const supersededBy = (directory: string): string | undefined =>
  inDataDir(directory, () => readIfPresent(supersededFileIn(directory)));

/**
 * The change is durable on return.
 * @param peer undefined removes the record.
 * @throws {DataDirError}
 */
export function recordSuperseded(directory: string, peer: string | undefined): void {
  if (supersededBy(directory) === peer) return;

  const file = supersededFileIn(directory);
  inDataDir(directory, () => {
    if (peer === undefined) {
      fs.rmSync(file);
    } else {
      fs.writeFileSync(file, peer, { mode: 0o600 });
      syncFile(file);
    }
    syncDirectory(directory);
  });
}
