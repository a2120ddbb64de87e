// Takes a data directory for this process: checks its owner, locks it, and initializes a new one.
import fs from "node:fs/promises";
import os from "node:os";
import path from "node:path";
import { errorCode } from "../../base/builtins.ts";
import { type Log, silentLog } from "../../base/ports.ts";
import { isStoreOpen } from "../lmdb/storeUsers.ts";
import { makeDirectoryDurably, syncDirectoryAsync } from "../syncDirectory.ts";
import { ClaimedDataDir } from "./claimedDataDir.ts";
import {
  type DataDirState,
  inspectDataDir,
  isIgnored,
  isInUse,
  memberDirectory,
  namesIn,
  nestedName,
  stateDirectory,
  storeIn,
} from "./dataDir.ts";
import { DataDirError, inDataDir } from "./dataDirError.ts";
import type { DataDirLock } from "./dataDirLock.ts";
import { type LockTimeout, lockWithRetry } from "./dataDirWait.ts";
import { createMemberDirectory, initialIdentity, readIdentity } from "./identityFile.ts";
import { type DataMarker, type DataMember, formatId, writeMarker } from "./markerFile.ts";

export interface ClaimOptions {
  /** The layout of a new directory. Default: flat. */
  readonly layout?: "flat" | "nested";
  /** The wall clock. */
  readonly epochMs?: () => number;
  /** How long to wait for another process to release the directory. Default: no wait. */
  readonly lockTimeout?: LockTimeout;
  readonly log?: Log;
}

/**
 * Locks the directory for this process, and creates it if necessary.
 *
 * @throws {DataDirError} as `inspectDataDir`, and if the directory is in use or belongs to another
 * cluster or other members; nothing was changed then.
 */
export async function claimDataDir(
  directory: string,
  marker: DataMarker,
  { epochMs = Date.now, lockTimeout, log = silentLog, layout = "flat" }: ClaimOptions = {},
): Promise<ClaimedDataDir> {
  const absolute = path.resolve(directory);
  const found = (await namesIn(absolute)).find((name) => !isIgnored(name));
  const before = await inspectDataDir(absolute);
  checkMarker(absolute, before, marker);
  if (before.kind === "empty" && layout === "flat" && found !== undefined) {
    throw new DataDirError({ kind: "foreign", directory: absolute, found });
  }

  await inDataDir(absolute, () => makeDirectoryDurably(absolute));

  const names = marker.members.map(({ name }) => name).join(", ");
  const holder = `${names}, process ${process.pid} on ${os.hostname()}`;
  const acquire = (at: string): Promise<DataDirLock> =>
    lockWithRetry(at, { holder, isOpen: (taken) => hasOpenStore(at, taken), lockTimeout, log });
  let lock = await acquire(absolute);

  try {
    const isNewNested = layout === "nested" && !isInUse(absolute);
    const root = isNewNested ? path.join(absolute, nestedName) : stateDirectory(absolute);
    if (isNewNested) await fs.mkdir(root, { recursive: true, mode: 0o700 });
    if (root !== absolute) {
      await syncDirectoryAsync(absolute);
      // Another process may have been given the inner directory as its data directory.
      lock = combineLocks(lock, await acquire(root));
    }

    // Another process may have claimed it between the check and the lock.
    const state = await inspectDataDir(absolute);
    checkMarker(absolute, state, marker);
    await makePrivate(root);
    // A directory with other files keeps its permissions.
    if (found === undefined) await makePrivate(absolute);

    const parts = { rootPath: absolute, lock, epochMs };
    if (state.kind === "ours" && state.complete) {
      return new ClaimedDataDir(root, { ...parts, marker: state.marker });
    }
    await initialize(root, marker);
    return new ClaimedDataDir(root, { ...parts, marker });
  } catch (error) {
    await lock.release();
    throw DataDirError.from(absolute, error);
  }
}

const combineLocks = (outer: DataDirLock, inner: DataDirLock): DataDirLock => ({
  isVisibleToAll: inner.isVisibleToAll,
  release: () => inner.release().finally(() => outer.release()),
});

/** A process without flock(2) in another container holds no visible lock, but has open stores. */
async function hasOpenStore(directory: string, { isVisibleToAll }: DataDirLock): Promise<boolean> {
  const state = await inspectDataDir(directory);
  if (state.kind === "empty" || !state.complete) return false;

  for (const { id } of state.marker.members) {
    const member = memberDirectory(stateDirectory(directory), id);
    // A member without its identity is rejected later, in `boot`.
    const { locked } = await readIdentity(member).catch(() => initialIdentity);
    const isExcluded = isVisibleToAll && locked;
    if (!isExcluded && isStoreOpen(storeIn(member))) return true;
  }
  return false;
}

function checkMarker(directory: string, state: DataDirState, want: DataMarker): void {
  if (state.kind === "empty") return;
  const { clusterId, members } = state.marker;
  if (clusterId !== want.clusterId) {
    const found = formatId(clusterId);
    throw new DataDirError({
      kind: "otherCluster",
      directory,
      found,
      want: formatId(want.clusterId),
    });
  }

  // Compare ids only: a member may have a new name.
  if (formatSortedIds(members) !== formatSortedIds(want.members)) {
    const found = describeMembers(members);
    const wanted = describeMembers(want.members);
    throw new DataDirError({ kind: "otherMembers", directory, found, want: wanted });
  }
}

const formatSortedIds = (members: readonly DataMember[]): string =>
  members
    .map(({ id }) => formatId(id))
    .sort()
    .join(",");

const describeMembers = (members: readonly DataMember[]): string =>
  members
    .map(({ name, id }) => `${name}=${formatId(id)}`)
    .sort()
    .join(",");

// A mounted volume may belong to another user; the members' directories inside are 0700 anyway.
async function makePrivate(directory: string): Promise<void> {
  try {
    await fs.chmod(directory, 0o700);
  } catch (error) {
    if (errorCode(error) === "EPERM") return;
    throw error;
  }
}

// Write all identities before the marker says complete: an identity that is missing later was lost,
// together with the votes and acknowledgements of that member.
async function initialize(directory: string, marker: DataMarker): Promise<void> {
  await writeMarker(directory, marker, false);
  for (const { id } of marker.members) await createMemberDirectory(memberDirectory(directory, id));
  await writeMarker(directory, marker, true);
}
