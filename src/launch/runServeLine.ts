// Runs a line that starts one member. It has its own script in the bundle, because a process keeps
// the whole text of its script, and the other commands would double it.
import { withoutImageDefault } from "./image/directories.ts";
import { runAsProcess } from "./process.ts";
import { runServe } from "./serve/server.ts";
import { gatherSettings } from "./serve/sources.ts";

export const runServeLine = (flags: readonly string[]): Promise<void> =>
  runAsProcess(() => serveWithFlags(flags));

export function serveWithFlags(args: readonly string[]): Promise<void> {
  const environment = withoutImageDefault(process.env);
  return runServe({ settings: gatherSettings({ args, environment }) });
}
