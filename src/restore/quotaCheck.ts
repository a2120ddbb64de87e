// Compares a restored store with the quota that its member will have. The same rows can need more
// space than in etcd, because a large value has whole pages to itself.
import { settingTable } from "../protocol/config/settings.ts";
import type { ConfigRow } from "../state/config/configRows.ts";

/** From this share of the quota on, the first writes raise NOSPACE. */
const fullShare = 0.99;
/** The share of a suggested quota that the store would use. */
const suggestedShare = 0.8;
const mebibyte = 1 << 20;

export interface RestoredSize {
  readonly usedBytes: number;
  /** The size of the file, which etcd compares with its quota. */
  readonly etcdBytes: number;
  /** The value of --quota-backend-bytes, if it is set; Infinity for no limit. */
  readonly quotaBytes: number | undefined;
  readonly config: readonly ConfigRow[];
}

export interface QuotaShortage {
  readonly message: string;
  /** Whether etcd had space that the member lacks. */
  readonly isNew: boolean;
}

export function findQuotaShortage(restored: RestoredSize): QuotaShortage | undefined {
  const { usedBytes, etcdBytes, config, quotaBytes = readStoredQuota(config) } = restored;
  if (usedBytes < fullShare * quotaBytes) return undefined;

  const neededBytes = Math.ceil(usedBytes / suggestedShare / mebibyte) * mebibyte;
  return {
    message: `the data needs ${usedBytes} bytes in Quorlet and ${etcdBytes} in etcd, so the quota of ${quotaBytes} bytes leaves no space for writes: set --quota-backend-bytes to ${neededBytes} or more on every member`,
    isNew: etcdBytes < Math.min(quotaBytes, usedBytes),
  };
}

/** A database that came from Quorlet still has the cluster's settings. */
function readStoredQuota(config: readonly ConfigRow[]): number {
  const name = "storage-quota";
  const [text = ""] = config.flatMap((row) =>
    row.kind === "setting" && row.name === name ? row.text : [],
  );
  return settingTable[name].type.parse(text) ?? Number.POSITIVE_INFINITY;
}
