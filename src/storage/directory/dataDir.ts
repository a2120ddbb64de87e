// The layout of a data directory, and how to find out what it contains. claim.ts opens it for use.
//
//   <directory>, mode 0700
//     .quorlet.lock              see dataDirLock.ts
//     quorlet.json               see markerFile.ts
//     member-<id, 16 hex>/
//       identity.json            see identityFile.ts
//       births.json              log IDs of peers; see logIdsFile.ts
//       log/  store/             see raftLog.ts and lmdbEngine.ts; the log may be elsewhere: logPlace.ts
//
// That is the flat layout. In the nested layout, all of it is in <directory>/member, which scripts
// for etcd move and delete, and both directories are locked.
import { existsSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import type { MemberId } from "../../base/brand.ts";
import { errorCode } from "../../base/builtins.ts";
import { shellWord } from "../../base/text/shellWord.ts";
import { remedies } from "../remedies.ts";
import { DataDirError, EtcdDataError } from "./dataDirError.ts";
import { type DataMarker, formatId, markerName, readMarker } from "./markerFile.ts";

/** The keys that `quorlet init` and `quorlet join` write before the member first starts. */
export const pkiName = "quorlet-pki";
/**
 * The directory in which a restore builds a member's files. It is removed when they are complete.
 */
export const restoringName = ".restoring";
/** The directory in which etcd's data are converted in place. */
export const importingName = ".importing";
/** The directory that holds all state in the nested layout. */
export const nestedName = "member";
/**
 * Names that may exist where a marker is created: files of a volume's root, of shells and of git,
 * files that charts for etcd leave, and remains of an interrupted claim.
 */
export const isIgnored = (name: string): boolean =>
  name.startsWith(".") || ["lost+found", "member_id", pkiName, `${markerName}.tmp`].includes(name);

export type DataDirState =
  /** The directory is missing or empty, and free to claim. */
  | { readonly kind: "empty" }
  /** `complete` is false if the directory's creation was interrupted; no member ran in it then. */
  | { readonly kind: "ours"; readonly marker: DataMarker; readonly complete: boolean };

/** Whether a process has claimed the directory for its members. */
export const isInUse = (directory: string): boolean => hasMarker(stateDirectory(directory));

const hasMarker = (directory: string): boolean => existsSync(path.join(directory, markerName));

/** The directory that holds the marker and the members' directories, in either layout. */
export function stateDirectory(directory: string): string {
  const nested = path.join(directory, nestedName);
  return hasMarker(nested) ? nested : directory;
}

/**
 * Reads the state of a directory without changing anything.
 *
 * @throws {DataDirError} foreign, format, damaged or io.
 */
export async function inspectDataDir(directory: string): Promise<DataDirState> {
  const names = await namesIn(directory);
  const foreign = (found: string): DataDirError =>
    new DataDirError({ kind: "foreign", directory, found });

  const root = stateDirectory(directory);
  if (root !== directory && names.includes(markerName)) {
    const reason = `it holds two sets of data: remove either ${nestedName}, or ${markerName} and member-*`;
    throw new DataDirError({ kind: "io", directory, why: reason });
  }
  if (root !== directory || names.includes(markerName)) {
    return { kind: "ours", ...(await readMarker(root)) };
  }

  // A member must not start empty where data was being restored, or where only the marker is lost.
  if (names.includes(restoringName)) throw foreign("an unfinished restore; run the restore again");
  if (names.includes(importingName)) {
    throw foreign(`an unfinished import; to discard it, remove ${importingName}`);
  }
  if (names.includes("wal") && existsSync(path.join(directory, "snap", "db"))) {
    const found = "etcd's snap and wal; use --from-etcd to import them into another directory";
    throw new EtcdDataError(directory, found);
  }
  const orphan = names.find(isMemberName);
  if (orphan !== undefined) throw foreign(`${orphan}, but no ${markerName}; ${remedies.log}`);

  const innerNames = await namesIn(path.join(directory, nestedName));
  const inner = innerNames.find((name) => !isIgnored(name));
  if (inner === undefined) return { kind: "empty" };
  if (["snap", "wal"].includes(inner)) {
    const found = `member, which holds etcd data; to convert it in place, add --from-etcd=${shellWord(directory)}, or set from-etcd in the configuration file`;
    throw new EtcdDataError(directory, found);
  }
  const remedy = innerNames.some(isMemberName) ? `; ${remedies.log}` : "";
  throw foreign(`${nestedName}/${inner}, but no ${nestedName}/${markerName}${remedy}`);
}

/** The database in a data directory of etcd. */
export const etcdDatabaseIn = (directory: string): string =>
  path.join(directory, nestedName, "snap", "db");

export async function namesIn(directory: string): Promise<readonly string[]> {
  try {
    return await fs.readdir(directory);
  } catch (error) {
    if (errorCode(error) === "ENOENT") return [];
    throw DataDirError.from(directory, error);
  }
}

/** The directory with a member's files. */
export const memberDirectory = (directory: string, id: MemberId): string =>
  path.join(directory, `member-${formatId(id)}`);

export const isMemberName = (name: string): boolean => /^member-[0-9a-f]{16}$/.test(name);

export const storeIn = (member: string): string => path.join(member, "store");
