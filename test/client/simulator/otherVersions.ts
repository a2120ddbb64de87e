// Loads this simulator with another version of the client and the gateway.
import { execFileSync } from "node:child_process";
import { cp, mkdtemp, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { bundleMutant, type Mutant } from "../../simulator/mutants/mutant.ts";
import { projectRoot } from "../../support/paths.ts";
import type { RunSeed } from "./runSeed.ts";

const simulatorPath = "test/client/simulator";
const entryPath = `${simulatorPath}/runSeed.ts`;

export const loadMutant = (mutant: Mutant): Promise<RunSeed> =>
  load((outfile) => bundleMutant(mutant, outfile, entryPath));

/** All of `src` comes from the commit, so the model may import only what c709fce4 exports. */
export const loadCommit = (commit: string): Promise<RunSeed> =>
  load(async (outfile, folder) => {
    const archive = join(folder, "src.tar");
    const git = ["archive", "--output", archive, "--end-of-options", commit, "src"];
    execFileSync("git", git, { cwd: projectRoot, stdio: "pipe" });
    execFileSync("tar", ["-xf", archive], { cwd: folder });
    await cp(join(projectRoot, simulatorPath), join(folder, simulatorPath), { recursive: true });

    await build({
      entryPoints: [join(folder, entryPath)],
      outfile,
      bundle: true,
      platform: "node",
      target: "node26",
      nodePaths: [join(projectRoot, "node_modules")],
      logLevel: "silent",
    });
  });

async function load(bundle: (outfile: string, folder: string) => Promise<void>): Promise<RunSeed> {
  const folder = await mkdtemp(join(tmpdir(), "quorlet-simulator-"));
  try {
    const outfile = join(folder, "runSeed.cjs");
    await bundle(outfile, folder);
    return createRequire(import.meta.url)(outfile).runSeed;
  } finally {
    await rm(folder, { recursive: true });
  }
}
