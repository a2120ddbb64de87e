// Builds the small C helpers that make system calls which Node does not offer.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { tempDir } from "./tempDir.ts";

const built = new Map<string, string | undefined>();

/** Compiles each name once. @returns the output's path, or undefined if compilation fails. */
export function compileC(
  name: string,
  source: string,
  flags: readonly string[] = [],
): string | undefined {
  if (built.has(name)) return built.get(name);

  const path = join(tempDir(), name);
  const { status } = spawnSync("cc", [...flags, "-o", path, "-x", "c", "-"], { input: source });
  built.set(name, status === 0 ? path : undefined);
  return built.get(name);
}
