// Avoids a defect of Node 25 and later that aborts the process (nodejs/node issue 66870).

/**
 * V8 14 aborts if a garbage collection during a fast API call, such as that of `Buffer.byteLength`,
 * invalidates the optimized caller. Call this before any thread starts and any code is optimized.
 * The flag applies to the whole process, so the library must not call it.
 */
export function disableFastApiCalls(): void {
  if (Number.parseInt(process.versions.node, 10) < 25) return;
  process.getBuiltinModule("node:v8").setFlagsFromString("--no-turbo-fast-api-calls");
}
