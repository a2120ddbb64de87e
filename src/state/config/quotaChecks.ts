// Rejects the writes that would exceed the quota of a prefix, before they change anything.
import { compareBytes, fromLatin1, spanOf, utf8Text } from "../../base/bytes.ts";
import { type EtcdError, errPrefixQuota } from "../../base/errors.ts";
import { size } from "../../protocol/config/values.ts";
import type { DeleteRangeRequest, PutRequest } from "../../protocol/proto/kv.ts";
import type { KeyValueSpans } from "../../protocol/proto/row.ts";
import type { KeyBounds } from "../mvcc/index/sortedKeys.ts";
import { computeCharge, type PrefixQuota } from "../mvcc/prefixQuotas.ts";
import { keyRange } from "../mvcc/queries/rangeQuery.ts";
import type { Store } from "../mvcc/store.ts";

/** Quotes a latin1 prefix for a message. */
export const prefixText = (prefix: string): string => JSON.stringify(utf8Text(fromLatin1(prefix)));

/** Checks a put without options. */
export function plainPutRejection(
  store: Store,
  { key, value }: KeyValueSpans,
): EtcdError | undefined {
  const quota = store.quotas.find(key);
  if (quota === undefined) return undefined;

  const keyBytes = key.to - key.from;
  const valueBytes = value.to - value.from;
  // Far from the limits, it does not matter whether the key exists.
  const fits = quota.usedBytes + computeCharge(keyBytes, valueBytes, true) <= quota.bytesMax;
  if (fits && quota.keys < quota.keysMax) return undefined;

  const isNew = store.read.version(key.bytes.subarray(key.from, key.to)) === undefined;
  const growth = { bytes: computeCharge(keyBytes, valueBytes, isNew), keys: isNew ? 1 : 0 };
  return checkGrowth(store, quota, growth);
}

interface Growth {
  bytes: number;
  keys: number;
}

/** Checks the writes of one command together. Deleted keys make room for new ones. */
export function quotaRejection(
  store: Store,
  puts: readonly PutRequest[],
  deletions: readonly DeleteRangeRequest[] = [],
): EtcdError | undefined {
  const growths = new Map<PrefixQuota, Growth>();
  const deleted = deletions
    .map(({ key, rangeEnd }) => keyRange(key, rangeEnd))
    .sort((a, b) => compareBytes(a.from, b.from));

  for (const { key, value, ignoreValue } of puts) {
    const quota = store.quotas.find(spanOf(key));
    if (quota === undefined) continue;
    const version = store.read.version(key);
    const length = ignoreValue ? store.read.valueBytes(key) : value.length;
    const isNew = version === undefined || deleted.some((range) => contains(range, key));

    const growth = growths.get(quota) ?? { bytes: 0, keys: 0 };
    growth.bytes += computeCharge(key.length, length, isNew);
    if (isNew) growth.keys++;
    growths.set(quota, growth);
  }

  for (const [quota, growth] of growths) {
    if (quota.keys + growth.keys > quota.keysMax) {
      growth.keys -= countDeletedKeys(store, quota, deleted);
    }
    const error = checkGrowth(store, quota, growth);
    if (error !== undefined) return error;
  }
  return undefined;
}

const isBefore = (key: Uint8Array, end: Uint8Array | undefined): boolean =>
  end === undefined || compareBytes(key, end) < 0;

const contains = ({ from, to }: KeyBounds, key: Uint8Array): boolean =>
  !isBefore(key, from) && isBefore(key, to);

/** @param ranges sorted by their start. They may overlap. */
function countDeletedKeys(store: Store, quota: PrefixQuota, ranges: readonly KeyBounds[]): number {
  let count = 0;
  let next = quota.range.from;
  for (const range of ranges) {
    const from = isBefore(next, range.from) ? range.from : next;
    const to = range.to && isBefore(range.to, quota.range.to) ? range.to : quota.range.to;
    if (!isBefore(from, to)) continue;
    count += store.quotas.countKeys({ from, to });
    if (to === undefined) break;
    next = to;
  }
  return count;
}

function checkGrowth(
  store: Store,
  quota: PrefixQuota,
  { bytes, keys }: Growth,
): EtcdError | undefined {
  const { prefix, bytesMax, keysMax } = quota;
  if (keys > 0 && quota.keys + keys > keysMax) {
    return errPrefixQuota(prefixText(prefix), `${keysMax} keys`, "delete keys");
  }

  if (quota.usedBytes + bytes <= bytesMax) return undefined;
  const limit = `${size.format(bytesMax)}, including the history`;
  if (bytes > bytesMax) return errPrefixQuota(prefixText(prefix), limit, "write less at once");
  quota.rejectedBytes = bytes;
  const remedy = `replaced and deleted values free their space ${store.quotas.whenCompacted()}; delete keys or write less often`;
  return errPrefixQuota(prefixText(prefix), limit, remedy);
}
