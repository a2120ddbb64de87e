// A member's log on a separate disk. The data directory names the log's directory, where a note
// (owner.json) names the member and the last incarnation that used it. A directory that is not
// mounted, belongs to another member or holds an old copy is therefore rejected, and never replaced
// by an empty log.
//
//   <directory>
//     owner.json           member, log ID (`birth`) and incarnation
//     0000000001.wal ...   see raftLog.ts
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { type MemberId, parseHexId } from "../../base/brand.ts";
import { readJson, updateJsonFile } from "../jsonFile.ts";
import { makeDirectoryDurably, syncDirectoryAsync, syncFileAsync } from "../syncDirectory.ts";
import { DataDirError } from "./dataDirError.ts";

const ownerFileName = "owner.json";

/** The owner of a log, and the incarnation that starts now. */
export interface LogOwnership {
  readonly name: string;
  readonly id: MemberId;
  /** Log ID of the data directory to which the log belongs. */
  readonly birth: number;
  readonly incarnation: number;
}

export interface LogMove {
  /** The log's directory according to the data directory. */
  readonly from: string;
  /** Wanted directory; equal to `from` if the log stays in place. */
  readonly to: string;
  /** Default directory within the data directory; it needs neither note nor lock. */
  readonly defaultDirectory: string;
  readonly owner: LogOwnership;
  /** The incarnation of the previous start. */
  readonly lastIncarnation: number;
  /** False if no log was ever used, so that none can be missing. */
  readonly isStarted: boolean;
  /**
   * Locks a directory for this process.
   * @throws {DataDirError} inUse.
   */
  readonly lock: (directory: string) => Promise<void>;
}

/**
 * Makes sure that the complete log is in `to`. It also stays in `from` until the data directory
 * names the new place.
 *
 * @returns a function that removes other copies; call it after the data directory was updated.
 * @throws {DataDirError} if the log is missing, or `to` contains something else.
 */
export async function placeLog(move: LogMove): Promise<() => Promise<void>> {
  const { from, to, defaultDirectory, owner, isStarted } = move;
  if (from === to && to === defaultDirectory) return async () => {};

  const sourceHasLog = isStarted && (await hasLog(from, move));
  if (isStarted && !sourceHasLog) await adoptMoved(move);
  else if (from !== to) await moveLogs(move, { sourceHasLog });
  else if (!isStarted) await prepareTarget(move);
  if (to !== defaultDirectory) await writeOwnerFile(to, owner);

  return async () => {
    // Also removes what an earlier move left behind when it was interrupted.
    if (to !== defaultDirectory) await removeLogs(defaultDirectory);
    if (from !== to && sourceHasLog) await removeLogs(from);
  };
}

async function hasLog(
  directory: string,
  { defaultDirectory, owner, lock }: LogMove,
): Promise<boolean> {
  if ((await logsIn(directory)).length === 0) return false;
  if (directory === defaultDirectory) return true;

  await lock(directory);
  const note = await readOwnerFile(directory);
  if (note === undefined) {
    const file = path.join(directory, ownerFileName);
    throw new DataDirError({ kind: "damaged", file, isMissing: true });
  }
  if (!isOwn(note, owner)) throw foreignLogError(directory, note);
  return true;
}

/** Accepts a directory that was moved or mounted elsewhere, but only if the last start used it. */
async function adoptMoved({
  from,
  to,
  defaultDirectory,
  owner,
  lastIncarnation,
  lock,
}: LogMove): Promise<void> {
  const { name } = owner;
  const note = to === defaultDirectory || from === to ? undefined : await readOwnerFile(to);
  if (!isOwn(note, owner)) throw new DataDirError({ kind: "noLog", directory: from, member: name });
  if (note?.incarnation !== lastIncarnation) {
    throw new DataDirError({ kind: "oldLog", directory: to, member: name });
  }

  await lock(to);
}

async function moveLogs(
  move: LogMove,
  { sourceHasLog }: { readonly sourceHasLog: boolean },
): Promise<void> {
  const { from, to, defaultDirectory, owner } = move;
  await prepareTarget(move);
  await removeLogs(to);
  if (!sourceHasLog) return;

  // Incarnation 0 marks the copy as incomplete, so that no start accepts it.
  if (to !== defaultDirectory) await writeOwnerFile(to, { ...owner, incarnation: 0 });
  await copyLogs(from, to);
}

/** Files of an earlier attempt by the same member, or a note without a log, may be overwritten. */
async function prepareTarget({ to, defaultDirectory, owner, lock }: LogMove): Promise<void> {
  await makeDirectoryDurably(to);
  if (to === defaultDirectory) return;

  await lock(to);
  const note = await readOwnerFile(to);
  const [found] = await logsIn(to);
  if (found !== undefined && !isOwn(note, owner)) throw foreignLogError(to, note ?? found);
}

const isOwn = (note: LogOwnership | undefined, { id, birth }: LogOwnership): boolean =>
  note !== undefined && note.id === id && note.birth === birth;

/** Removes the log in a directory if it belongs to this member, and otherwise changes nothing. */
export async function discardMemberLog(id: MemberId, directory: string): Promise<void> {
  if ((await readOwnerFile(directory))?.id === id) await removeLogs(directory);
}

/** All files except the note and those that some file systems have in their root. */
export async function logsIn(directory: string): Promise<readonly string[]> {
  const isIgnored = (name: string): boolean =>
    [ownerFileName, `${ownerFileName}.tmp`].includes(name) ||
    name === "lost+found" ||
    name.startsWith(".");
  return existsSync(directory)
    ? (await fs.readdir(directory)).filter((name) => !isIgnored(name))
    : [];
}

async function copyLogs(from: string, to: string): Promise<void> {
  for (const name of await logsIn(from)) {
    const copy = path.join(to, name);
    await fs.copyFile(path.join(from, name), copy);
    await syncFileAsync(copy);
  }
  await syncDirectoryAsync(to);
}

/** The note is removed last, because it names the owner of the other files. */
async function removeLogs(directory: string): Promise<void> {
  const names = await logsIn(directory);
  for (const name of names) await fs.rm(path.join(directory, name));
  if (names.length > 0) await syncDirectoryAsync(directory);
  await fs.rm(path.join(directory, ownerFileName), { force: true });
}

/** @throws {DataDirError} for a damaged note. */
async function readOwnerFile(directory: string): Promise<LogOwnership | undefined> {
  const file = path.join(directory, ownerFileName);
  const json = await readJson(file);
  if (json === undefined) return undefined;

  const { name, birth, incarnation } = json;
  const id = parseHexId(json.id);
  const hasNumbers = typeof birth === "number" && typeof incarnation === "number";
  if (typeof name !== "string" || id === undefined || !hasNumbers) {
    throw new DataDirError({ kind: "damaged", file });
  }
  return { name, id, birth, incarnation };
}

async function writeOwnerFile(directory: string, owner: LogOwnership): Promise<void> {
  await updateJsonFile(path.join(directory, ownerFileName), {
    ...owner,
    id: owner.id.toString(16),
  });
}

function foreignLogError(
  directory: string,
  found: LogOwnership | string | undefined,
): DataDirError {
  const what = typeof found === "object" ? `the log of member ${found.name}` : (found ?? "files");
  return new DataDirError({ kind: "foreignLog", directory, found: what });
}
