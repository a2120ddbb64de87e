// Loaded before each test file: records its cost, and fails it if it does not exit after its tests.

import { relative } from "node:path";
import { isMainThread } from "node:worker_threads";
import { quorlet } from "../../bench/harness/programs.ts";
import { disableFastApiCalls } from "../../src/base/fastApiCalls.ts";
import { noteCost } from "./fileCost.ts";
import { projectRoot, serverEntry } from "./paths.ts";

/** How long the process may stay alive while no test runs. Longer than any setup between tests. */
const idleMsMax = 120_000;

// Threads of the file load this as well.
if (isMainThread && process.env.NODE_TEST_CONTEXT !== undefined) {
  // ProcessCluster starts this program. The paths differ while coverage is measured.
  Object.assign(quorlet, { path: serverEntry });
  process.on("exit", (exitCode) => noteCost({ path: fileName(), exitCode }));
  await endWhenIdle();
  // The flag invalidates the bytecode of Node's own modules, so the common ones are loaded before it.
  for (const name of ["assert/strict", "child_process", "crypto", "net", "worker_threads"])
    process.getBuiltinModule(`node:${name}`);
  disableFastApiCalls();
}

/** A test that failed may have left a server: the file would hang until its limit. */
async function endWhenIdle(): Promise<void> {
  const { afterEach, beforeEach } = await import("node:test");
  let running = 0;
  let idle: NodeJS.Timeout | undefined;
  beforeEach(() => {
    running++;
    clearTimeout(idle);
  });
  afterEach(() => {
    running--;
    // It does not hold the process itself.
    if (running === 0) idle = setTimeout(giveUp, idleMsMax).unref();
  });
}

function giveUp(): void {
  const left = process.getActiveResourcesInfo().join(", ");
  console.error(`${fileName()}: the process did not exit after its tests; open handles: ${left}`);
  process.exit(1);
}

const fileName = (): string =>
  relative(projectRoot, process.argv[1] ?? "").replace(/^\.build\/(.*)\.js$/, "$1.ts");
