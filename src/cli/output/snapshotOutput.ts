// Writes the file of `snapshot save`, which gets its name only when it is complete and durable.

import { type FileHandle, open, rename, rm, stat, unlink } from "node:fs/promises";
import { ExitCode, Failure } from "../../admin/failure.ts";
import { isError } from "../../base/builtins.ts";
import { EtcdError } from "../../base/errors.ts";
import { keepIfNotSuperseded } from "../../restore/previousSnapshot.ts";
import { syncHandle, syncParent } from "../../storage/syncDirectory.ts";
import type { CommandIo } from "../io/environment.ts";
import { ProgressLine } from "./progressLine.ts";

export type WriteSnapshot<T> = (file: FileHandle, progress: ProgressLine) => Promise<T>;

/** @throws {Failure}, or the error of `write`. */
export async function writeSnapshotFile<T>(
  path: string,
  io: CommandIo,
  write: WriteSnapshot<T>,
): Promise<T> {
  const part = `${path}.part`;
  const existing = await stat(path).catch(() => undefined);
  if (existing && !existing.isFile() && !existing.isDirectory()) {
    throw interrupted(`${path} must be a regular file, but is a device, pipe or socket`);
  }

  // A concurrent save to the same path must not write into this file.
  await unlink(part).catch(() => {});
  const file = await open(part, "wx", 0o600).catch((error: unknown) => {
    throw interrupted(`could not open ${part} (${systemText(error)})`);
  });
  const { ino } = await file.stat({ bigint: true });
  const isOwnPart = async (): Promise<boolean> =>
    (await stat(part, { bigint: true }).catch(() => undefined))?.ino === ino;

  try {
    const progress = new ProgressLine(io, "snapshot");
    const result = await write(file, progress).finally(() => progress.end());
    await syncHandle(file);
    if (!(await isOwnPart())) throw interrupted(`another process is saving a snapshot to ${path}`);
    await file.close();

    const kept = existing?.isFile() ? await keepIfNotSuperseded(path, part) : undefined;
    if (kept) {
      io.writeError(`Warning: ${kept.reason}, so the previous file was kept as ${kept.path}`);
    }

    await rename(part, path).catch((error: unknown) => {
      throw interrupted(`could not rename ${part} to ${path} (${systemText(error)})`);
    });
    await syncParent(path);
    io.write(`Snapshot saved at ${path}\n`);
    return result;
  } catch (error) {
    const isOwn = await isOwnPart();
    await file.close();
    if (isOwn) await rm(part, { force: true });

    if (error instanceof EtcdError) throw interrupted(error.message);
    throw isError(error) && "syscall" in error ? interrupted(systemText(error, part)) : error;
  }
}

export const interrupted = (message: string): Failure => new Failure(message, ExitCode.interrupted);

/**
 * Formats an error of the system as Go does: "open /a/b: no such file or directory".
 * @param inUse the path to name if the error has none, as after a read or a write.
 */
export function systemText(error: unknown, inUse = ""): string {
  const [, reason = "", call = "", path = inUse] =
    /^\w+: ([^,]+), (\w+)(?: '([^']*)')?/.exec(isError(error) ? error.message : "") ?? [];
  if (reason === "") return String(error);
  return path === "" ? `${call}: ${reason}` : `${call} ${path}: ${reason}`;
}
