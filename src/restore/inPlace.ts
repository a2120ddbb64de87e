// Replaces etcd's data in a data directory by Quorlet's, and keeps the original.
//
//   1. The new state is built in .importing/member. After a crash, it is built again.
//   2. member is renamed to member.etcd. After a crash, the next start continues with step 3.
//   3. etcd's files in --wal-dir, if any, are moved to its folder .etcd.
//   4. .importing/member is renamed to member.
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { orStartError } from "../base/startError.ts";
import { etcdDatabaseIn, importingName, nestedName } from "../storage/directory/dataDir.ts";
import { lockDirectory, lockForReading } from "../storage/directory/dataDirLock.ts";
import { logsIn } from "../storage/directory/logPlace.ts";
import { markerName } from "../storage/directory/markerFile.ts";
import { measureFreeBytes } from "../storage/fileSystemSpace.ts";
import { makeDirectoryDurably, syncDirectoryAsync } from "../storage/syncDirectory.ts";
import { isEtcdLogName } from "./etcdLog.ts";
import type { RestoreOptions } from "./restore.ts";

export type InPlaceOptions = Pick<
  RestoreOptions,
  "dataDir" | "walDir" | "storeEngine" | "quotaBytes" | "onProgress" | "onWarning"
>;

/** Fills the data directory `staging`, which does not exist yet. */
type Build = (staging: string) => Promise<unknown>;

/** Free space with which the member can start and write its first log segments. */
const freeBytesMin = 32 << 20;

const keptLogName = ".etcd";

/** The contents of the file member/snap. */
const etcdBarrier = `This directory belongs to Quorlet. This file prevents etcd from starting here with an empty database.
To return to etcd, see "Return to etcd" in Quorlet's manual.
`;

/** Whether a crash has interrupted a replacement after step 2. */
export const isStaged = (dataDir: string): boolean =>
  !existsSync(path.join(dataDir, nestedName)) &&
  existsSync(path.join(dataDir, importingName, nestedName, markerName));

/** @throws {StartError} A failure of step 1 leaves etcd's data as they were. */
export async function replaceInPlace(options: InPlaceOptions, build: Build): Promise<void> {
  const { dataDir, walDir } = options;
  const member = path.join(dataDir, nestedName);
  const staging = path.join(dataDir, importingName);

  await orStartError(`cannot import ${member}`, async () => {
    const lock = await lockDirectory(dataDir);
    try {
      if (!isStaged(dataDir)) await stage(options, build);
      if (walDir !== undefined) await moveEtcdLog(walDir);
      await fs.rename(path.join(staging, nestedName), member);
      await syncDirectoryAsync(dataDir);
      await fs.rm(staging, { recursive: true });
    } finally {
      await lock.release();
    }
  });
}

/** Performs steps 1 and 2. */
async function stage({ dataDir, walDir }: InPlaceOptions, build: Build): Promise<void> {
  const member = path.join(dataDir, nestedName);
  const staging = path.join(dataDir, importingName);
  const lock = await lockForReading(etcdDatabaseIn(dataDir));
  if (lock === undefined) throw new Error("it is in use by a running etcd: stop it first");

  try {
    await fs.rm(staging, { recursive: true, force: true });
    await build(staging);
    await fs.writeFile(path.join(staging, nestedName, "snap"), etcdBarrier);
    await syncDirectoryAsync(path.join(staging, nestedName));

    if (measureFreeBytes(dataDir) < freeBytesMin) {
      throw new Error(`less than ${freeBytesMin >> 20} MiB would be left on its device`);
    }

    if (walDir !== undefined) await moveAside(path.join(walDir, keptLogName));
    await moveAside(`${member}.etcd`);
    await fs.rename(member, `${member}.etcd`);
  } catch (error) {
    await fs.rm(staging, { recursive: true, force: true });
    throw error;
  } finally {
    await lock.release();
  }
  await syncDirectoryAsync(dataDir);
}

/**
 * Frees the name of an earlier original, so that the way back to etcd always uses the same name.
 */
async function moveAside(original: string): Promise<void> {
  if (!existsSync(original)) return;

  let number = 2;
  while (existsSync(`${original}.${number}`)) number++;
  await fs.rename(original, `${original}.${number}`);
  await syncDirectoryAsync(path.dirname(original));
}

/** The member moves its own log there when it starts, and needs an otherwise empty directory. */
async function moveEtcdLog(walDir: string): Promise<void> {
  const names = await logsIn(walDir);
  const segments = names.filter(isEtcdLogName);
  if (segments.length === 0) return;

  const kept = path.join(walDir, keptLogName);
  await makeDirectoryDurably(kept);

  // The files that identify the directory as etcd's go last, so that a repetition finds the rest.
  const others = names.filter((name) => !isEtcdLogName(name));
  for (const name of [...others, ...segments]) {
    await fs.rename(path.join(walDir, name), path.join(kept, name));
  }
  await syncDirectoryAsync(kept);
  await syncDirectoryAsync(walDir);
}
