// What a run has to write before it starts, and how much it writes in all.
import { storedBytes } from "../src/cli/commands/check/storeQuota.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { warmUpMsMax } from "./warmUp.ts";
import type { OperationType, Workload } from "./workloads/workload.ts";

export interface PlannedWrites {
  /** Estimated growth of the store. */
  readonly bytes: number;
  /** Whether the run writes more than that, in an amount that depends on its speed. */
  readonly isOpenEnded: boolean;
  /** The most that the default warm-up adds. */
  readonly warmUpBytes?: number;
}

/** What the default warm-up may write, and its share of the quota that the runs leave free. */
const warmUpWritesMax = { newBytes: 512 * 2 ** 20, existingBytes: 64 * 2 ** 20, freeShare: 0.1 };

/** Typical length of a workload's key, with its prefix. */
const workloadKeyBytes = 64;
const readOnlyTypes: readonly OperationType[] = ["get", "scan", "list", "keep-alive"];

const readsKeys = (verb: LoadKind): boolean => ["range", "mixed", "txn-mixed"].includes(verb);

/** Including the warm-up. Infinite for a closed loop with a duration. */
function operationsOf({ total, duration, warmup, warmupTime, rate }: BenchOptions): number {
  const count = (operations: number, ms: number | undefined): number =>
    ms === undefined ? operations : ms && Math.ceil(((rate || Infinity) * ms) / 1000);
  return count(total, duration) + count(warmup, warmupTime);
}

/**
 * Reads need existing keys, because a read of a missing key is cheaper. A short run of `stm` finds
 * few keys twice, and a smaller key space would change its conflicts, so it starts without keys.
 */
export const needsKeys = (verb: LoadKind, options: BenchOptions): boolean =>
  (readsKeys(verb) && !options.givenRange) ||
  (verb === "stm" && operationsOf(options) * options.txnOps >= options.keySpace);

/** Reduces the default warm-up and key space to what a short run can use. */
export function fitDefaults(
  verb: LoadKind,
  options: BenchOptions,
  isDefault: (name: keyof BenchOptions) => boolean,
): BenchOptions {
  const { total, prefix, limit, txnOps, keySpace } = options;
  const warmup = isDefault("warmup") ? Math.min(options.warmup, total) : options.warmup;
  const used = operationsOf({ ...options, warmup }) * Math.max(prefix ? limit : 1, txnOps);
  const fits = readsKeys(verb) && isDefault("keySpace");
  return { ...options, warmup, keySpace: fits ? Math.min(keySpace, used) : keySpace };
}

export function plannedWrites(
  verb: LoadKind,
  options: BenchOptions,
  cluster: { readonly isFilled: boolean; readonly prefix: string; readonly mayCompact: boolean },
): PlannedWrites {
  const { fill, each } = bytesOf(verb, options, cluster.prefix);
  const compacts = cluster.mayCompact && (options.workload?.compactEvery ?? 0) > 0;
  const run = each && each * operationsOf(options);
  const isOpenEnded = run === Infinity || compacts;
  return { bytes: (cluster.isFilled ? 0 : fill) + (isOpenEnded ? 0 : run), isOpenEnded };
}

/**
 * The limit of the default warm-up.
 * @param freeBytes of the fullest existing cluster; undefined if all clusters are new.
 */
export function warmUpWrites(
  verb: LoadKind,
  options: BenchOptions,
  { prefix, freeBytes }: { readonly prefix: string; readonly freeBytes: number | undefined },
): { readonly operations: number; readonly bytes: number } {
  const { fill, each } = bytesOf(verb, options, prefix);
  if (each === 0) return { operations: Infinity, bytes: 0 };
  const { newBytes, existingBytes, freeShare } = warmUpWritesMax;
  let limit = newBytes / each;
  if (freeBytes !== undefined) {
    const { rounds, rate, workload, autoWarmup } = options;
    const runs = rounds * each * operationsOf(options);
    const needed = (workload || needsKeys(verb, options) ? fill : 0) + (runs < Infinity ? runs : 0);
    limit = Math.min(
      Math.min(existingBytes, freeShare * (freeBytes - needed)) / each,
      autoWarmup?.givenTotal ?? Infinity,
      ((rate || Infinity) * warmUpMsMax) / 1000,
    );
  }
  const operations = Math.max(1, Math.floor(limit));
  return { operations, bytes: operations * each };
}

/** The size of the initial keys, and of the average operation. */
function bytesOf(
  verb: LoadKind,
  { workload, keySize, valSize, keySpace, txnOps, reads }: BenchOptions,
  prefix: string,
): { fill: number; each: number } {
  const put = storedBytes(prefix.length + keySize + valSize);
  const putsPerOperation: Partial<Record<LoadKind, number>> = {
    range: 0,
    "lease-keepalive": 0,
    "txn-put": txnOps,
    stm: txnOps,
    mixed: 1 / (reads + 1),
    "txn-mixed": txnOps / (reads + 1),
  };
  return workload
    ? workloadBytes(workload)
    : { fill: keySpace * put, each: (putsPerOperation[verb] ?? 1) * put };
}

function workloadBytes({ keys, operations }: Workload): { fill: number; each: number } {
  let [fill, weighted, weights] = [0, 0, 0];
  for (const { name, count, valueSize } of keys) {
    const put = storedBytes(workloadKeyBytes + (valueSize[0] + valueSize[1]) / 2);
    fill += count * put;
    for (const { type, weight } of operations.filter((operation) => operation.keys === name)) {
      weights += weight;
      if (!readOnlyTypes.includes(type)) weighted += weight * put;
    }
  }
  return { fill, each: weighted / weights };
}
