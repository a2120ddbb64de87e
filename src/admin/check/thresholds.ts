// How much a load test may write before a member acts: by compacting early, interrupting slow
// readers, or rejecting writes. The numbers come from /metrics where possible, which needs no
// permission.

import { keyText } from "../../api/observers/accessFields.ts";
import { compareBytes } from "../../base/bytes.ts";
import { compactionShares, shortShare } from "../../member/space/spaceLimits.ts";
import { divideDisk } from "../../member/space/spacePolicy.ts";
import { spaceRules } from "../../member/space/spaceRules.ts";
import type { Message } from "../../protocol/proto/message.ts";
import { findLabelValues, labelValue, type MetricValues } from "../metrics/metricValues.ts";
import { hasRetentionMin } from "../metrics/retentionMin.ts";
import type { LimitName } from "./allowance.ts";

export interface LoadScope {
  /** The prefix of all keys of the load. Its end is random, so no quota lies within it. */
  readonly prefix: Uint8Array;
  /** Whether the user accepts the loss of the cluster's history. */
  readonly mayCompact: boolean;
}

export interface Reading {
  readonly status?: Message | undefined;
  /** The values of /metrics. The map is empty if that page is not available. */
  readonly metrics: MetricValues;
  /** The response of Quota/List, which omits the prefixes that the user cannot read completely. */
  readonly quotas?: Message | undefined;
}

/** The amount left within each known limit. It is negative if the limit is exceeded. */
export type Headroom = ReadonlyMap<LimitName, number>;

/** The share of each threshold that is left to the other clients. */
const reservedShare = 0.1;
/** A write is on the disk in the log and in the store. */
const copiesOnDisk = 2;

export const isEtcd = (metrics: MetricValues): boolean =>
  metrics.size > 0 && !metrics.has("quorlet_build_info");

const headroomBelow = (threshold: number, used: number): number =>
  threshold > 0 ? (1 - reservedShare) * threshold - used : Infinity;

export function computeHeadroom(reading: Reading, { prefix, mayCompact }: LoadScope): Headroom {
  const { status, metrics } = reading;
  const metric = (name: string): number => metrics.get(name) ?? 0;
  // etcd acts only when its quota is reached.
  const share = mayCompact || isEtcd(metrics) ? 1 : shortShare;
  const quota = status?.number("dbSizeQuota") || metric("etcd_server_quota_backend_bytes");
  const fileBytes = status?.number("dbSize") ?? metric("etcd_mvcc_db_total_size_in_bytes");
  const usedBytes = Math.max(
    status?.number("dbSizeInUse") ?? metric("etcd_mvcc_db_total_size_in_use_in_bytes"),
    metric("quorlet_quota_used_bytes"),
  );
  const indexBytesMax = metric('quorlet_memory_limit_bytes{share="index"}');
  const prefixQuota = findPrefixQuota(reading, prefix);

  const headroom = new Map<LimitName, number>([
    ["storage", headroomBelow(share * quota, usedBytes)],
    [
      "index",
      headroomBelow(shortShare * indexBytesMax, metric('quorlet_memory_used_bytes{share="index"}')),
    ],
    ["prefixBytes", headroomBelow(share * prefixQuota("bytes_max"), prefixQuota("used_bytes"))],
    ["prefixKeys", headroomBelow(prefixQuota("keys_max"), prefixQuota("keys"))],
    ["retention", mayCompact ? Infinity : revisionsLeft(metrics)],
  ]);
  // etcd's quota includes free pages, and a large value may not fit into them.
  if (isEtcd(metrics) && headroomBelow(quota, fileBytes) < 0) {
    headroom.set("file", headroomBelow(quota, fileBytes));
  }

  const diskBytes = metrics.get('quorlet_disk_available_bytes{directory="store"}');
  if (diskBytes !== undefined) {
    const spaceBytes = fileBytes + diskBytes;
    // Members that share a disk keep a larger reserve, which only they know.
    const reported = metrics.get('quorlet_space_limit_bytes{limit="disk"}') ?? Infinity;
    const usualDisk = { stores: 1, segmentBytes: spaceRules.bytes.segment };
    const { reserveBytes } = divideDisk(spaceRules, spaceBytes, usualDisk);
    const capacity = Math.max(1, Math.min(reported, spaceBytes - reserveBytes));
    const diskShare = hasRetentionMin(metrics) && !mayCompact ? compactionShares.disk : shortShare;
    headroom.set("capacity", headroomBelow(diskShare * capacity, usedBytes) / copiesOnDisk);
  } else if (metrics.has("quorlet_in_memory_info")) {
    headroom.set("capacity", headroomBelow(shortShare * indexBytesMax, usedBytes));
  }

  return new Map([...headroom].filter(([, free]) => free < Infinity));
}

const quotaMetrics = {
  bytes_max: "limit_bytes",
  used_bytes: "used_bytes",
  keys_max: "limit_keys",
  keys: "used_keys",
};

/** The fields of the quota that covers `prefix`; all 0 if there is none. */
function findPrefixQuota(
  { metrics, quotas }: Reading,
  prefix: Uint8Array,
): (field: keyof typeof quotaMetrics) => number {
  const covers = (start: Uint8Array): boolean =>
    compareBytes(start, prefix.subarray(0, start.length)) === 0;
  const listed = quotas?.parts("quotas").find((quota) => covers(quota.bytes("prefix")));
  if (listed !== undefined) return (field) => listed.number(field);

  const starts = new Set(Array.from(prefix, (_, at) => keyText(prefix.subarray(0, at + 1))));
  const label = findLabelValues(metrics, 'quorlet_prefix_quota_used_keys{prefix="').find((text) =>
    starts.has(labelValue(text)),
  );
  return (field) =>
    metrics.get(`quorlet_prefix_quota_${quotaMetrics[field]}{prefix="${label ?? ""}"}`) ?? 0;
}

/**
 * Returns how many revisions a load test may add if history is retained by count. Once the history
 * has that length, each write of any client displaces a revision, so a load test may still displace
 * a small share.
 */
function revisionsLeft(metrics: MetricValues): number {
  const setting = (flag: string) =>
    findLabelValues(metrics, `quorlet_setting_info{flag="${flag}",value="`)[0];
  if (setting("auto-compaction-mode") !== "revision") return Infinity;

  const retained = Number(setting("auto-compaction-retention"));
  const revision = (kind: string): number =>
    metrics.get(`etcd_debugging_mvcc_${kind}_revision`) ?? 0;
  return Math.max(
    headroomBelow(retained, revision("current") - revision("compact")),
    reservedShare * retained,
  );
}
