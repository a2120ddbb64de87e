// Another commit of this repository as the other side of a comparison.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Program } from "../harness/programs.ts";

const output = (command: string, args: readonly string[], cwd = "."): string =>
  execFileSync(command, args, { cwd, encoding: "utf8", stdio: "pipe" }).trim();

/** Builds the commit once, under `.build/commits` of the present checkout. */
export function buildCommit(revision: string): Program {
  const root = output("git", ["rev-parse", "--show-toplevel"]);
  const name = output("git", ["rev-parse", "--short", "--verify", `${revision}^{commit}`]);
  const folder = join(root, ".build", "commits", name);
  const mark = join(folder, "built");
  if (!existsSync(mark)) {
    console.error(`building ${name}`);
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    output("git", ["archive", "--output", join(folder, "tree.tar"), name], root);
    output("tar", ["-xf", "tree.tar"], folder);
    // Another version of a dependency also changes its checksum, unlike one of Quorlet itself.
    if (output("git", ["diff", '-I^ *"version": ', name, "--", "package-lock.json"], root) === "")
      symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
    else output("npm", ["ci", "--silent"], folder);
    output("npm", ["run", "build"], folder);
    writeFileSync(mark, "");
  }
  return { kind: "quorlet", name, path: join(folder, ".build", "bundle", "main.js") };
}
