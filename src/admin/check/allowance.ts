// Counts the writes of a load test, and stops them at its limits. It is plain data that all threads
// share.
import { buildFootprint, type Footprint, type Resource, resources } from "./footprint.ts";

const compact = "compact the history";

export const limits = {
  storage: { resource: "storeBytes", text: "the storage quota", remedy: compact },
  file: { resource: "storeBytes", text: "the storage quota", remedy: `${compact} and defragment` },
  capacity: { resource: "storeBytes", text: "the disk or memory for the store", remedy: compact },
  index: { resource: "indexBytes", text: "the memory for the index", remedy: compact },
  prefixBytes: {
    resource: "prefixBytes",
    text: "the quota of its prefix",
    remedy: "use another prefix",
  },
  prefixKeys: {
    resource: "keys",
    text: "the quota of keys of its prefix",
    remedy: "use another prefix",
  },
  retention: {
    resource: "revisions",
    text: "the retention of history",
    remedy: "allow compaction",
  },
} as const satisfies Record<string, { resource: Resource; text: string; remedy: string }>;

export type LimitName = keyof typeof limits;
export const limitNames = Object.keys(limits) as readonly LimitName[];

export interface Allowance {
  /** The amounts spent so far, in the order of `resources`. */
  readonly spent: BigInt64Array;
  /** The most that may be spent in all, in the order of `limitNames`. One thread writes them. */
  readonly ceilings: Float64Array;
}

/** The prefix of the error message for a write that was not sent. */
export const limitReached = "stopped to stay safely within";

const checks = Object.values(limits).map(({ resource, text, remedy }, at) => ({
  at,
  resource,
  counter: resources.indexOf(resource),
  reason: `${limitReached} ${text}; write less, or ${remedy}`,
}));

export const newAllowance = (): Allowance => ({
  spent: new BigInt64Array(new SharedArrayBuffer(8 * resources.length)),
  ceilings: new Float64Array(new SharedArrayBuffer(8 * limitNames.length)).fill(Infinity),
});

export const readSpent = ({ spent }: Allowance): Footprint =>
  buildFootprint((name) => Number(Atomics.load(spent, resources.indexOf(name))));

/** Counts a write whatever the limits are. */
export function record({ spent }: Allowance, write: Footprint): void {
  resources.forEach((name, at) => {
    if (write[name] !== 0) Atomics.add(spent, at, BigInt(Math.ceil(write[name])));
  });
}

/** Counts a write if it fits. Otherwise, returns the reason why it must not be sent. */
export function spend(allowance: Allowance, write: Footprint): string | undefined {
  for (const { at, resource, counter, reason } of checks) {
    const ceiling = allowance.ceilings[at] ?? Infinity;
    if (ceiling === Infinity || write[resource] <= 0) continue;
    if (Number(Atomics.load(allowance.spent, counter)) + write[resource] > ceiling) return reason;
  }

  record(allowance, write);
  return undefined;
}
