// Decides whether `--from-backup` restores, resumes an interrupted restore, or keeps the data.

import { rm, stat } from "node:fs/promises";
import { resolve } from "node:path";
import { StartError } from "../base/startError.ts";
import { shellWord } from "../base/text/shellWord.ts";
import { isSecured } from "../cluster/securedDirectory.ts";
import { exitOnSignal } from "../cluster/shutdownSignals.ts";
import { isIgnored, namesIn, nestedName } from "../storage/directory/dataDir.ts";
import type { Action } from "./actions.ts";
import type { LocalMember } from "./localMember.ts";
import type { Recovery } from "./recoveryRequest.ts";
import type { Reporter } from "./reporter.ts";
import { discardUnfinishedRestore } from "./unfinishedRestore.ts";

/** Restores the backup, unless the same command has already done so. */
export async function prepareRecovery(
  local: LocalMember,
  recovery: Recovery,
  reporter: Reporter,
): Promise<void> {
  await checkRecovery(local, recovery);
  // This throws for the inner directory of another member.
  await isSecured(local.dataDir);

  await local.lock();
  // Another command may have finished before this one had the lock.
  const action = await checkRecovery(local, recovery);
  if (action === "keep") {
    reporter.info(`${local.dataDir} was restored by an earlier start, and keeps its data.`);
    return rm(local.downloadFile, { force: true });
  }

  if (action === "resume") await discardUnfinishedRestore(local.dataDir, recovery.member.walDir);
  await local.inspect();
  // The restore checks the storage itself.
  await recovery.member.checkHost(false);
  const { restoreFromBackup } = await import("./recovery.ts");
  const restoreSignals = exitOnSignal();
  await restoreFromBackup(local, recovery, reporter).finally(restoreSignals);
}

/**
 * Chooses the action of `--from-backup`. It needs no lock, and works while the member is running.
 */
export async function checkRecovery(
  local: LocalMember,
  { request, member }: Recovery,
): Promise<Action<"fromBackup">> {
  const action = await local.actionFor("fromBackup");
  const isRepeated = (await local.recoveryId()) === request.id;
  if (action === "keep") {
    if (isRepeated) return action;
    throw new StartError(
      `${local.dataDir} already has data, which --from-backup never replaces: use an empty data directory, or omit --from-backup to start the existing member`,
    );
  }

  const isOwn = (name: string): boolean =>
    name === nestedName || resolve(local.dataDir, name) === resolve(member.walDir ?? local.dataDir);
  const other = (await namesIn(local.dataDir)).find((name) => !isIgnored(name) && !isOwn(name));
  if (other !== undefined) {
    throw new StartError(
      `--from-backup requires an empty data directory, but ${local.dataDir} contains ${other}`,
    );
  }

  // `autojoin` has its own record, which also survives the loss of the keys.
  if (isRepeated && !request.unattended && (await local.record()).hasServed) {
    throw new StartError(
      `this command has restored ${local.dataDir} before, and that data is missing: if other members are running, use join --replace; to restore the backup again, remove ${local.pki.file("recovery.json")}`,
    );
  }

  if ((await stat(request.location).catch(() => undefined))?.isFile()) {
    throw new StartError(
      `--from-backup must name the destination of backup run, but ${request.location} is a file. If it is a snapshot, restore it with this command, and then repeat yours without --from-backup:\n  ${snapshotRestoreCommand(local, { request, member })}`,
    );
  }
  return action;
}

function snapshotRestoreCommand({ dataDir }: LocalMember, { request, member }: Recovery): string {
  const { name, peerUrls, walDir } = member;
  const words = ["quorlet", "snapshot", "restore", request.location];
  words.push("--data-dir", dataDir, "--name", name);
  words.push("--initial-cluster", peerUrls.map((url) => `${name}=${url}`).join());
  words.push("--initial-advertise-peer-urls", peerUrls.join());
  if (walDir !== undefined) words.push("--wal-dir", walDir);
  return words.map(shellWord).join(" ");
}
