// Converts a data directory that etcd's own `snapshot restore` wrote and that no etcd has changed.
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { MemberId } from "../base/brand.ts";
import { orStartError } from "../base/startError.ts";
import { clusterId, type MemberSeed } from "../cluster/identity.ts";
import { etcdDatabaseIn, nestedName } from "../storage/directory/dataDir.ts";
import { parseEtcdMember } from "./etcdAttributes.ts";
import { decodeRecordFields } from "./etcdLog.ts";
import { EtcdRecordType, etcdRecords, integersIn } from "./etcdRecords.ts";
import { type InPlaceOptions, isStaged, replaceInPlace } from "./inPlace.ts";
import type { RestoreOptions } from "./restore.ts";

type Identity = Pick<RestoreOptions, "seed" | "self">;

const firstLogName = "0000000000000000-0000000000000000.wal";
const firstSnapshotName = /^0{15}1-[0-9a-f]{16}\.snap$/;
const confChangeEntry = 1;

/**
 * Keeps the member and cluster IDs that the restore chose. It also finishes any interrupted
 * conversion.
 *
 * @returns false, without changing anything, for any other directory.
 * @throws {StartError}
 */
export async function importEtcdutlOutput(options: InPlaceOptions): Promise<boolean> {
  const { dataDir } = options;
  const member = path.join(dataDir, nestedName);
  const found = await orStartError(`cannot import ${member}`, () => restoredIdentity(member));
  if (found === undefined && !isStaged(dataDir)) return false;

  await replaceInPlace(options, async (staging) => {
    // An etcd may have run until the database was locked.
    const identity = await restoredIdentity(member);
    if (identity === undefined) throw new Error("it is in use by a running etcd: stop it first");

    const { restoreSnapshot } = await import("./restore.ts");
    await restoreSnapshot({
      ...options,
      ...identity,
      dataDir: staging,
      walDir: undefined,
      file: etcdDatabaseIn(dataDir),
      // etcdutl has verified and removed the checksum.
      skipHashCheck: true,
      bumpRevision: 0,
      isRestoredByEtcd: true,
    });
  });
  return true;
}

/** A restore writes a snapshot and one entry per member, all in term 1, which no leader has. */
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
    if (record.type === EtcdRecordType.metadata) [selfId] = integersIn(record.data, 1);
    if (record.type !== EtcdRecordType.entry) continue;

    const { numbers, data: change } = decodeRecordFields(record.data);
    const [type, term] = numbers;
    if (type !== confChangeEntry || term !== 1) return undefined;
    const id = MemberId(integersIn(change, 3)[0] ?? 0n);
    members.push(parseEtcdMember(id, decodeRecordFields(change).data));
  }

  const self = members.find(({ id }) => id === selfId);
  return self && { self, seed: { clusterId: clusterId(members.map(({ id }) => id)), members } };
}
