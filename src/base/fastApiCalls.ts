// Avoids a defect of Node 25 and later that aborts the process (nodejs/node issue 66870).
// The V8 check that aborts is still present in Node 26.15, so the flag has no upper version limit.
// It has no measurable cost.

const hasFastApiDefect = Number.parseInt(process.versions.node, 10) >= 25;

/**
 * V8 14 aborts if a garbage collection during a fast API call, such as that of `Buffer.byteLength`,
 * invalidates the optimized caller. Call this before any code is optimized. V8 has no such setting
 * for one thread: the flag applies to the whole process, so the library must not call it.
 */
export function disableFastApiCalls(): void {
  if (!hasFastApiDefect) return;
  process.getBuiltinModule("node:v8").setFlagsFromString("--no-turbo-fast-api-calls");
}
