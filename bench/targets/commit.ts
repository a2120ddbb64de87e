// Another commit of this repository as the other side of a comparison.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../src/base/builtins.ts";
import type { Program } from "../harness/programs.ts";

const runCommand = (command: string, args: readonly string[], cwd = "."): string =>
  execFileSync(command, args, { cwd, encoding: "utf8", stdio: "pipe" }).trim();

/** Returns the output of git, or undefined if it fails. */
function tryGit(args: readonly string[]): string | undefined {
  try {
    return runCommand("git", args);
  } catch (error) {
    if (errorCode(error) === "ENOENT") throw new Error("--peer commit requires git");
    return undefined;
  }
}

/** Builds the commit once, under `.build/commits` of the present checkout. */
export function buildCommit(revision: string): Program {
  const root = tryGit(["rev-parse", "--show-toplevel"]);
  // Another project's build scripts must not run.
  if (!root || !/^ {2}"name": "quorlet"/m.test(tryGit(["show", "HEAD:package.json"]) ?? "")) {
    throw new Error(
      `--peer commit must run in a clone of Quorlet, and ${process.cwd()} is not in one; use --peer build=DIR for a build elsewhere`,
    );
  }

  const name = tryGit(["rev-parse", "--short", "--verify", `${revision}^{commit}`]);
  if (!name) throw new Error(`--peer commit must name a commit of ${root}; received "${revision}"`);

  const folder = join(root, ".build", "commits", name);
  const mark = join(folder, "built");
  if (!existsSync(mark)) {
    console.error(`building ${name}`);
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    runCommand("git", ["archive", "--output", join(folder, "tree.tar"), name], root);
    runCommand("tar", ["-xf", "tree.tar"], folder);

    // Version lines can be ignored: a changed dependency also has another checksum, unlike Quorlet.
    const lockChanges = runCommand(
      "git",
      ["diff", '-I^ *"version": ', name, "--", "package-lock.json"],
      root,
    );
    if (lockChanges === "") {
      symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
    } else {
      runCommand("npm", ["ci", "--silent"], folder);
    }

    runCommand("npm", ["run", "build"], folder);
    writeFileSync(mark, "");
  }

  return { kind: "quorlet", name, path: join(folder, ".build", "bundle", "main.js") };
}
