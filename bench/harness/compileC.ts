// Builds the small C helpers that make system calls which Node does not offer.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { tempDir } from "./tempDir.ts";

const built = new Map<string, string | undefined>();

/**
 * @returns the path of the result, built once for each name; undefined if this machine cannot build
 *   it.
 */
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
