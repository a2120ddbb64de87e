// Builds an earlier release from the repository's history.
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { projectRoot } from "./paths.ts";

const run = promisify(execFile);

/**
 * The build is kept in `.build/releases`. It uses the current dependencies and skips the type check.
 * `pino` is a development dependency only because earlier releases need it.
 * @returns the entry file; undefined if the checkout lacks the commit.
 */
export async function buildRelease(commit: string): Promise<string | undefined> {
  const cwd = join(projectRoot, ".build/releases", commit);
  const [entry, mark] = [join(cwd, ".build/bundle/main.js"), join(cwd, "built")];
  if (existsSync(mark)) return entry;
  mkdirSync(cwd, { recursive: true });
  const archive = ["archive", "--output", join(cwd, "tree.tar"), commit];
  if (!(await run("git", archive, { cwd: projectRoot }).catch(() => false))) return undefined;
  await run("tar", ["-xf", "tree.tar", "--exclude", "test/*"], { cwd });
  const modules = join(cwd, "node_modules");
  if (!existsSync(modules)) symlinkSync(join(projectRoot, "node_modules"), modules);
  await run(process.execPath, [join(modules, "typescript/bin/tsc"), "--noCheck"], { cwd });
  await run(process.execPath, [".config/bundle.mjs"], { cwd });
  writeFileSync(mark, "");
  return entry;
}
