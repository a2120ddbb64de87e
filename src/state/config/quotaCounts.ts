// Counts the bytes of a prefix in steps, and corrects its quota when the result is applied. Writes
// continue meanwhile, so the result is the difference from the quota's numbers at the start.
import type { Task } from "../../base/task.ts";
import { prefixField } from "../../protocol/proto/configCodec.ts";
import { integer, message, repeated, type ValueOf } from "../../protocol/proto/schema.ts";
import { computeCharge, type PrefixQuota, type PrefixQuotas } from "../mvcc/prefixQuotas.ts";
import type { UsageBounds } from "../mvcc/queries/usageScan.ts";
import type { Store } from "../mvcc/store.ts";

const quotaCount = message({
  prefix: prefixField,
  /** The quota's epochs at the start. */
  countedEpoch: integer,
  staleEpoch: integer,
  /** The corrections to add to the quota's numbers. */
  rows: integer,
  dataBytes: integer,
  usedBytes: integer,
});
export type QuotaCount = ValueOf<typeof quotaCount>;

/** The command in the log. */
export const quotaCounts = message({ counts: repeated(quotaCount) });

const totalsOnly = { prefix: "", separator: "", depth: 1, limit: 1, serializable: true };

export function* countQuota(
  store: Store,
  quota: PrefixQuota,
  bounds: UsageBounds,
): Task<QuotaCount> {
  const { prefix, countedEpoch, staleEpoch } = quota;
  let rows = -quota.rows;
  let dataBytes = -quota.dataBytes;
  let usedBytes = -quota.usedBytes;
  const onRow = (keyBytes: number, valueBytes: number, isLive: boolean): void => {
    rows++;
    dataBytes += keyBytes + valueBytes;
    usedBytes += computeCharge(keyBytes, valueBytes, isLive);
  };

  yield* store.read.usage(totalsOnly, { ...bounds, onRow }).run([quota.range]);
  return { prefix, countedEpoch, staleEpoch, rows, dataBytes, usedBytes };
}

/** Ignores a count that another one has overtaken, or whose quota was removed meanwhile. */
export function applyCount(quotas: PrefixQuotas, count: QuotaCount): void {
  const quota = quotas.overlapping(count.prefix);
  if (quota?.prefix !== count.prefix || quota.countedEpoch !== count.countedEpoch) return;

  quota.countedEpoch = count.staleEpoch;
  quota.rejectedBytes = 0;
  quota.isNew = false;
  quota.rows += count.rows;
  quota.dataBytes += count.dataBytes;
  quota.usedBytes += count.usedBytes;
  quotas.hasChanged = true;
}
