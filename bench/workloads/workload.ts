// A workload: sets of keys, and a weighted mix of operations on them.
import { unreachable } from "../../src/base/assert.ts";
import type { Prng } from "../../src/base/prng.ts";

export const distributions = ["uniform", "zipfian", "latest"] as const;

export const workloadLimits = {
  keysMax: 10_000_000,
  /** A value starts with the number of its key, which reads verify. */
  valueBytesMin: 4,
  valueBytesMax: 16 << 20,
} as const;

/** The operation types, each with the fields that only it accepts. */
export const operationFields = {
  get: ["serializable"],
  scan: ["serializable", "limit"],
  list: ["limit"],
  put: [],
  "read-modify-write": [],
  "compare-and-swap": [],
  increment: [],
  insert: [],
  create: ["ttl"],
  delete: [],
  register: [],
  "keep-alive": [],
  lock: [],
  job: ["workers"],
} as const;

export type OperationType = keyof typeof operationFields;

/** These operations add nothing to the log. */
export const readOnlyTypes: readonly OperationType[] = ["get", "scan", "list", "keep-alive"];

export interface KeySetSpec {
  readonly name: string;
  readonly count: number;
  readonly valueSize: readonly [min: number, max: number];
  readonly distribution: (typeof distributions)[number];
  readonly watchers: number;
  readonly prevKv: boolean;
}

export interface OperationSpec {
  readonly name: string;
  readonly type: OperationType;
  /** Name of a key set. */
  readonly keys: string;
  readonly weight: number;
  readonly serializable: boolean;
  readonly limit: number;
  readonly workers: number;
  readonly ttlMs: number | undefined;
  readonly p99Ms: number | undefined;
}

export interface Workload {
  readonly name: string;
  readonly description: string;
  readonly keys: readonly KeySetSpec[];
  readonly operations: readonly OperationSpec[];
  /** The number of operations between compactions, or 0 for no compaction. */
  readonly compactEvery: number;
}

export const hasJobs = (workload: Workload | undefined): boolean =>
  workload?.operations.some(({ type }) => type === "job") ?? false;

/** @returns a function that selects an item, with a probability in proportion to its weight. */
export function weightedChoice<Item extends { readonly weight: number }>(
  items: readonly Item[],
  random: Prng,
): () => Item {
  let totalWeight = 0;
  const mix = items.map((item) => {
    totalWeight += item.weight;
    return { item, upTo: totalWeight };
  });

  return () => {
    const point = (random.bits32() / 2 ** 32) * totalWeight;
    return mix.find(({ upTo }) => point < upTo)?.item ?? unreachable("a weight");
  };
}
