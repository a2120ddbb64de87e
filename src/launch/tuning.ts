// Sets a server's V8 flags before its script is loaded, so that the script's bytecode is loaded and
// saved under the same flags.
import { tuneThreads } from "../base/v8Flags.ts";

/**
 * Once a flag is changed, V8 rejects the bytecode that Node includes for its own modules. These are
 * the ones that the main thread of every server needs.
 */
const preloadedModules = ["cluster", "crypto", "fs/promises", "module", "net", "tty", "vm"];

export function tuneServer(): void {
  for (const name of preloadedModules) process.getBuiltinModule(`node:${name}`);
  tuneThreads();
}
