// Helpers for tests that examine a data directory.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Problem } from "../../src/admin/doctor/comparison.ts";
import type { StoppedDirectory } from "../../src/setup/stoppedDirectory.ts";
import { ownCtl } from "../cli/testEnvironment.ts";

/** The time of change of everything in a directory, and a hash of each file. */
export function contentsOf(directory: string): Readonly<Record<string, string>> {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return Object.fromEntries(
    names.map((name) => {
      const file = join(directory, name);
      const stats = statSync(file);
      const hash = createHash("sha1").update(stats.isFile() ? readFileSync(file) : "");
      return [name, `${stats.ctimeMs} ${hash.digest("hex")}`];
    }),
  );
}

/** The JSON output of `doctor` for a stopped member. */
export async function stoppedReport(
  dataDir: string,
  ...flags: readonly string[]
): Promise<StoppedDirectory & { readonly problems: readonly Problem[] }> {
  const args = ["doctor", `--data-dir=${dataDir}`, "-w", "json", ...flags];
  const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args });
  assert.match(stderr, /^Error: found \d problems?\n$/);
  assert.equal(code, 1);
  return JSON.parse(stdout);
}
