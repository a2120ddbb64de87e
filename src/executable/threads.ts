// Starts threads whose script is an asset. Node reads a thread's script from the disk, so each
// thread evaluates the text of main.ts instead, which then loads that script.
import type { WorkerOptions } from "node:worker_threads";
import { findAsset, readAsset } from "./assets.ts";

const threads = process.getBuiltinModule("node:worker_threads");

class AssetWorker extends threads.Worker {
  constructor(file: string | URL, options: WorkerOptions = {}) {
    const name = findAsset(file);
    if (name === undefined) throw new Error(`the executable does not contain ${file}`);

    // Unlike the main thread, a new one would obey this variable, which can name other code.
    const { NODE_OPTIONS: _ignored, ...env } = process.env;
    super(readAsset("executable.cjs").toString(), {
      ...options,
      eval: true,
      env: options.env ?? env,
      argv: [...(options.argv ?? []), name],
      execArgv: [...(options.execArgv ?? []), ...process.execArgv],
    });
  }
}

/** Packages such as Piscina then need no change. */
export function replaceWorker(): void {
  Reflect.set(threads, "Worker", AssetWorker);
}

/** In a thread, removes the name of its script from its arguments, and returns it. */
export const takeThreadScript = (): string => String(process.argv.pop());
