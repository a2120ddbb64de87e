// Recognizes the data directories of `quorlet init` and `quorlet join`, which must never be served
// without mutual TLS.
//
// The evidence is their keys, or the file requires-tls that the server writes beside the data.
import { existsSync } from "node:fs";
import { readdir, realpath } from "node:fs/promises";
import path from "node:path";
import { errorMessage } from "../base/builtins.ts";
import { StartError } from "../base/startError.ts";
import { shellWord } from "../base/text/shellWord.ts";
import { isInUse, nestedName, pkiName, stateDirectory } from "../storage/directory/dataDir.ts";
import { readJson, writeFileDurably } from "../storage/jsonFile.ts";

/** The marker is beside the data, so that a copy of the data without the keys is recognized too. */
const markerPath = (dataDir: string): string => path.join(stateDirectory(dataDir), "requires-tls");

/** Whether a member has started on this data with its keys. A restore does not write the marker. */
export const isMarkedSecured = (dataDir: string): boolean => existsSync(markerPath(dataDir));

export async function markSecured(dataDir: string): Promise<void> {
  const file = markerPath(dataDir);
  if (existsSync(file)) return;
  await writeFileDurably(file, `Serve this data only with the keys in ${pkiName}.\n`);
}

/** @throws {StartError} if the keys are unreadable, or `dataDir` is inside such a directory. */
export async function isSecured(dataDir: string): Promise<boolean> {
  for (const inner of [path.resolve(dataDir), await realpath(dataDir).catch(() => "")]) {
    const parent = path.dirname(inner);
    if (path.basename(inner) === nestedName && (await hasKeys(parent))) {
      throw new StartError(
        `${dataDir} is part of a data directory that requires mutual TLS: run quorlet --data-dir ${shellWord(parent)}`,
      );
    }
  }

  if ((await hasKeys(dataDir)) || existsSync(markerPath(dataDir))) return true;
  // An `init` or `join` that failed early leaves the folder, even beside the data of other members.
  return existsSync(path.join(dataDir, pkiName)) && !isInUse(dataDir);
}

/** Whether the directory has received the CAs of a cluster. */
async function hasKeys(dataDir: string): Promise<boolean> {
  const directory = path.join(dataDir, pkiName);
  try {
    if ((await readdir(directory)).some((name) => /\.(pem|crt)$/.test(name))) return true;
    return (await readJson(path.join(directory, "member.json")))?.localUrl !== undefined;
  } catch (cause) {
    // Errors of the data directory itself are reported when it is opened.
    if (!existsSync(directory)) return false;
    const reason = errorMessage(cause);
    throw new StartError(
      `cannot read the member's keys (${reason}): ${dataDir} and its contents must belong to the user that runs the member`,
      { cause },
    );
  }
}
