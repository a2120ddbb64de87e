// A workload: sets of keys, and a weighted mix of operations on them.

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
  insert: [],
  create: ["ttl"],
  delete: [],
  register: [],
  "keep-alive": [],
  lock: [],
} as const;

export type OperationType = keyof typeof operationFields;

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
  readonly ttlMs: number | undefined;
  readonly p99Ms: number | undefined;
}

export interface Workload {
  readonly name: string;
  readonly description: string;
  readonly keys: readonly KeySetSpec[];
  readonly operations: readonly OperationSpec[];
  /** Operations between compactions; 0: never. */
  readonly compactEvery: number;
}
