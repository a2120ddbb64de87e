// Starts threads whose script is an asset. Node reads a thread's script from the disk, so each
// thread evaluates the text of main.ts instead, which then loads that script.
import type { WorkerOptions } from "node:worker_threads";
import { attempt } from "../base/attempt.ts";
import { findAsset, readAsset } from "./assets.ts";

const fs = process.getBuiltinModule("node:fs");
const threads = process.getBuiltinModule("node:worker_threads");

class AssetWorker extends threads.Worker {
  constructor(file: string | URL, options: WorkerOptions = {}) {
    const name = findAsset(file);
    if (name === undefined) throw new Error(`the executable does not contain ${file}`);

    // Unlike the main thread, a new one would obey this variable, which can name other code.
    const { NODE_OPTIONS: _ignored, ...env } = process.env;
    const script = prepareScript();
    super(script, {
      ...options,
      eval: typeof script === "string",
      env: options.env ?? env,
      argv: [...(options.argv ?? []), name],
      execArgv: [...(options.execArgv ?? []), ...process.execArgv],
    });
  }
}

/**
 * Node evaluates a text only in a working directory that exists. A URL needs none, but makes the
 * thread start the loader of ES modules.
 */
function prepareScript(): string | URL {
  const text = readAsset("executable.cjs");
  // `process.cwd` would return the result of an earlier call.
  const hasDirectory = attempt(() => fs.realpathSync.native(".")) !== undefined;
  if (hasDirectory) return text.toString();
  return new URL(`data:text/javascript;base64,${text.toString("base64")}`);
}

/** Packages such as Piscina then need no change. */
export function replaceWorker(): void {
  Reflect.set(threads, "Worker", AssetWorker);
}

/** In a thread, removes the name of its script from its arguments, and returns it. */
export const takeThreadScript = (): string => String(process.argv.pop());
