// What a run has to write before it starts, and how much it writes in all.

import { readSpent } from "../src/admin/check/allowance.ts";
import {
  deletionFootprint,
  type Footprint,
  leaseFootprint,
  noFootprint,
  plus,
  putFootprint,
  resources,
  times,
} from "../src/admin/check/footprint.ts";
import type { LoadFootprint } from "../src/admin/check/permanentRate.ts";
import { maxOf, minOf } from "../src/base/collections/extremes.ts";
import type { Scope } from "./load/scope.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { warmUpMsMax } from "./warmUp.ts";
import { readOnlyTypes, type Workload } from "./workloads/workload.ts";

export interface PlannedWrites {
  readonly footprint: Footprint;
  /** Whether the run writes more than that, in an amount that depends on its speed. */
  readonly isOpenEnded: boolean;
  /** The most that the default warm-up adds. */
  readonly warmUpBytes?: number;
  /** Whether it is a part of a plan that the user has already seen. */
  readonly isAnnounced?: boolean;
}

/** What the default warm-up may write, and its share of each limit that the runs leave free. */
const warmUpWritesMax = { newBytes: 512 * 2 ** 20, existingBytes: 64 * 2 ** 20, freeShare: 0.1 };

/** Typical length of a workload's key, with its prefix. */
const workloadKeyBytes = 64;

/** The same for the keys of a queue, and for the values with which it keeps track of a job. */
const queueBytes = { key: 112, note: 64 };

const readsKeys = (verb: LoadKind): boolean => ["range", "mixed", "txn-mixed"].includes(verb);

/** The count includes the warm-up. It is infinite for a closed loop with a duration. */
function countOperations({ total, duration, warmup, warmupTime, rate }: BenchOptions): number {
  const count = (operations: number, ms: number | undefined): number => {
    if (ms === undefined) return operations;
    return ms === 0 ? 0 : Math.ceil(((rate || Infinity) * ms) / 1000);
  };
  return count(total, duration) + count(warmup, warmupTime);
}

/**
 * Reads need existing keys, because a read of a missing key is cheaper. A short run of `stm` finds
 * few keys twice, and a smaller key space would change its conflicts, so it starts without keys.
 */
export const needsKeys = (verb: LoadKind, options: BenchOptions): boolean =>
  (readsKeys(verb) && !options.givenRange) ||
  (verb === "stm" && countOperations(options) * options.txnOps >= options.keySpace);

/** Reduces the default warm-up and key space to what a short run can use. */
export function fitDefaults(
  verb: LoadKind,
  options: BenchOptions,
  isDefault: (name: keyof BenchOptions) => boolean,
): BenchOptions {
  const { total, prefix, limit, txnOps, keySpace } = options;
  const warmup = isDefault("warmup") ? Math.min(options.warmup, total) : options.warmup;
  const used = countOperations({ ...options, warmup }) * Math.max(prefix ? limit : 1, txnOps);
  const fits = readsKeys(verb) && isDefault("keySpace");
  return { ...options, warmup, keySpace: fits ? Math.min(keySpace, used) : keySpace };
}

type Keys = Pick<Scope, "prefix" | "meter">;

export function plannedWrites(
  verb: LoadKind,
  options: BenchOptions,
  cluster: Keys & { readonly isFilled: boolean; readonly mayCompact: boolean },
): PlannedWrites {
  const { fill, each, creating, creatingMax } = estimateFootprints(verb, options, cluster);
  const compacts = cluster.mayCompact && (options.workload?.compactEvery ?? 0) > 0;
  const isOpenEnded = (each.storeBytes > 0 && countOperations(options) === Infinity) || compacts;

  const count = isOpenEnded ? 0 : countOperations(options);
  const created = Math.min(count, creatingMax);
  const parts = [
    cluster.isFilled ? noFootprint : fill,
    times(created, creating),
    times(count - created, each),
    times(verb === "lease-keepalive" ? options.clients : 0, leaseFootprint),
  ];
  return { footprint: parts.reduce(plus), isOpenEnded };
}

/** Sums several runs. They use the same keys, which are written again when their size changes. */
export function writesOfRuns(
  verb: LoadKind,
  runs: readonly BenchOptions[],
  scope: Keys & { readonly mayCompact: boolean },
): PlannedWrites {
  const plans = runs.map((options, at) => {
    const isNeeded = options.workload !== undefined || needsKeys(verb, options);
    const isFilled = !isNeeded || identifyKeys(runs[at - 1]) === identifyKeys(options);
    return plannedWrites(verb, options, { ...scope, isFilled });
  });

  const parts = plans.map(({ footprint }) => footprint);
  const sum = parts.reduce(plus);
  const keys = runs[0]?.workload
    ? sum.keys
    : Math.min(sum.keys, maxOf(runs.map(({ keySpace }) => keySpace)));
  return { footprint: { ...sum, keys }, isOpenEnded: plans.some(({ isOpenEnded }) => isOpenEnded) };
}

