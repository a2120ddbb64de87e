// Small JSON files that are replaced atomically, even in a power cut.
import { readFileSync, statSync } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { attempt } from "../base/attempt.ts";
import { errorCode } from "../base/builtins.ts";
import { isDiskFullError, namingFile } from "../base/fileError.ts";
import { syncDirectoryAsync, syncFileAsync, syncHandle } from "./syncDirectory.ts";

/** A disk writes this much either completely or not at all. */
const sectorBytes = 512;

/** @throws {FileError} */
export const readTextFile = (file: string): string =>
  namingFile("read", file, () => readFileSync(file, "utf8"));

/** @returns undefined if the file is missing. Other system errors are thrown unchanged. */
export function readIfPresent(file: string): string | undefined {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** @returns undefined if the file is missing; {} if it contains no JSON object. */
export async function readJson(
  file: string,
): Promise<Readonly<Record<string, unknown>> | undefined> {
  let text: string;
  try {
    text = await fs.readFile(file, "utf8");
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    throw error;
  }

  const json: unknown = attempt(() => JSON.parse(text));
  return typeof json === "object" && json !== null ? { ...json } : {};
}

export async function writeJsonFile(
  file: string,
  json: Readonly<Record<string, unknown>>,
): Promise<void> {
  await writeFileDurably(file, `${JSON.stringify(json, undefined, 2)}\n`);
}

/**
 * Like `writeJsonFile`, for a file that every start changes. On a full disk it overwrites the file,
 * which needs no free block. That is atomic too, since the file is one sector and keeps its size.
 */
export async function updateJsonFile(
  file: string,
  json: Readonly<Record<string, unknown>>,
): Promise<void> {
  try {
    await writeJsonFile(file, json);
  } catch (error) {
    if (!isDiskFullError(error)) throw error;
    // Without its indentation, the text has room for longer values.
    const text = Buffer.from(JSON.stringify(json));
    const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
    if (text.length > size || size > sectorBytes) throw error;

    const padded = Buffer.alloc(size, " ");
    text.copy(padded);
    await namingFile("write", file, () => fs.writeFile(file, padded, { flag: "r+" }));
    await namingFile("write", file, () => syncWithName(file));
  }
}

/** The parts of an iterable are produced one at a time, as they are written. */
type Text = string | Iterable<string>;
type Prepare = (handle: fs.FileHandle) => Promise<void>;

/**
 * Writes a temporary file that only its owner can read, and renames it; durable on return.
 * On a full disk, it still succeeds if the file already has the text.
 *
 * @param prepare may change its owner and mode.
 */
export const writeFileDurably = (file: string, text: Text, prepare?: Prepare): Promise<void> =>
  namingFile("write", file, async () => {
    try {
      await replaceFile(file, text, prepare);
    } catch (error) {
      const isFull = isDiskFullError(error);
      if (!isFull || prepare !== undefined || readIfPresent(file) !== text) throw error;
      await syncWithName(file);
    }
  });

/** A crash may have interrupted the last replacement before its rename was durable. */
async function syncWithName(file: string): Promise<void> {
  await syncFileAsync(file);
  await syncDirectoryAsync(path.dirname(file));
}

async function replaceFile(file: string, text: Text, prepare?: Prepare): Promise<void> {
  const temporary = `${file}.tmp`;
  // Appending ignores the offset at which `prepare` has left the descriptor.
  const create = (): Promise<fs.FileHandle> => fs.open(temporary, prepare ? "ax" : "wx", 0o600);
  const handle = await create().catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw error;
    // An existing file would keep its owner and mode, and may be a link.
    await fs.unlink(temporary);
    return create();
  });

  try {
    await prepare?.(handle);
    await fs.writeFile(handle, text);
    await syncHandle(handle);
  } finally {
    await handle.close();
  }

  await fs.rename(temporary, file);
  await syncDirectoryAsync(path.dirname(file));
}
