// The V8 flags of a process that is nothing but a server. Programs that embed a cluster keep their own.
//
// While any flag differs from its default, V8 rejects the cached bytecode of Node's own modules, and every
// thread compiles them from source. So a server restores the defaults while its first threads load their code.
import { setFlagsFromString } from "node:v8";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { hasFastApiDefect } from "./fastApiCalls.ts";
import { supportedMemoryBytes } from "./memory/memoryLimits.ts";

interface Flag {
  readonly tuned: string;
  readonly standard: string;
}

const switchFlag = (name: string, isOn: boolean): Flag => ({
  tuned: isOn ? `--${name}` : `--no-${name}`,
  standard: isOn ? `--no-${name}` : `--${name}`,
});

const numberFlag = (name: string, tuned: number, standard: number): Flag => ({
  tuned: `--${name}=${tuned}`,
  standard: `--${name}=${standard}`,
});

function flagsFor(memoryBytes: number): readonly Flag[] {
  const flags = [
    // More heap before the first full collections. Four times these sizes cost up to 30 MiB more per
    // member, and saved no CPU. V8 reads these three flags when it creates a thread.
    numberFlag("initial-old-space-size", 64, 0),
    numberFlag("min-semi-space-size", memoryBytes < 2 * supportedMemoryBytes ? 1 : 4, 0),
    // For IdleMemory.
    switchFlag("expose-gc", true),
  ];
  if (hasFastApiDefect) flags.push(switchFlag("turbo-fast-api-calls", false));
  // Node 20 optimises each tiny function almost at once, and again within its callers; large ones wait
  // very long. With these flags, size hardly counts. Later versions of V8 decide by other rules.
  if (process.versions.v8.startsWith("11."))
    flags.push(
      numberFlag("max-bytecode-size-for-early-opt", 0, 81),
      numberFlag("ticks-before-optimization", 5, 3),
      numberFlag("bytecode-size-allowance-per-tick", 1100, 150),
    );
  return flags;
}

/** Set from `tuneServer` until the first members start. */
let serverMemoryBytes: number | undefined;

/**
 * Sets the flags permanently. Call it before any thread starts and any code is optimized.
 *
 * @param memoryBytes the limit of the process. Below 512 MiB, the young generation starts small.
 */
export function tuneThreads(memoryBytes = Number.POSITIVE_INFINITY): void {
  serverMemoryBytes = undefined;
  for (const { tuned } of flagsFor(memoryBytes)) setFlagsFromString(tuned);
}

/** `tuneThreads` for a process that does no other work while `startFirstThreads` runs. */
export function tuneServer(memoryBytes: number): void {
  // The main thread needs these for the data directory and its lock, while the flags are set.
  for (const name of ["node:fs/promises", "node:cluster"]) process.getBuiltinModule(name);
  tuneThreads(memoryBytes);
  serverMemoryBytes = memoryBytes;
}

const barrierKey = "quorlet:flagBarrier";
/** The cells of the barrier. */
const [awaitedThreads, isOpen] = [0, 1];
/** Limits the wait for a thread that has failed to start. */
const barrierMsMax = 1_000;

/**
 * Spawns the threads of members, and waits for `untilLoaded`. In a server, the flags have their defaults
 * meanwhile, so the members must not open their data or serve before this function returns.
 */
export async function startFirstThreads<Result>(
  threads: readonly { spawn(): void }[],
  untilLoaded: () => Promise<Result>,
): Promise<Result> {
  const memoryBytes = serverMemoryBytes;
  if (memoryBytes === undefined) {
    for (const thread of threads) thread.spawn();
    return await untilLoaded();
  }
  serverMemoryBytes = undefined;
  const barrier = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
  barrier[awaitedThreads] = threads.length;
  try {
    // A thread receives a copy of this data when it is spawned, so later threads have no barrier.
    setEnvironmentData(barrierKey, barrier);
    for (const thread of threads) thread.spawn();
    setEnvironmentData(barrierKey, 0);
    return await untilLoaded();
  } finally {
    tuneThreads(memoryBytes);
  }
}

/**
 * In a thread of `startFirstThreads`, waits until all of them exist. The last one restores the defaults.
 *
 * @public The loader of the member's script calls it first (.config/bundle.mjs).
 */
export function awaitDefaultFlags(): void {
  const barrier = getEnvironmentData(barrierKey) as Int32Array | undefined;
  if (!barrier) return;
  if (Atomics.sub(barrier, awaitedThreads, 1) > 1) {
    Atomics.wait(barrier, isOpen, 0, barrierMsMax);
    return;
  }
  for (const { standard } of flagsFor(0)) setFlagsFromString(standard);
  Atomics.store(barrier, isOpen, 1);
  Atomics.notify(barrier, isOpen);
}
