// Temporary directories that are removed when the process exits.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const created: string[] = [];

export function tempDir(parent = tmpdir()): string {
  mkdirSync(parent, { recursive: true });
  const path = mkdtempSync(join(parent, "quorlet-"));
  if (created.push(path) === 1) process.on("exit", () => created.forEach(removeDir));
  return path;
}

/** Retries, because a process that was just killed may still be creating files. */
export function removeDir(path: string): void {
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}
