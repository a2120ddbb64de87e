// identity.json: what one member must remember between its starts.
import fs from "node:fs/promises";
import path from "node:path";
import { readJson, updateJsonFile } from "../jsonFile.ts";
import { syncDirectoryAsync } from "../syncDirectory.ts";
import { DataDirError } from "./dataDirError.ts";

export const identityName = "identity.json";

export interface Identity {
  /** The incarnation of the last start, or 0 before the first. */
  readonly incarnation: number;
  /** The log ID, or 0 before the first start. */
  readonly birth: number;
  readonly started: boolean;
  /** The last start held a lock that all processes see. Release 0.1.0 does not write this. */
  readonly locked: boolean;
  /** The log's directory, unless it is the default. It is relative if inside the data directory. */
  readonly log?: string | undefined;
}

export const initialIdentity: Identity = {
  incarnation: 0,
  birth: 0,
  started: false,
  locked: false,
};

export async function readIdentity(directory: string): Promise<Identity> {
  const file = path.join(directory, identityName);
  const json = await readJson(file);
  if (json === undefined) throw new DataDirError({ kind: "damaged", file, isMissing: true });

  // Release 0.1.0 does not write `locked`, and builds before it do not write `birth` (the log ID).
  const { incarnation, birth = 0, started, locked = false, log } = json;
  if (!isIncarnation(incarnation) || !isIncarnation(birth) || typeof started !== "boolean") {
    throw new DataDirError({ kind: "damaged", file });
  }

  return {
    incarnation,
    birth,
    started,
    locked: locked === true,
    ...(typeof log === "string" && { log }),
  };
}

const isIncarnation = (value: unknown): value is number =>
  typeof value === "number" && Number.isSafeInteger(value) && value >= 0;

export async function createMemberDirectory(directory: string): Promise<void> {
  await fs.mkdir(directory, { recursive: true, mode: 0o700 });
  await writeIdentity(directory, initialIdentity);
  await syncDirectoryAsync(path.dirname(directory));
}

export async function writeIdentity(directory: string, identity: Identity): Promise<void> {
  await updateJsonFile(path.join(directory, identityName), { ...identity });
}
