// Reads the stored bytes by prefix. A member counts them itself. For etcd, which lacks that call,
// the client reads the current keys and values and counts those.

import { fromLatin1, spanOf, toLatin1, utf8Bytes, utf8Text } from "../../base/bytes.ts";
import {
  type NamedUsage,
  type UsageCounts,
  type UsageReport,
  type UsageRequest,
  usageDefaults,
  usagePath,
  usageRequestProblem,
} from "../../protocol/usage/report.ts";
import { emptyKeyCounts, UsageSummary } from "../../protocol/usage/summary.ts";
import { isUnimplemented } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import { type Quota, toQuota } from "../config.ts";
import type { Channel } from "../connection/channel.ts";
import { errStreamEnded, type WaitOptions } from "../connection/retry.ts";
import { readServerStream } from "../messages.ts";
import { waitOptions } from "../options.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import { readRangePages } from "./pages.ts";
import { type Bytes, toBytes } from "./requests.ts";
import { toReadableName } from "./results.ts";

export interface UsageOptions extends WaitOptions {
  /** The number of levels below the prefix to list, from 1 to 32. Default: 1. */
  readonly depth?: number | undefined;
  /** The maximum number of entries in each list, from 1 to 1,000. Default: 10. */
  readonly limit?: number | undefined;
  /** The text or bytes that end each level of a key. Default: "/". */
  readonly separator?: Bytes | undefined;
  /** Whether to read without a quorum. The result may then be stale. Default: false. */
  readonly serializable?: boolean | undefined;
}

export const usageOptions: OptionsOf<UsageOptions> = {
  depth: true,
  limit: true,
  separator: true,
  serializable: true,
  ...waitOptions,
};

/** Bytes are those of keys and values. The history is unknown if the server is etcd. */
export interface UsageTotal {
  readonly keys: number;
  readonly liveBytes: number;
  /** The size of older versions and deletions, which a compaction removes. */
  readonly historyBytes?: number;
  /** The number of stored puts and deletions, including the current versions. */
  readonly revisions?: number;
}

/** The usage of one prefix or key. */
export interface UsageEntry extends UsageTotal {
  /** The prefix or key. */
  readonly name: string;
  /** The exact name, if it is not UTF-8. */
  readonly nameBase64?: string;
}

/** The usage of one key. */
export interface KeyUsageEntry extends UsageEntry {
  /** The number of puts since the key was created, or 0 for a deleted key. */
  readonly version: number;
  /** Whether the name has only the first 1,024 bytes of the key. */
  readonly isTruncated: boolean;
}

/** The usage of a prefix at one revision. */
export interface UsageResult {
  readonly revision: number;
  /** Whether the user may read only a part of the prefix, and only that part was counted. */
  readonly isPartial: boolean;
  readonly total: UsageTotal;
  /** The prefixes, sorted by their live and history bytes, largest first. */
  readonly prefixes: readonly (UsageEntry & { readonly depth: number })[];
  /** The number of prefixes that the limit has left out. */
  readonly omittedPrefixes: number;
  readonly largestKeys: readonly KeyUsageEntry[];
  readonly mostRewrittenKeys: readonly KeyUsageEntry[];
  /** The quotas that overlap the prefix, if there are any. */
  readonly quotas?: readonly Quota[];
}

/** @throws {TypeError | RangeError} */
export function usageRequest(prefix: Uint8Array, options: UsageOptions): UsageRequest {
  const request = {
    prefix: toLatin1(prefix),
    separator: toLatin1(toBytes(options.separator ?? usageDefaults.separator, "separator")),
    depth: options.depth ?? usageDefaults.depth,
    limit: options.limit ?? usageDefaults.limit,
    serializable: options.serializable === true,
  };

  const problem = usageRequestProblem(request);
  if (problem !== undefined) throw new RangeError(problem);
  return request;
}

/** @returns undefined if the server does not have the call. */
export function requestUsage(
  channel: Channel,
  request: UsageRequest,
  options: Pick<WaitOptions, "signal">,
): Promise<UsageReport | undefined> {
  return decodeUsageReport(
    readServerStream(channel, { path: usagePath, request: encodeUsage(request), options }),
  );
}

export const encodeUsage = (request: UsageRequest): Uint8Array =>
  utf8Bytes(JSON.stringify(request));

/** Decodes the response stream. @returns undefined if the server does not have the call. */
export async function decodeUsageReport(
  messages: AsyncIterable<Uint8Array>,
): Promise<UsageReport | undefined> {
  try {
    for await (const message of messages) return JSON.parse(utf8Text(message));
  } catch (error) {
    if (isUnimplemented(error)) return undefined;
    throw error;
  }
  throw errStreamEnded;
}

/** Reads all keys and values with the prefix, at one revision. */
export async function countUsage(
  store: Pick<KeyStore, "getAll">,
  request: UsageRequest,
  options: WaitOptions,
): Promise<UsageReport> {
  const summary = new UsageSummary(request);
  const range = { prefix: fromLatin1(request.prefix) };
  const pages = readRangePages(store, range, { ...options, serializable: request.serializable });

  let revision = 0;
  for await (const page of pages) {
    revision ||= page.header.revision;
    for (const { key, value, version } of page.pairs) {
      const liveBytes = key.length + value.length;
      summary.add({ ...emptyKeyCounts(spanOf(key)), liveBytes, revisions: 1, version });
    }
  }

  return { revision, ...summary.finish(), hasHistory: false, isPartial: false };
}

/** @param namespaceBytes length of the prefix that is removed from each name. */
export function toUsageResult(report: UsageReport, namespaceBytes = 0): UsageResult {
  const toTotal = ({ keys, liveBytes, historyBytes, revisions }: UsageCounts): UsageTotal => ({
    keys,
    liveBytes,
    ...(report.hasHistory && { historyBytes, revisions }),
  });

  const toEntry = (entry: NamedUsage): UsageEntry => ({
    ...toReadableName(entry.name.slice(namespaceBytes)),
    ...toTotal(entry),
  });

  const toKeyEntries = (keys: UsageReport["largestKeys"]): KeyUsageEntry[] =>
    keys.map((key) => ({ ...toEntry(key), version: key.version, isTruncated: key.isTruncated }));

  return {
    revision: report.revision,
    isPartial: report.isPartial,
    total: toTotal(report.total),
    prefixes: report.prefixes.map((prefix) => ({ ...toEntry(prefix), depth: prefix.depth })),
    omittedPrefixes: report.omittedPrefixes,
    largestKeys: toKeyEntries(report.largestKeys),
    mostRewrittenKeys: toKeyEntries(report.mostRewrittenKeys),
    ...(report.quotas && { quotas: report.quotas.map((one) => toQuota(one, namespaceBytes)) }),
  };
}
