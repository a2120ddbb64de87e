// Avoids a defect of Node that aborts the process (nodejs/node issue 66870).
// The flag has no measurable cost.
import { setV8Flag } from "./setV8Flag.ts";

const { bun, deno } = process.versions;
const hasFastApiDefect = !bun && !deno;

/** Unlike a variable, environment data reaches other bundles and later threads. */
const isDisabledKey = "quorlet:fastApiCallsDisabled";

/**
 * V8 14 aborts if a garbage collection during a fast API call, such as that of `URL.canParse`,
 * invalidates the optimized caller. Call this before a member's code is optimized. V8 has no such
 * setting for one thread: the flag applies to the whole process, so a client must not call it.
 */
export function disableFastApiCalls(): void {
  if (!hasFastApiDefect) return;

  const threads = process.getBuiltinModule("node:worker_threads");
  if (threads.getEnvironmentData(isDisabledKey) === true) return;
  threads.setEnvironmentData(isDisabledKey, true);
  setV8Flag("--no-turbo-fast-api-calls");
}
