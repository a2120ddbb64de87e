// The first start of a member with the data of an etcd (--from-etcd).
import { existsSync, statSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { isError } from "../base/builtins.ts";
import { StartError } from "../base/startError.ts";
import { type MemberSeed, seedMembers, tokenFor } from "../cluster/identity.ts";
import { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { EtcdRows } from "../state/etcdFormat/etcdRows.ts";
import { BoltFileError } from "../storage/bolt/fileReader.ts";
import { etcdDatabaseIn, inspectDataDir, restoringName } from "../storage/directory/dataDir.ts";
import { lockDirectory, lockForReading, lockName } from "../storage/directory/dataDirLock.ts";
import { EngineFault } from "../storage/engineFault.ts";
import { EtcdLog } from "./etcdLog.ts";
import { readLastSnapshot, snapshotsIn } from "./etcdMembers.ts";
import { findV2KeysWarning } from "./etcdV2Keys.ts";
import type { InPlaceOptions } from "./inPlace.ts";
import { restoreSnapshot } from "./restore.ts";
import { SnapshotFile, SnapshotFileError } from "./snapshotFile.ts";

const rowsPerTurn = 10_000;
/** This folder is in the data directory, the only place that is sure to be writable and large. */
const replayingName = ".replaying";

export interface EtcdImport extends InPlaceOptions {
  /** A snapshot, or the data directory of an etcd that does not run. */
  readonly source: string;
  readonly name: string;
  /** All members of the new cluster. */
  readonly members: readonly Omit<MemberSeed, "id">[];
  readonly token: string;
  /** Receives lines for the operator. */
  readonly onStatus?: (line: string) => void;
}

/**
 * Fills the data directory, which must be unused. Revisions stay as they are.
 *
 * @returns the revision with which the cluster begins.
 * @throws {StartError | DataDirError}
 */
export async function importEtcd(options: EtcdImport): Promise<number> {
  const { source, dataDir } = options;
  // Refuse a foreign directory before anything is written into it; it may be the source itself.
  if (!existsSync(path.join(dataDir, restoringName))) await inspectDataDir(dataDir);

  try {
    const isDirectory = statSync(source).isDirectory();
    const file = isDirectory ? etcdDatabaseIn(source) : source;
    const lock = await lockForReading(file);
    if (lock === undefined) {
      throw new StartError(`${source} is in use by a running etcd: stop it first`);
    }

    try {
      warnOfFewerMembers(file, options);
      if (isDirectory) return await beginWithDirectory(file, options);
      return await beginWithFile(file, options);
    } finally {
      await lock.release();
    }
  } catch (error) {
    const isFileError =
      error instanceof BoltFileError ||
      error instanceof SnapshotFileError ||
      error instanceof EngineFault ||
      (isError(error) && "syscall" in error);
    if (!isFileError) throw error;
    throw new StartError(`--from-etcd ${source}: ${error.message}`, { cause: error });
  }
}

/** The flags of a cluster that has grown list only its earlier members. */
function warnOfFewerMembers(file: string, { source, members, onWarning }: EtcdImport): void {
  using opened = new SnapshotFile(file);
  const count = [...new EtcdDatabase(opened).rows("members")].length;
  if (count <= members.length) return;
  onWarning?.(
    `${source} lists ${count} members, but the new cluster gets ${members.length} from this member's flags. To keep etcd's members, give each one its own etcd data directory as both --data-dir and --from-etcd`,
  );
}

async function beginWithDirectory(file: string, options: EtcdImport): Promise<number> {
  const { source, dataDir, storeEngine = "auto", onProgress, onStatus, onWarning } = options;
  using opened = new SnapshotFile(file);
  const folder = path.join(dataDir, replayingName);
  const database = new EtcdDatabase(opened);
  await opened.checkIntegrity(onProgress);

  const { lastEntry, compacted, sweptRevision: swept } = database.meta;
  const logFolder = path.join(source, "member", "wal");
  const log = existsSync(logFolder) ? new EtcdLog(logFolder, lastEntry) : undefined;
  const count = (log?.lastIndex ?? lastEntry) - lastEntry;
  if (log === undefined) {
    onWarning?.(
      `${logFolder} is missing: if etcd crashed, its most recent writes are not imported`,
    );
  } else {
    warnOfV2Keys({ snapDir: path.dirname(file), logFolder }, options);
  }
  if (count === 0 && swept === compacted) return await beginWithFile(file, options);

  if (count > 0) {
    onStatus?.(`replaying entries ${lastEntry + 1} to ${lastEntry + count} of ${logFolder}`);
  }
  // This module loads late, since only this start needs the state machine in the main thread.
  const { replayEtcd } = await import("./replay.ts");
  // Uncommitted entries count too, because a member that is elected would commit them.
  const entries = log?.entries() ?? [];
  return await withScratch(folder, async () => {
    const replay = { database, entries, folder, storeEngine, onProgress, onWarning };
    return beginWithFile(await replayEtcd(replay), options);
  });
}

function warnOfV2Keys(
  { snapDir, logFolder }: { readonly snapDir: string; readonly logFolder: string },
  { onWarning }: EtcdImport,
): void {
  try {
    const snapshot = readLastSnapshot(snapshotsIn(snapDir));
    const warning = findV2KeysWarning(snapshot, new EtcdLog(logFolder, snapshot.index));
    if (warning !== undefined) onWarning?.(warning);
  } catch (error) {
    // The import itself needs only the entries that the database lacks.
    if (!(error instanceof SnapshotFileError)) throw error;
  }
}

/** Keeps a folder for this process alone, empty at first and removed at the end. */
async function withScratch<T>(folder: string, work: () => Promise<T>): Promise<T> {
  await fs.mkdir(folder, { recursive: true, mode: 0o700 });
  const lock = await lockDirectory(folder);
  try {
    for (const name of await fs.readdir(folder)) {
      if (!name.startsWith(lockName)) await fs.rm(path.join(folder, name), { recursive: true });
    }
    return await work();
  } finally {
    await lock.release();
    await fs.rm(folder, { recursive: true, force: true });
  }
}

async function beginWithFile(file: string, options: EtcdImport): Promise<number> {
  const { name, members, token } = options;
  const begunWith = await fingerprintSource(file, options);

  const seed = seedMembers(members, tokenFor(token, begunWith));
  const self = seed.members.find((member) => member.name === name);
  if (self === undefined) throw new StartError(`--initial-cluster must include the member ${name}`);

  return restoreSnapshot({
    ...options,
    file,
    seed,
    self,
    begunWith,
    // The file was verified above.
    skipHashCheck: true,
    bumpRevision: 0,
  });
}

/** Reads the whole file first, as the member IDs depend on it and a store needs its member's ID. */
async function fingerprintSource(path: string, options: EtcdImport): Promise<string> {
  using file = new SnapshotFile(path);
  const database = new EtcdDatabase(file);
  await file.checkIntegrity(options.onProgress);

  const rows = new EtcdRows(database, { members: [], bumpRevision: 0 });
  let count = 0;
  for (const _ of rows.rows()) {
    count++;
    // Yielding lets a signal end the process.
    if (count % rowsPerTurn === 0) await nextTurn();
  }

  if (!file.hasSum && path === options.source) {
    options.onStatus?.(`${path} has no checksum, so its contents cannot be verified`);
  }
  return rows.fingerprint;
}
