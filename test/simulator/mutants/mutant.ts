import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { build, type Plugin } from "esbuild";
import type { Focus } from "../../../src/simulator/focus.ts";
import { projectRoot } from "../../support/paths.ts";

export interface Patch {
  /** Below the project. */
  readonly file: string;
  /** Exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

export interface Mutant extends Patch {
  readonly name: string;
  /** The known trap that it is, or "own". */
  readonly trap: string;
  /** Changes to other files, such as one that disables a check that would mask the defect. */
  readonly also?: Patch | readonly Patch[];
  /** Configuration overrides under which it is detected sooner. */
  readonly focus?: Focus;
}

export const patchesOf = (mutant: Mutant): readonly Patch[] => [mutant, mutant.also ?? []].flat();

/** The file as the patch leaves it. @throws {RangeError} when it is stale. */
export async function patched({ file, find, replace }: Patch): Promise<string> {
  const source = await readFile(join(projectRoot, file), "utf8");
  const parts = source.split(find);
  if (parts.length !== 2) {
    throw new RangeError(
      `a mutant is stale: "${find}" is at ${parts.length - 1} places of ${file}`,
    );
  }
  return parts.join(replace);
}

/** Writes a simulator, with the mutant applied, to one file. */
export async function bundleMutant(
  mutant: Mutant,
  outfile: string,
  entry = "test/simulator/seedWorker.ts",
): Promise<void> {
  const unused = new Set(patchesOf(mutant));
  const plugin: Plugin = {
    name: "mutant",
    setup(bundler) {
      for (const patch of unused) {
        const filter = new RegExp(`${patch.file.replaceAll("/", ".")}$`);
        bundler.onLoad({ filter }, async () => {
          unused.delete(patch);
          return { contents: await patched(patch), loader: "ts" };
        });
      }
    },
  };
  const entryPoints = [join(projectRoot, entry)];
  await build({
    entryPoints,
    outfile,
    bundle: true,
    platform: "node",
    target: "node26",
    plugins: [plugin],
    logLevel: "silent",
  });
  for (const { file } of unused) throw new RangeError(`${mutant.name}: ${file} was not patched`);
}
