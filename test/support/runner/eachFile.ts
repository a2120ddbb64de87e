// Loaded before each test file: records its cost, and fails it if it hangs.

import { isMainThread } from "node:worker_threads";
import { quorlet } from "../../../bench/harness/programs.ts";
import { disableFastApiCalls } from "../../../src/base/fastApiCalls.ts";
import { serverEntry, testFileOf } from "../paths.ts";
import { noteCost } from "./fileCost.ts";

// Threads of the file load this as well.
if (isMainThread && process.env.NODE_TEST_CONTEXT !== undefined) {
  // ProcessCluster starts this program. The paths differ while coverage is measured.
  Object.assign(quorlet, { path: serverEntry });
  const path = testFileOf(process.argv[1] ?? "");
  process.on("exit", (exitCode) => noteCost({ path, exitCode }));
  (await import("./hangDetector.ts")).detectHangsOf(path);
  // The flag invalidates the bytecode of Node's own modules, so the common ones are loaded before
  // it.
  for (const name of ["assert/strict", "child_process", "crypto", "net", "worker_threads"]) {
    process.getBuiltinModule(`node:${name}`);
  }
  disableFastApiCalls();
}
