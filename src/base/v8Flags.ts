// The V8 flags of a process that is only a server. Programs that embed a cluster keep their own.
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { disableFastApiCalls } from "./fastApiCalls.ts";
import { supportedMemoryBytes } from "./memory/memoryLimits.ts";
import { setV8Flag } from "./setV8Flag.ts";

/** Each profile needs its own bytecode, which .deploy/cache-bytecode stores under this name. */
type FlagProfile = "standard" | "small";

/** Unlike a variable, environment data reaches other bundles and later threads. */
const profileKey = "quorlet:flagProfile";

/**
 * @returns undefined unless `tuneThreads` has run.
 * @public The entry points of the bundle pass it to the loader (.config/bundle.mjs).
 */
export const readFlagProfile = (): FlagProfile | undefined =>
  getEnvironmentData(profileKey) as FlagProfile | undefined;

/**
 * Sets the flags for the life of the process, so later calls have no effect. Call it before any
 * thread starts and any code is optimized.
 *
 * @param memoryBytes the limit of the process. Below 512 MiB, the young generation starts small.
 */
export function tuneThreads(memoryBytes = Number.POSITIVE_INFINITY): void {
  if (readFlagProfile() !== undefined) return;
  const profile: FlagProfile = memoryBytes < 2 * supportedMemoryBytes ? "small" : "standard";
  setEnvironmentData(profileKey, profile);

  // These delay the first collections of each new thread. Four times these sizes cost up to 30 MiB
  // more per member, and saved no CPU.
  setV8Flag("--initial-old-space-size=64");
  setV8Flag(`--min-semi-space-size=${profile === "small" ? 1 : 4}`);
  // IdleMemory calls `gc`.
  setV8Flag("--expose-gc");
  disableFastApiCalls();

  // Node 20 optimizes each tiny function almost at once, and again within its callers, while large
  // ones wait very long. With these flags, size hardly counts. Later versions use other rules.
  if (process.versions.v8.startsWith("11.")) {
    setV8Flag("--max-bytecode-size-for-early-opt=0");
    setV8Flag("--ticks-before-optimization=5");
    setV8Flag("--bytecode-size-allowance-per-tick=1100");
  }
}

/**
 * The gateway calls this, because V8 would grow the young generation whenever many new connections
 * survive a collection. That costs 15 MiB with 1,000 tunnels.
 */
export function keepYoungGenerationSmall(): void {
  setV8Flag("--semi-space-growth-factor=1");
}
