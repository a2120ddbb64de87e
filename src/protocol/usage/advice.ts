// Explains what fills a store and how to free space, for `doctor` and the dashboard.
import {
  listChildPrefixes,
  type NamedUsage,
  storedBytes,
  type UsageReport,
  type UsageRequest,
  usageDefaults,
} from "./report.ts";

/** The request is serializable, since a full cluster may have no quorum. */
export const adviceRequest: UsageRequest = {
  ...usageDefaults,
  prefix: "",
  depth: 4,
  limit: 20,
  serializable: true,
};

/** From this share of the quota on, a store counts as nearly full. */
export const nearlyFullShare = 0.8;
/** About what the store adds to the key and value of a revision. */
const rowOverheadBytes = 60;
/**
 * The highest ratio of page bytes to row bytes after a defragmentation: a row just above half a
 * page takes a whole one.
 */
const pageOverheadMax = 2.2;
/** A prefix with this share is not specific enough, such as "/registry/" in Kubernetes. */
const dominantShare = 0.9;
/** A part of such a prefix is named instead if it has this share of it. */
const notableShare = 0.2;

export interface StoreSize {
  /** The used pages, which the quota counts. */
  readonly usedBytes: number;
  /** The quota, or the size that the disk allows. */
  readonly quotaBytes: number;
}

export interface SpaceAdvice {
  /** The least drastic step that frees enough space; "unknown" if only some keys were counted. */
  readonly step: "defragment" | "compact" | "delete" | "unknown";
  /** The prefix or key that takes the most space; undefined if there are no keys. */
  readonly largest: (NamedUsage & { readonly isPrefix: boolean }) | undefined;
  /** The estimated size of a defragmented copy of the store after that step. */
  readonly copyBytes: number;
  /** The advice in complete sentences. */
  readonly text: string;
}

interface Formats {
  readonly size: (bytes: number) => string;
  readonly name: (latin1: string) => string;
}

/** @returns undefined unless a store is nearly full. */
export function findFullest<T extends StoreSize>(stores: readonly T[]): T | undefined {
  const shareOf = ({ usedBytes, quotaBytes }: StoreSize): number => usedBytes / quotaBytes;
  const nearlyFull = stores.filter((store) => shareOf(store) > nearlyFullShare);
  return nearlyFull.sort((a, b) => shareOf(b) - shareOf(a))[0];
}

/** @param report the response to `adviceRequest`. */
export function spaceAdvice(report: UsageReport, store: StoreSize, formats: Formats): SpaceAdvice {
  const { size, name } = formats;
  const { step, copyBytes } = chooseStep(report, store);
  const largest = findLargest(report);

  const live = size(report.total.liveBytes);
  const history = size(report.total.historyBytes);
  const verdict = {
    defragment: `Defragmentation will help: all keys and their history need only ${size(storedBytes(report.total))}.`,
    compact: `Compaction will help: it discards ${history} of history and keeps ${live} of live keys.`,
    delete: `Compaction alone will not help: ${live} is live keys and ${history} is history. Deleting keys will.`,
    unknown: "Only the keys that this user may read were counted; root sees all.",
  }[step];
  if (largest === undefined) return { step, copyBytes, largest, text: verdict };

  const percent = Math.round((100 * storedBytes(largest)) / storedBytes(report.total));
  const parts = `${size(largest.liveBytes)} live and ${size(largest.historyBytes)} of history`;
  const subject = `The largest ${largest.isPrefix ? "prefix" : "key"} is ${name(largest.name)}`;
  return { step, copyBytes, largest, text: `${subject}, with ${parts} (${percent}%). ${verdict}` };
}

function chooseStep(
  { total, isPartial }: UsageReport,
  store: StoreSize,
): Pick<SpaceAdvice, "step" | "copyBytes"> {
  if (isPartial) return { step: "unknown", copyBytes: store.usedBytes };

  const allRowBytes = storedBytes(total) + total.revisions * rowOverheadBytes;
  const liveRowBytes = total.liveBytes + total.keys * rowOverheadBytes;
  const overhead = Math.min(pageOverheadMax, store.usedBytes / Math.max(1, allRowBytes));
  const bytesMax = nearlyFullShare * store.quotaBytes;

  const allBytes = allRowBytes * overhead;
  if (allBytes < bytesMax) return { step: "defragment", copyBytes: allBytes };

  const liveBytes = liveRowBytes * overhead;
  return { step: liveBytes < bytesMax ? "compact" : "delete", copyBytes: liveBytes };
}

function findLargest(report: UsageReport): SpaceAdvice["largest"] {
  let [prefix] = listChildPrefixes(report);
  while (prefix && storedBytes(prefix) >= dominantShare * storedBytes(report.total)) {
    const [child] = listChildPrefixes(report, prefix);
    if (child === undefined || storedBytes(child) < notableShare * storedBytes(prefix)) break;
    prefix = child;
  }

  const [key] = [...report.largestKeys, ...report.mostRewrittenKeys].sort(
    (a, b) => storedBytes(b) - storedBytes(a),
  );
  if (prefix && (!key || storedBytes(prefix) >= storedBytes(key))) {
    return { ...prefix, isPrefix: true };
  }
  return key && { ...key, isPrefix: false };
}
