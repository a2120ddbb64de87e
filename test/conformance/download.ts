// Puts the Go modules with the tests, and etcd's programs, into the work directory.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { projectRoot } from "../support/paths.ts";
import { etcdModule, type GoModule } from "./suites.ts";
import { execute, runGo } from "./system.ts";

/** What each test finds in its directory. */
export interface Downloads {
  /** The directory with etcd, etcdctl and etcdutl. */
  readonly etcdPrograms: string;
  /** The directory with the certificates that etcd's tests use. */
  readonly etcdFixtures: string;
}

export function download(workDir: string): Downloads {
  const etcdFixtures = join(copyModule(etcdModule, workDir), "fixtures");

  const etcdDir = join(workDir, "etcd");
  if (!existsSync(etcdDir)) console.log(`Compiling etcd ${etcdModule.version}`);
  const installer = join(projectRoot, ".ci/install-etcd");
  const etcdPrograms = execute(installer, [etcdDir, etcdModule.version]).trim();

  return { etcdPrograms, etcdFixtures };
}

/**
 * Returns the directory of a copy of the module, which an earlier run may have made. Go allows no
 * overlay for the files in its own cache.
 */
export function copyModule({ path, version }: GoModule, workDir: string): string {
  const directory = join(workDir, "modules", `${path.replaceAll("/", "-")}-${version}`);
  if (existsSync(directory)) return directory;

  console.log(`Downloading ${path} ${version}`);
  mkdirSync(dirname(directory), { recursive: true });
  const description = runGo(["mod", "download", "-json", `${path}@${version}`], workDir);
  const { Dir: original } = JSON.parse(description) as { Dir: string };

  // The copy gets its name last, so an interrupted one is repeated.
  const unfinished = `${directory}.new`;
  rmSync(unfinished, { recursive: true, force: true });
  execute("cp", ["--recursive", "--no-preserve=mode", original, unfinished]);
  removeReplacements(join(unfinished, "go.mod"));
  renameSync(unfinished, directory);
  return directory;
}

/** etcd's module refers to its neighbours in etcd's repository. Their releases take their place. */
function removeReplacements(goMod: string): void {
  const text = readFileSync(goMod, "utf8");
  writeFileSync(goMod, text.replace(/^replace \([^)]*\)/m, ""));
}
