// Runs first in each thread of the executable. It makes the assets look like the files of an
// installed package, and then runs the command or the thread's script.
import { type Executable, executableKey } from "../base/executable.ts";
import { helperArgument, helperProgram } from "../net/lookupHelper.ts";
import { serveAddons } from "./addons.ts";
import { findAsset, readAsset, root, rootUrl } from "./assets.ts";
import { flock } from "./libc.ts";
import { formatOf, serveModules } from "./modules.ts";
import { replaceWorker, takeThreadScript } from "./threads.ts";

const executable: Executable = {
  findFile(file) {
    const name = findAsset(file);
    return name === undefined ? undefined : readAsset(name);
  },
  flock,
};
Reflect.set(globalThis, executableKey, executable);
serveModules();
serveAddons();
replaceWorker();

const load = process.getBuiltinModule("node:module").createRequire(`${root}main.cjs`);

if (!process.getBuiltinModule("node:worker_threads").isMainThread) {
  runThread(takeThreadScript());
} else if (process.argv[2] === helperArgument && process.send !== undefined) {
  process.getBuiltinModule("node:vm").runInThisContext(helperProgram);
} else {
  runCommand(process.argv);
}

function runThread(name: string): void {
  if (formatOf(name) === "module") void import(rootUrl + name);
  else load(root + name);
}

/** The benchmark starts other processes as `process.execPath [--import AGENT] MAIN ARGUMENTS`. */
function runCommand(argv: string[]): void {
  if (argv[2] === "--import" && argv[3] === `${rootUrl}profilerAgent.js`) {
    argv.splice(2, 2);
    load("./profilerAgent.js");
  }
  if (argv[2] === `${root}main.js`) argv.splice(1, 1);
  load("./main.cjs");
}
