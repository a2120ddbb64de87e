// Temporary directories that are removed when the process exits.
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { namingFile } from "../../src/base/fileError.ts";

const created: string[] = [];

export function tempDir(parent = tmpdir()): string {
  const path = namingFile("create a directory in", parent, () => {
    if (!existsSync(parent)) mkdirSync(parent, { recursive: true });
    return mkdtempSync(join(parent, "quorlet-"));
  });

  created.push(path);
  if (created.length === 1) process.on("exit", () => created.forEach(removeDir));
  return path;
}

/** Retries, because a process that was just killed may still be creating files. */
export function removeDir(path: string): void {
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}
