// Reads the keys of a snapshot file for a command.
import { statSync } from "node:fs";
import { fileErrorReason } from "../../base/fileError.ts";
import { unpackingAdvice } from "../../restore/packaging.ts";
import { SnapshotFileError } from "../../restore/snapshotFile.ts";
import { isSnapshot, readFileHead, SnapshotKeys } from "../../restore/snapshotKeys.ts";
import { BoltFileError } from "../../storage/bolt/fileReader.ts";
import { ExitCode, Failure } from "../failure.ts";

/** @throws {Failure} if the file cannot be read, also while `use` iterates over it. */
export async function withSnapshot<T>(
  path: string,
  warn: (line: string) => void,
  use: (snapshot: SnapshotKeys) => Promise<T>,
): Promise<T> {
  const fail = (cause: unknown): never => {
    const message = `cannot read the snapshot ${path}: ${fileErrorReason(cause)}`;
    throw new Failure(message, ExitCode.invalidInput, { cause });
  };

  await using snapshot = await open(path).catch(fail);
  try {
    if (!snapshot.hasChecksum) {
      warn(`Warning: ${path} has no checksum, so its contents cannot be verified`);
    }
    return await use(snapshot);
  } catch (error) {
    if (error instanceof BoltFileError || error instanceof SnapshotFileError) fail(error);
    throw error;
  }
}

async function open(path: string): Promise<SnapshotKeys> {
  if (isSnapshot(path)) return await SnapshotKeys.open(path);

  if (path === "-" || !statSync(path).isFile()) {
    throw new SnapshotFileError(
      "it must be a regular file; quorlet backup restore writes one from the directory of a backup",
    );
  }
  throw new SnapshotFileError(
    unpackingAdvice(readFileHead(path)) ??
      "it is not a file from snapshot save or backup restore, or its first page is damaged",
  );
}
