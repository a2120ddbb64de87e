// Packs the package and installs it without a registry.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { projectRoot } from "../../support/paths.ts";

const run = promisify(execFile);

/**
 * Installs the package in a project, with links to its dependencies and to Node's types.
 * @returns the paths of the package's files.
 */
export async function installPacked(project: string): Promise<readonly string[]> {
  const pack = ["pack", "--ignore-scripts", "--json", "--pack-destination", project];
  const { stdout } = await run("npm", pack, { cwd: projectRoot, timeout: 120_000 });
  const [packed]: readonly Packed[] = Object.values(JSON.parse(stdout));
  assert.ok(packed);
  const home = join(project, "node_modules/quorlet");
  mkdirSync(home, { recursive: true });
  await run("tar", ["-xzf", join(project, packed.filename), "-C", home, "--strip-components=1"]);
  const { dependencies, optionalDependencies }: Manifest = JSON.parse(
    readFileSync(join(home, "package.json"), "utf8"),
  );
  const needed = Object.keys({ ...dependencies, ...optionalDependencies });
  for (const name of [...needed, "@types/node", "undici-types"]) {
    const place = join(project, "node_modules", name);
    mkdirSync(dirname(place), { recursive: true });
    symlinkSync(join(projectRoot, "node_modules", name), place);
  }
  return packed.files.map(({ path }) => path);
}

interface Packed {
  readonly filename: string;
  readonly files: readonly { readonly path: string }[];
}

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
  readonly optionalDependencies: Readonly<Record<string, string>>;
}
