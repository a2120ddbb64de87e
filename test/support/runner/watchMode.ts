// Repeats a test run whenever the source, a test or the manual changes.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, watch } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const watchedDirectories = ["src", "test", "bench", "workers", ".deploy"];
/** Editors and formatters write several files in a row. */
const settleMs = 200;
/** Swap files and backup copies of editors. */
const ignoredFile = /^\.|~$/;

/**
 * Runs until the process is interrupted.
 * @param steps arguments for Node. A step that fails ends the round.
 */
export async function repeatOnChange(steps: readonly (readonly string[])[]): Promise<never> {
  for (;;) {
    const controller = new AbortController();
    const changed = nextChange(controller.signal);
    for (const args of steps) {
      const [code] = await once(spawn(process.execPath, args, { stdio: "inherit" }), "exit");
      if (code !== 0) break;
    }
    console.log("\nWaiting for changes. Press Ctrl-C to exit.");
    console.log(`\n${await changed} changed.`);
    controller.abort();
    await sleep(settleMs);
  }
}

/**
 * Watches each directory. On Linux, the `recursive` option can lose a file once an editor
 * has replaced it.
 */
function nextChange(signal: AbortSignal): Promise<string> {
  const subdirectories = watchedDirectories
    .flatMap((root) => readdirSync(root, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isDirectory())
    .map(({ parentPath, name }) => join(parentPath, name));
  return new Promise((resolve) => {
    for (const directory of [...watchedDirectories, ...subdirectories]) {
      watch(directory, { signal }, (_, name) => {
        if (name !== null && !ignoredFile.test(name)) resolve(join(directory, name));
      });
    }
  });
}
