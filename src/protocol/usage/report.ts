// The request and the response of the Usage call, which reports the stored bytes by prefix. Both
// are JSON. Names are latin1 strings, with one character for each byte. The call is the server
// stream /quorlet.Inspect/Usage.
import type { QuotaStatus } from "../proto/configCodec.ts";

/** A server stream with one response, so that the timeout of short calls does not apply. */
export const usagePath = "/quorlet.Inspect/Usage";

/** Longer keys are grouped and reported by their beginning. */
export const usageNameBytesMax = 1_024;
const usageDepthMax = 32;
const usageLimitMax = 1_000;
export const usageDefaults = { separator: "/", depth: 1, limit: 10 } as const;

export interface UsageRequest {
  readonly prefix: string;
  /** Ends each level of a key. If it is empty, no prefixes are listed. */
  readonly separator: string;
  /** Levels below `prefix` that are listed. */
  readonly depth: number;
  /** The maximum number of entries in each list. */
  readonly limit: number;
  readonly serializable: boolean;
}

/** Bytes are those of keys and values, without the overhead of the store. */
export interface UsageCounts {
  /** Keys that exist. */
  readonly keys: number;
  readonly liveBytes: number;
  /** Older versions and deletions. A compaction at the current revision removes them. */
  readonly historyBytes: number;
  /** Puts and deletions that are stored, including the current version of each key. */
  readonly revisions: number;
}

export interface NamedUsage extends UsageCounts {
  readonly name: string;
}

export interface PrefixUsage extends NamedUsage {
  /** The level, which is 1 directly below the requested prefix. */
  readonly depth: number;
}

export interface KeyUsage extends NamedUsage {
  /** Puts since the key was created, including compacted ones; 0 for a deleted key. */
  readonly version: number;
  /** Whether `name` is only the beginning of the key. */
  readonly isTruncated: boolean;
}

export interface UsageLists {
  readonly total: UsageCounts;
  /** The prefixes by stored bytes, largest first. The parents of a listed prefix are listed too. */
  readonly prefixes: readonly PrefixUsage[];
  /** The number of prefixes that the limit has left out. */
  readonly omittedPrefixes: number;
  /** The keys with the most live bytes. */
  readonly largestKeys: readonly KeyUsage[];
  /** The keys with the most revisions, and then with the highest version. */
  readonly mostRewrittenKeys: readonly KeyUsage[];
}

export interface UsageReport extends UsageLists {
  readonly revision: number;
  /** Whether the history was counted. If not, each key counts as one revision. */
  readonly hasHistory: boolean;
  /** Whether the user may read only a part of the prefix, and only that part was counted. */
  readonly isPartial: boolean;
  /** The quotas that overlap the prefix, if there are any. */
  readonly quotas?: readonly QuotaStatus[];
}

export const storedBytes = (counts: UsageCounts): number => counts.liveBytes + counts.historyBytes;

/** Why a request is invalid; undefined if it is valid. */
export function usageRequestProblem(request: UsageRequest): string | undefined {
  for (const name of ["prefix", "separator"] as const) {
    const { length } = request[name];
    if (length > usageNameBytesMax) {
      return `${name} must have at most ${usageNameBytesMax} bytes, got ${length}`;
    }
  }

  for (const [name, max] of [
    ["depth", usageDepthMax],
    ["limit", usageLimitMax],
  ] as const) {
    const value = request[name];
    if (!(Number.isInteger(value) && value >= 1 && value <= max)) {
      return `${name} must be an integer from 1 to ${max}, got ${value}`;
    }
  }
  return undefined;
}

/** The listed prefixes directly below `parent`, or on the first level; largest first. */
export const listChildPrefixes = ({ prefixes }: UsageLists, parent?: PrefixUsage): PrefixUsage[] =>
  prefixes.filter(
    ({ name, depth }) => depth === (parent?.depth ?? 0) + 1 && name.startsWith(parent?.name ?? ""),
  );

/** The listed prefixes, each followed by those below it. */
export const prefixTree = (lists: UsageLists, parent?: PrefixUsage): PrefixUsage[] =>
  listChildPrefixes(lists, parent).flatMap((prefix) => [prefix, ...prefixTree(lists, prefix)]);

/** The part of the total that no listed prefix contains. */
export function unlistedUsage(lists: UsageLists): UsageCounts {
  const listed = listChildPrefixes(lists);
  const rest = (name: keyof UsageCounts): number =>
    listed.reduce((left, prefix) => left - prefix[name], lists.total[name]);
  return {
    keys: rest("keys"),
    liveBytes: rest("liveBytes"),
    historyBytes: rest("historyBytes"),
    revisions: rest("revisions"),
  };
}
