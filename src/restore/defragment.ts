// Rewrites the stores of a data directory without free pages, while no member runs on it.
import { statSync } from "node:fs";
import path from "node:path";
import { type OnProgress, silentLog } from "../base/ports.ts";
import { claimDataDir } from "../storage/directory/claim.ts";
import { inspectDataDir, memberDirectory, storeIn } from "../storage/directory/dataDir.ts";
import { DataDirError } from "../storage/directory/dataDirError.ts";
import { chooseAddon } from "../storage/lmdb/engineChoice.ts";
import { dataName } from "../storage/lmdb/lmdbBoot.ts";
import { checkLmdbFile } from "../storage/lmdb/lmdbCheck.ts";
import { clearConverted, convertStore } from "../storage/lmdb/lmdbConvert.ts";
import type { StoreOwner } from "../storage/lmdb/lmdbOwner.ts";
import { readDataVersion } from "../storage/lmdb/lmdbPages.ts";

export interface DefragmentedStore {
  /** The name of the store's member. */
  readonly name: string;
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

/**
 * A failure or a crash leaves each store as it was, or complete.
 *
 * @param onProgress called with the MiB of a store that are written.
 * @throws {DataDirError | EngineFault}
 */
export async function defragmentDataDir(
  directory: string,
  onProgress: OnProgress,
): Promise<readonly DefragmentedStore[]> {
  const state = await inspectDataDir(directory);
  if (state.kind !== "ours" || !state.complete) {
    throw new DataDirError({ kind: "io", directory, why: "it contains no member data" });
  }

  const claimed = await claimDataDir(directory, state.marker);
  try {
    const { clusterId, members } = claimed.marker;
    return members
      .filter(({ removed }) => !removed)
      .map(({ name, id }) => {
        const file = path.join(storeIn(memberDirectory(claimed.path, id)), dataName);
        const bytesBefore = statSync(file).size;
        rewrite(file, { clusterId, memberId: id }, onProgress);
        return { name, bytesBefore, bytesAfter: statSync(file).size };
      });
  } finally {
    await claimed.release();
  }
}

function rewrite(file: string, owner: StoreOwner, onConvert: OnProgress): void {
  const directory = path.dirname(file);
  if (checkLmdbFile(file) !== undefined) {
    throw new DataDirError({ kind: "io", directory, why: `${dataName} is damaged` });
  }

  const found = readDataVersion(file);
  const addon = chooseAddon("auto", found);
  if (addon.dataVersion !== found) {
    const reason =
      "its storage engine cannot be loaded; use the same Node.js version as the member";
    throw new DataDirError({ kind: "io", directory, why: reason });
  }

  clearConverted(directory);
  convertStore(addon, { directory, owner, log: silentLog, onConvert });
}
