// Removes what an interrupted `--from-backup` has left, so that it can be repeated.
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import path from "node:path";
import { memberDirectory, nestedName, restoringName } from "../storage/directory/dataDir.ts";
import { inDataDir } from "../storage/directory/dataDirError.ts";
import { discardMemberLog, logsIn } from "../storage/directory/logPlace.ts";
import { markerName, readMarker } from "../storage/directory/markerFile.ts";
import { syncDirectoryAsync } from "../storage/syncDirectory.ts";

/**
 * The marker in the staging directory names the member that was being built. Its ID is random and
 * it has never run, so files with that ID can be removed. The log of any other member is kept. The
 * marker is removed last, so an interrupted call can be repeated too.
 */
export async function discardUnfinishedRestore(
  dataDir: string,
  walDir: string | undefined,
): Promise<void> {
  const staging = path.join(dataDir, restoringName);
  const target = path.join(dataDir, nestedName);

  await inDataDir(dataDir, async () => {
    const isStaged = existsSync(path.join(staging, markerName));
    for (const { id } of isStaged ? (await readMarker(staging)).marker.members : []) {
      if (walDir !== undefined) await discardMemberLog(id, walDir);
      // If `member` existed before, as a mount point does, the files are moved there one by one.
      await remove(memberDirectory(target, id));
    }

    // An empty `member/wal`, which is etcd's default location, would be taken for the data of etcd.
    const isInside = walDir !== undefined && path.resolve(walDir, "..") === path.resolve(target);
    if (isInside && (await logsIn(walDir)).length === 0) await remove(walDir);
    await remove(staging);
  });
}

async function remove(directory: string): Promise<void> {
  if (!existsSync(directory)) return;
  await rm(directory, { recursive: true });
  await syncDirectoryAsync(path.dirname(directory));
}
