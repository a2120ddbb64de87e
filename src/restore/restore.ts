// Makes the data directory of one member of a new cluster from a snapshot in etcd's format. All
// members begin with the same file. Their logs start after its state, so a member that lacks this
// state cannot replay it, and gets it from the others.
//
//   <directory>/.restoring/    built here; becomes <directory>/member when all files are durable
//
// The staging folder is inside the data directory, because that may be a mount point. quorlet.json
// is written last, so no member starts on an incomplete restore, and the next restore replaces it.
//
// As in etcd, the log begins in term 1 at an index equal to the number of members. If it began at
// 0, a member without the state could replay it and diverge.
//
// The file's checksum is verified first. Without one, every page must be reached exactly once,
// revisions must ascend, and each row must match its key and revision.
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { assert } from "../base/assert.ts";
import { noMember } from "../base/brand.ts";
import { type OnProgress, silentLog } from "../base/ports.ts";
import { escapeControls } from "../base/text/controlCharacters.ts";
import { chooseEngine, openDataLocation } from "../cluster/dataLocation.ts";
import type { ClusterSeed, MemberSeed } from "../cluster/identity.ts";
import { count, size, type ValueType } from "../protocol/config/values.ts";
import type { Entry, HardState, Membership } from "../raft/types.ts";
import type { MemberFolders } from "../server/host/control.ts";
import type { MemberAttributes } from "../state/apply/memberRecord.ts";
import type { ConfigRow } from "../state/config/configRows.ts";
import { prefixText } from "../state/config/quotaChecks.ts";
import { EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import {
  type Continuation,
  EtcdRows,
  firstApplied,
  firstMembership,
  type NewCluster,
} from "../state/etcdFormat/etcdRows.ts";
import type { Applied } from "../state/mvcc/savedState.ts";
import { inspectDataDir, nestedName, restoringName } from "../storage/directory/dataDir.ts";
import { DataDirError } from "../storage/directory/dataDirError.ts";
import { lockDirectory, lockName } from "../storage/directory/dataDirLock.ts";
import { markerName } from "../storage/directory/markerFile.ts";
import type { Engine, TableRow } from "../storage/engine.ts";
import type { StoreEngine } from "../storage/engineNames.ts";
import { inheritOwner } from "../storage/fileOwner.ts";
import { dataName } from "../storage/lmdb/lmdbBoot.ts";
import { defaultMapBytes, LmdbEngine } from "../storage/lmdb/lmdbEngine.ts";
import type { StoreOwner } from "../storage/lmdb/lmdbOwner.ts";
import {
  makeDirectoryDurably,
  syncDirectoryAsync,
  syncFileAsync,
} from "../storage/syncDirectory.ts";
import { FsLogDisk } from "../storage/wal/diskFs.ts";
import { firstSegmentBytes } from "../storage/wal/logFile.ts";
import { openRaftLog } from "../storage/wal/raftLog.ts";
import { findQuotaShortage } from "./quotaCheck.ts";
import { SnapshotFile, SnapshotFileError } from "./snapshotFile.ts";
import { writeRows } from "./writeRows.ts";

const corruptWarning =
  "the restored state has a CORRUPT alarm, which blocks writes. It may come from a member with damaged data: check the keys, and then run quorlet alarm disarm";

const listedConfigMax = 50;

/** etcd keeps these rows without showing them, so they may be from long ago. */
function configWarning(rows: readonly ConfigRow[]): string {
  const limit = (flag: string, value: number, type: ValueType<number>): string =>
    Number.isFinite(value) ? ` --${flag} ${type.format(value)}` : "";
  const texts = rows.flatMap((row) => {
    if (row.kind === "setting") return `${row.name} ${row.text}`;
    if (row.kind !== "quota") return [];
    return `quota ${prefixText(row.prefix)}${limit("bytes", row.bytesMax, size)}${limit("keys", row.keysMax, count)}`;
  });

  // The list may be cut, so the settings of the whole cluster come first.
  const isScoped = (text: string): boolean => /^(quota |user\.)/.test(text);
  const ordered = [...texts.filter((text) => !isScoped(text)), ...texts.filter(isScoped)];
  const listed = ordered.slice(0, listedConfigMax).map(escapeControls).join(", ");
  const rest = texts.length > listedConfigMax ? ` and ${texts.length - listedConfigMax} more` : "";
  return `the restored settings and quotas are in force again: ${listed}${rest}. Check them with quorlet config list and quorlet quota list`;
}

/** How a member continues the log of an etcd; see convertEtcd.ts. */
interface LogContinuation extends Continuation {
  readonly members: readonly MemberAttributes[];
  /** Applies the entries up to the commit index. @returns the position of the last one. */
  readonly applyCommitted: (engine: Engine) => Promise<Applied>;
  readonly uncommitted: readonly Entry[];
  readonly hardState: HardState;
}

export interface RestoreOptions extends Omit<NewCluster, "members"> {
  readonly continuation?: LogContinuation;
  readonly file: string;
  /** The data directory to fill, which must be missing or empty. */
  readonly dataDir: string;
  /** The directory for the log. Default: a folder in the data directory. */
  readonly walDir?: string | undefined;
  /** The new cluster, with all its members. */
  readonly seed: ClusterSeed;
  /** The member to which the directory will belong. */
  readonly self: MemberSeed;
  readonly skipHashCheck: boolean;
  /** See DataMarker. */
  readonly begunWith?: string;
  /** The storage engine. Default: "auto". */
  readonly storeEngine?: StoreEngine;
  /** The member's --quota-backend-bytes, if it is set; Infinity for no limit. */
  readonly quotaBytes?: number | undefined;
  /** Called with the bytes of the file that are checked or restored. */
  readonly onProgress?: OnProgress;
  readonly onWarning?: (message: string) => void;
}

/**
 * A failure leaves the directory as it was.
 *
 * @returns the revision with which the cluster begins; with the bump "auto", a lower bound.
 * @throws {SnapshotFileError | BoltFileError} if the file cannot be used.
 * @throws {DataDirError | EngineFault} if the directory cannot be used.
 */
export async function restoreSnapshot(restoration: RestoreOptions): Promise<number> {
  const { dataDir, walDir, skipHashCheck, onProgress = () => {} } = restoration;
  using file = new SnapshotFile(restoration.file);
  if (!skipHashCheck) await file.check(onProgress);
  const database = new EtcdDatabase(file);

  const directories = walDir === undefined ? [dataDir] : [dataDir, walDir];
  const newDirectories = directories.filter((directory) => !existsSync(directory));
  await makeDirectoryDurably(dataDir);
  const lock = await lockDirectory(dataDir);
  try {
    return await fill(restoration, database);
  } catch (error) {
    await remove(path.join(dataDir, restoringName));
    // Another process may have filled the directory before this one got the lock.
    const isTaken = error instanceof DataDirError && error.failure.kind === "foreign";
    if (!isTaken) {
      for (const directory of newDirectories) await remove(directory);
    }
    throw error;
  } finally {
    await lock.release();
  }
}

const remove = (directory: string): Promise<void> =>
  fs.rm(directory, { recursive: true, force: true });

async function fill(restoration: RestoreOptions, database: EtcdDatabase): Promise<number> {
  const { dataDir, walDir, seed, self, storeEngine, begunWith, continuation } = restoration;
  const staging = path.join(dataDir, restoringName);
  await remove(staging);
  // Another process may have filled the directory before this one got the lock.
  const state = await inspectDataDir(dataDir);
  if (state.kind === "ours") {
    throw new DataDirError({ kind: "foreign", directory: dataDir, found: markerName });
  }

  const { clusterId, members } = seed;
  const marker = { clusterId, members: [self], peers: members, ...(begunWith && { begunWith }) };
  const location = await openDataLocation(marker, staging, {
    engine: await chooseEngine(staging, storeEngine),
    ...(walDir && { logDirectoryOf: () => walDir }),
  });

  let revision: number;
  try {
    const { folders, started, raiseFeatureLevel } = await location.boot(self.id);
    assert(folders !== undefined, "a data directory has folders");
    const initial = members.map(({ id, name, peerUrls }) => ({
      id,
      name,
      peerUrls,
      logId: 0,
      clientUrls: [],
    }));
    const cluster: NewCluster = { ...restoration, members: continuation?.members ?? initial };

    const rows = new EtcdRows(database, cluster);
    const owner = { clusterId, memberId: self.id };
    const { applied, usedBytes } = await writeStore(rows.rows(), {
      folders,
      owner,
      fileBytes: database.file.bytes,
      ...restoration,
    });

    const shortage = findQuotaShortage({
      usedBytes,
      etcdBytes: database.file.bytes,
      quotaBytes: restoration.quotaBytes,
      config: rows.config,
    });
    // Only a conversion takes the place of an etcd that could continue to accept writes.
    if (continuation && shortage?.isNew) throw new SnapshotFileError(shortage.message);
    if (shortage) restoration.onWarning?.(shortage.message);

    const snapshot = {
      ...(applied ?? firstApplied(cluster)),
      membership: firstMembership(cluster),
    };
    await writeLog(snapshot, { folders, owner, continuation });
    await started();
    await raiseFeatureLevel(rows.featureLevel);

    revision = rows.revision;
    if (rows.hasCorruptAlarm) restoration.onWarning?.(corruptWarning);
    if (rows.config.length > 0) restoration.onWarning?.(configWarning(rows.config));
  } finally {
    await location.release();
  }

  for (const file of [staging, path.join(dataDir, lockName), walDir]) {
    if (file !== undefined && existsSync(file)) inheritOwner({ file, reference: dataDir });
  }

  const target = path.join(dataDir, nestedName);
  if (existsSync(target)) {
    // It is a mount point, or contains the log directory.
    inheritOwner({ file: target, reference: dataDir });
    await moveFiles(staging, target);
  } else {
    await fs.rename(staging, target);
  }
  await syncDirectoryAsync(dataDir);
  return revision;
}

interface Target {
  readonly folders: MemberFolders;
  readonly owner: StoreOwner;
  readonly continuation?: LogContinuation | undefined;
}

interface WrittenStore {
  /** The position that the store has reached, if it continues a log. */
  readonly applied: Applied | undefined;
  /** The size of the store, including the entries that it has yet to apply. */
  readonly usedBytes: number;
}

async function writeStore(
  rows: Iterable<TableRow>,
  {
    folders,
    owner,
    continuation,
    fileBytes,
    onProgress,
  }: Target & Pick<RestoreOptions, "onProgress"> & { readonly fileBytes: number },
): Promise<WrittenStore> {
  const { store: directory, engine: name } = folders;
  const engine = new LmdbEngine({ engine: name, directory, mapBytes: defaultMapBytes, owner });
  let applied: Applied | undefined;
  let usedBytes = continuation?.uncommitted.reduce((sum, { data }) => sum + data.length, 0) ?? 0;

  try {
    await writeRows(engine, rows, { fileBytes, onProgress });
    applied = await continuation?.applyCommitted(engine);
    usedBytes += engine.size().inUseBytes;
  } finally {
    await engine.close();
  }

  await syncFileAsync(path.join(directory, dataName));
  await syncDirectoryAsync(directory);
  return { applied, usedBytes };
}

/** Writes a log that begins after the restored state. */
async function writeLog(
  snapshot: Applied & { readonly membership: Membership },
  { folders, owner, continuation }: Target,
): Promise<void> {
  const { index, term, membership } = snapshot;
  const disk = new FsLogDisk(folders.log);
  const log = openRaftLog({
    disk,
    // Importing the clock from base/system.ts would also load the server's logging.
    clock: { nowMs: () => performance.now() },
    log: silentLog,
    owner,
    salt: () => randomBytes(8).readBigUInt64LE(),
    defer: (run) => void setImmediate(run),
    segmentBytesMax: firstSegmentBytes,
    sync: "inline",
    membership,
    mayCreate: true,
    mayRepair: false,
    recentBytesMax: 0,
  });

  try {
    await new Promise<void>((resolve, reject) => {
      const isDurable = log.save(
        {
          hardState: continuation?.hardState ?? { term, vote: noMember, commit: index },
          entries: continuation?.uncommitted ?? [],
          snapshot: { index, term, membership },
        },
        true,
        (error) => (error ? reject(error) : resolve()),
      );
      if (isDurable) resolve();
    });
  } finally {
    log.close();
  }
}

/** The marker comes last: a crash before leaves a directory that no member starts with. */
async function moveFiles(staging: string, directory: string): Promise<void> {
  const names = (await fs.readdir(staging)).filter((name) => !name.startsWith(lockName));
  const others = names.filter((name) => name !== markerName);
  for (const name of others) await fs.rename(path.join(staging, name), path.join(directory, name));
  await syncDirectoryAsync(directory);

  await fs.rename(path.join(staging, markerName), path.join(directory, markerName));
  await syncDirectoryAsync(directory);
  await remove(staging);
}
