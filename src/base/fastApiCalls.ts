// Avoids a defect of Node 25 and later that aborts the process (nodejs/node issue 66870).
//
// With frequent collections, `Buffer.byteLength` caused the abort on 25.9, 26.10 and 26.13, but not on 22.24, 24.24 or
// 26.15. V8's check remains in 26.15, so the flag is set on every version from 25.
//
// The flag has no measurable cost. Two `quorlet dev` clusters on Node 26.10 and a shared two-core AMD EPYC machine, one
// of them without the flag, served `bench put` and `bench range` with `--total 100000` at the same time. In four rounds
// of each, their CPU times differed by at most 4.3%, in either direction, and their totals by 1%.

/**
 * V8 14 aborts if a garbage collection during a fast API call, such as that of `Buffer.byteLength`,
 * invalidates the optimized caller. Call this before any thread starts and any code is optimized.
 * The flag applies to the whole process, so the library must not call it.
 */
export function disableFastApiCalls(): void {
  if (Number.parseInt(process.versions.node, 10) < 25) return;
  process.getBuiltinModule("node:v8").setFlagsFromString("--no-turbo-fast-api-calls");
}
