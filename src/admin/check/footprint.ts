// What writes take from a cluster, by the server's own rules. Sizes are upper estimates, also for
// etcd.
import { storedLeaseBytes } from "../../member/space/capacity.ts";
import { attachmentBytes, leaseBytes } from "../../member/space/indexLimit.ts";
import { slotBytes } from "../../state/mvcc/index/index.ts";
import { runPlacesMin } from "../../state/mvcc/index/numberRuns.ts";
import { computeCharge } from "../../state/mvcc/prefixQuotas.ts";

/** A new key also pays for its deletion. `deletionBytes` is that part of `storeBytes`. */
export const resources = [
  "storeBytes",
  "prefixBytes",
  "indexBytes",
  "deletionBytes",
  "keys",
  "revisions",
] as const;
export type Resource = (typeof resources)[number];
export type Footprint = Readonly<Record<Resource, number>>;

/**
 * A key's first change allocates the shortest run of history. Later ones need no more on average.
 */
const indexedChangeBytes = runPlacesMin * Float64Array.BYTES_PER_ELEMENT;

export const buildFootprint = (amountOf: (resource: Resource) => number): Footprint => ({
  storeBytes: amountOf("storeBytes"),
  prefixBytes: amountOf("prefixBytes"),
  indexBytes: amountOf("indexBytes"),
  deletionBytes: amountOf("deletionBytes"),
  keys: amountOf("keys"),
  revisions: amountOf("revisions"),
});

export const noFootprint = buildFootprint(() => 0);

export const plus = (a: Footprint, b: Footprint): Footprint =>
  buildFootprint((name) => a[name] + b[name]);

/** Zero stays zero, even if `count` is infinite. */
export const times = (count: number, each: Footprint): Footprint =>
  buildFootprint((name) => (each[name] === 0 ? 0 : count * each[name]));

export function putFootprint(keyBytes: number, valueBytes: number, isNewKey: boolean): Footprint {
  const bytes = computeCharge(keyBytes, valueBytes, isNewKey);
  return {
    storeBytes: bytes,
    prefixBytes: bytes,
    indexBytes: indexedChangeBytes + (isNewKey ? slotBytes + keyBytes + attachmentBytes : 0),
    deletionBytes: isNewKey ? computeCharge(keyBytes, 0, false) : 0,
    keys: isNewKey ? 1 : 0,
    revisions: 1,
  };
}

export const deletionFootprint = (keyBytes: number): Footprint => ({
  ...noFootprint,
  deletionBytes: -computeCharge(keyBytes, 0, false),
  keys: -1,
  revisions: 1,
});

export const leaseFootprint: Footprint = {
  ...noFootprint,
  storeBytes: storedLeaseBytes,
  indexBytes: leaseBytes,
};

/**
 * The part that a cluster reports before the keys are deleted. Only a prefix is charged in advance.
 */
export const beforeDeletion = (all: Footprint): Footprint => ({
  ...all,
  storeBytes: all.storeBytes - all.deletionBytes,
  indexBytes: all.indexBytes - indexedChangeBytes * all.keys,
});