/** Identifies the keys that a run needs. */
export const identifyKeys = (options: BenchOptions | undefined): string =>
  options?.workload?.name ?? `${options?.keySize} ${options?.valSize} ${options?.keySpace}`;

/**
 * The limit of the default warm-up.
 * @param cluster `free` has an entry for each existing cluster.
 */
export function warmUpWrites(
  verb: LoadKind,
  options: BenchOptions,
  cluster: Keys & { readonly free: readonly Footprint[] },
): { readonly operations: number; readonly bytes: number } {
  const { each, creating, creatingMax } = estimateFootprints(verb, options, cluster);
  if (each.storeBytes === 0) return { operations: Infinity, bytes: 0 };

  const { newBytes, existingBytes, freeShare } = warmUpWritesMax;
  let limit = newBytes / each.storeBytes;
  if (cluster.free.length > 0) {
    const { rounds, rate, total, duration, workload, autoWarmup } = options;
    const allRounds = {
      ...options,
      total: rounds * total,
      duration: duration && rounds * duration,
    };
    const isFilled = !workload && !needsKeys(verb, options);
    const needed = plannedWrites(verb, allRounds, {
      ...cluster,
      isFilled,
      mayCompact: false,
    }).footprint;

    const fitting = cluster.free.flatMap((free) =>
      resources.map((name) => {
        const spare = Math.max(0, freeShare * (free[name] - needed[name]));
        const afterCreating = spare - creatingMax * creating[name];
        if (afterCreating < 0) return spare / creating[name];
        return each[name] > 0 ? creatingMax + afterCreating / each[name] : Infinity;
      }),
    );
    limit = Math.min(
      minOf(fitting),
      existingBytes / each.storeBytes,
      autoWarmup?.givenTotal ?? Infinity,
      ((rate || Infinity) * warmUpMsMax) / 1000,
    );
  }

  const operations = Math.max(1, Math.floor(limit));
  return { operations, bytes: operations * each.storeBytes };
}

interface Footprints extends LoadFootprint {
  /** Replaces `each` while the key space is incomplete, which is for `creatingMax` operations. */
  readonly creating: Footprint;
  readonly creatingMax: number;
}

export function estimateFootprints(
  verb: LoadKind,
  options: BenchOptions,
  { prefix, meter }: Keys,
): Footprints {
  const { workload, keySize, valSize, keySpace, txnOps, reads } = options;
  if (workload) return workloadFootprints(workload);

  const put = (isNew: boolean): Footprint =>
    putFootprint(Buffer.byteLength(prefix) + keySize, valSize, isNew);
  const isReadOnly = verb === "range" || verb === "lease-keepalive";
  const writeShare = readsKeys(verb) ? 1 / (reads + 1) : 1;
  const revisions = isReadOnly ? 0 : writeShare;
  const puts = revisions * (verb.startsWith("txn") || verb === "stm" ? txnOps : 1);

  // Earlier rounds have written some of the keys.
  const missing = Math.max(0, keySpace - (meter ? readSpent(meter.allowance).keys : 0));
  const createsKeys = !isReadOnly && !verb.startsWith("watch") && !needsKeys(verb, options);
  return {
    fill: plus(times(missing, put(true)), times(keySpace - missing, put(false))),
    each: { ...times(puts, put(false)), revisions },
    creating: { ...times(puts, put(true)), revisions },
    creatingMax: createsKeys ? missing / puts : 0,
  };
}

function workloadFootprints({ keys, operations }: Workload): Footprints {
  let fill = noFootprint;
  let weighted = noFootprint;
  let weights = 0;
  for (const { name, count, valueSize } of keys) {
    const valueBytes = (valueSize[0] + valueSize[1]) / 2;
    const put = (isNew: boolean): Footprint => putFootprint(workloadKeyBytes, valueBytes, isNew);
    fill = plus(fill, times(count, put(true)));

    for (const { type, weight } of operations.filter((operation) => operation.keys === name)) {
      weights += weight;
      if (type === "job") {
        weighted = plus(weighted, times(weight, jobFootprint(valueBytes)));
      } else if (!readOnlyTypes.includes(type)) {
        weighted = plus(weighted, times(weight, put(type === "insert")));
      }
    }
  }

  return { fill, each: times(1 / weights, weighted), creating: noFootprint, creatingMax: 0 };
}

/**
 * A job that shares no request with another takes five revisions. It also creates and deletes a
 * claim, a counter and a worker's place in the line, and changes its producer's key.
 */
function jobFootprint(valueBytes: number): Footprint {
  const { key, note } = queueBytes;
  const parts = [
    putFootprint(key, valueBytes, true),
    times(3, putFootprint(key, note, true)),
    times(4, deletionFootprint(key)),
    putFootprint(key, note, false),
  ];
  return { ...parts.reduce(plus), revisions: 5 };
}
