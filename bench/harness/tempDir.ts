// Temporary directories that are removed when the process exits.
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { attempt } from "../../src/base/attempt.ts";
import { namingFile } from "../../src/base/fileError.ts";
import { syncDirectory } from "../../src/storage/syncDirectory.ts";
import { recordFreeSpace } from "./freeSpace.ts";

const created: string[] = [];

export function tempDir(parent = tmpdir()): string {
  const path = namingFile("create a directory in", parent, () => {
    if (!existsSync(parent)) mkdirSync(parent, { recursive: true });
    return mkdtempSync(join(parent, "quorlet-"));
  });

  recordFreeSpace(parent);
  created.push(path);
  if (created.length === 1) process.on("exit", () => created.forEach(removeDir));
  return path;
}

/** Returns when the removal is on the disk, so that the next measurement does not pay for it. */
export function removeDir(path: string): void {
  if (!existsSync(path)) return;

  recordFreeSpace(dirname(path));
  // A process that was just killed may still be creating files.
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
  // The parent is not ours, and may be unreadable.
  attempt(() => syncDirectory(dirname(path)));
}
