// Converts a data directory that etcd's own `snapshot restore` wrote and that no etcd has changed.
//
//   1. The new state is built in .importing/member. After a crash, it is built again.
//   2. member is renamed to member.etcd. After a crash, the next start continues with step 3.
//   3. .importing/member is renamed to member.
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { MemberId } from "../base/brand.ts";
import { errorMessage } from "../base/builtins.ts";
import { utf8Text } from "../base/bytes.ts";
import { StartError } from "../base/startError.ts";
import { clusterId, type MemberSeed } from "../cluster/identity.ts";
import { Reader } from "../protocol/proto/reader.ts";
import { importingName, isInUse, nestedName } from "../storage/directory/dataDir.ts";
import { lockDirectory, lockForReading } from "../storage/directory/dataDirLock.ts";
import { syncDirectoryAsync } from "../storage/syncDirectory.ts";
import { fieldsOf } from "./etcdLog.ts";
import { EtcdRecordType, etcdRecords } from "./etcdRecords.ts";
import type { RestoreOptions } from "./restore.ts";

type Options = Pick<RestoreOptions, "dataDir" | "storeEngine" | "onProgress" | "onWarning">;
type Identity = Pick<RestoreOptions, "seed" | "self">;

const firstLogName = "0000000000000000-0000000000000000.wal";
const firstSnapshotName = /^0{15}1-[0-9a-f]{16}\.snap$/;
const confChangeEntry = 1;

/**
 * Keeps the member and cluster IDs that the restore chose.
 *
 * @returns false, without changing anything, for any other directory.
 * @throws {StartError}
 */
export async function importEtcdutlOutput(options: Options): Promise<boolean> {
  const { dataDir } = options;
  const member = path.join(dataDir, nestedName);
  const staging = path.join(dataDir, importingName);
  const isStaged = (): boolean => !existsSync(member) && isInUse(staging);
  try {
    if (!isStaged() && (await restoredIdentity(member)) === undefined) return false;
    const lock = await lockDirectory(dataDir);
    try {
      if (!isStaged()) await stage(member, { ...options, dataDir: staging });
      await fs.rename(path.join(staging, nestedName), member);
      await syncDirectoryAsync(dataDir);
      await fs.rm(staging, { recursive: true });
      return true;
    } finally {
      await lock.release();
    }
  } catch (error) {
    const reason = errorMessage(error);
    throw new StartError(`cannot import ${member}: ${reason}`, { cause: error });
  }
}

/** Steps 1 and 2. */
async function stage(member: string, options: Options): Promise<void> {
  const file = path.join(member, "snap", "db");
  const lock = await lockForReading(file);
  try {
    const identity = lock && (await restoredIdentity(member));
    if (identity === undefined) throw new Error("it is in use by a running etcd: stop it first");
    await fs.rm(options.dataDir, { recursive: true, force: true });
    const { restoreSnapshot } = await import("./restore.ts");
    // etcdutl has verified and removed the checksum.
    await restoreSnapshot({
      ...options,
      ...identity,
      file,
      skipHashCheck: true,
      bumpRevision: 0,
      isRestoredByEtcd: true,
    });
    let original = `${member}.etcd`;
    for (let n = 2; existsSync(original); n++) original = `${member}.etcd.${n}`;
    await fs.rename(member, original);
    await syncDirectoryAsync(path.dirname(member));
  } finally {
    await lock?.release();
  }
}

/** A restore writes a snapshot and one entry for each member, all in term 1. Leaders have later terms. */
async function restoredIdentity(member: string): Promise<Identity | undefined> {
  const log = path.join(member, "wal", firstLogName);
  if (!existsSync(log) || !existsSync(path.join(member, "snap", "db"))) return undefined;
  const files = await fs.readdir(member, { recursive: true });
  const names = files
    .map((file) => path.basename(file))
    .filter((name) => /\.(wal|snap)$/.test(name));
  if (names.length !== 2 || !names.some((name) => firstSnapshotName.test(name))) return undefined;
  const members: MemberSeed[] = [];
  let selfId: bigint | undefined;
  for (const record of etcdRecords(await fs.readFile(log), { name: firstLogName, isLast: true })) {
    if (record.type === EtcdRecordType.metadata) selfId = idIn(record.data, 1);
    if (record.type !== EtcdRecordType.entry) continue;
    const { numbers, data: change } = fieldsOf(record.data);
    const [type, term] = numbers;
    if (type !== confChangeEntry || term !== 1) return undefined;
    const { name, peerURLs }: { name: string; peerURLs: string[] } = JSON.parse(
      utf8Text(fieldsOf(change).data),
    );
    members.push({ name, id: idIn(change, 3), peerUrls: peerURLs });
  }
  const self = members.find(({ id }) => id === selfId);
  return self && { self, seed: { clusterId: clusterId(members.map(({ id }) => id)), members } };
}

function idIn(message: Uint8Array, field: number): MemberId {
  const reader = new Reader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === field << 3) return MemberId(reader.uint64Exact());
    reader.skip(tag, 0);
  }
  throw new Error("a record of its log has no member ID");
}
