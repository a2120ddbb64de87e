// The loads and conditions of `bench conditions`.
import type { BenchOptions, LoadKind } from "../options.ts";
import { parseWorkload } from "../workloads/file.ts";

export interface Load {
  readonly name: string;
  readonly text: string;
  readonly verb: LoadKind;
  readonly options: Partial<BenchOptions>;
  /** Whether each round is the first load of a new cluster. */
  readonly needsNewCluster?: boolean;
}

export interface Condition {
  readonly name: string;
  /** The flags that create it in other commands, and their values. */
  readonly flags: string;
  readonly options: Partial<BenchOptions>;
}

/** This load has few keys, because writing them would warm up the servers. */
const steady = { rate: 200, reads: 1, valSize: 2_048, keySpace: 20, clients: 200, conns: 3 };

const oneLock = `keys:
  resource: { count: 1, valueSize: 64 }
operations:
  lock: { type: lock }
`;

/** The loads run in this order, because the last ones leave the most background work. */
export const loads: readonly Load[] = [
  {
    name: "steady-first",
    text: "200 puts and gets of 2 KiB per second, right after the start",
    verb: "mixed",
    options: steady,
    needsNewCluster: true,
  },
  {
    name: "gets",
    text: "100 clients read values of 256 bytes; of 4 KiB if uncached",
    verb: "range",
    options: { clients: 100, keySpace: 1_000 },
  },
  {
    name: "small-puts",
    text: "500 clients write values of 256 bytes",
    verb: "put",
    options: { clients: 500 },
  },
  {
    name: "one-writer",
    text: "one client writes values of 256 bytes",
    verb: "put",
    options: { clients: 1, conns: 1 },
  },
  {
    name: "lock",
    text: "5 clients acquire the same lock, write a key and release it",
    verb: "run",
    options: { clients: 5, conns: 5, workload: parseWorkload(oneLock, "lock") },
  },
  {
    name: "steady-warm",
    text: "the same requests as steady-first, after a warm-up",
    verb: "mixed",
    options: steady,
  },
  {
    name: "burst",
    text: "1,000 puts of 10 kB at once",
    verb: "put",
    options: { clients: 1_000, total: 1_000, duration: undefined, valSize: 10_000 },
  },
  {
    name: "large-puts",
    text: "50 clients write values of 100 kB",
    verb: "put",
    options: { clients: 50, valSize: 100_000, keySpace: 1_000 },
  },
];

export const conditions: readonly Condition[] = [
  { name: "local", flags: "--transport ws", options: {} },
  { name: "sync-10ms", flags: "--sync-delay 10ms", options: { syncDelay: 10 } },
  { name: "sync-100ms", flags: "--sync-delay 100ms", options: { syncDelay: 100 } },
  { name: "disk-40mbps", flags: "--write-mbps 40", options: { writeMbps: 40 } },
  { name: "rtt-80ms", flags: "--rtt 80ms", options: { rtt: 80 } },
  { name: "quarter-core", flags: "--cpu-limit 0.25", options: { cpuLimit: 0.25 } },
  { name: "memory-256mib", flags: "--memory-limit 256", options: { memoryLimit: 256 } },
  // The limits of a basic cloud volume.
  {
    name: "uncached",
    flags: "--uncached --read-iops 3000 --read-mbps 125",
    options: { uncached: true, readIops: 3_000, readMbps: 125 },
  },
];

/** These values are too many to read between two evictions, and too large for the row cache. */
const uncachedValues = { keySpace: 20_000, valSize: 4_096 };

export const combineOptions = (load: Load, condition: Condition): Partial<BenchOptions> => ({
  ...condition.options,
  ...load.options,
  ...(condition.options.uncached && load.verb === "range" && uncachedValues),
});
