// Builds the rows of a `keys_only` range from the index, so that their cost does not depend on the
// values. The index has every field but the lease, which is known only for the current version.
import type { LeaseId } from "../../../base/brand.ts";
import { emptyBytes, spanOf } from "../../../base/bytes.ts";
import { rowFieldBytesMax, writeRow } from "../../../protocol/proto/row.ts";
import type { KeyVersion } from "../index/keyHistory.ts";
import type { StoreState } from "../state.ts";
import type { RangeQuery } from "./rangeQuery.ts";

const noValue = spanOf(emptyBytes);

/** @returns undefined if the response needs the stored row. */
export function findLeaseOfKeyRow(
  { index, leases }: StoreState,
  query: RangeQuery,
  slot: number,
  { modified, sub }: KeyVersion,
): LeaseId | undefined {
  if (!query.keysOnly) return undefined;

  const isCurrent = index.isAlive(slot) && index.main(slot) === modified && index.sub(slot) === sub;
  return isCurrent ? leases.leaseOf(slot) : undefined;
}

/** @returns undefined if the response needs the stored row. */
export function buildKeyRow(
  state: StoreState,
  query: RangeQuery,
  slot: number,
  version: KeyVersion,
): Uint8Array | undefined {
  const lease = findLeaseOfKeyRow(state, query, slot, version);
  if (lease === undefined) return undefined;

  const key = state.index.key(slot);
  const head = { created: version.created, main: version.modified, version: version.version };
  const row = Buffer.allocUnsafe(rowFieldBytesMax + key.to - key.from);
  return row.subarray(0, writeRow(row, 0, head, { key, value: noValue }, lease));
}
