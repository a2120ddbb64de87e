// Decides the compares of a txn from the compare results in its command and the changes since.
// The result is always that of `holds`.
//
// The command carries a revision and, for each compare, up to eight failing keys and whether all
// others passed. The first matching rule applies:
// - If a failing key is unchanged, the compare fails.
// - An empty range is treated as a missing key.
// - If all other keys passed, only the keys written since that revision are compared.
// - Otherwise, or if the results exceeded 256 KiB, the whole compare is evaluated at once.

import { fromLatin1 } from "../../base/bytes.ts";
import { contains } from "../../base/collections/intervals.ts";
import { decodeCompareResults } from "../../protocol/proto/compareResults.ts";
import type { Compare, TxnRequest } from "../../protocol/proto/kv.ts";
import { spanToInterval } from "../auth/keySet.ts";
import { keyRange } from "../mvcc/queries/rangeQuery.ts";
import type { Store } from "../mvcc/store.ts";
import { collectCompares, holds, holdsFor, holdsForMissingKey } from "./compare.ts";

/** After more changes than this, the index is searched for changed keys instead of the history. */
export const changedRowsMax = 16_384;

export type Decide = (guard: Compare) => boolean;

/**
 * @returns undefined if the txn has no compare results. The function is valid until the store
 *   changes.
 */
export function byCompareResults(store: Store, request: TxnRequest): Decide | undefined {
  const last = request.failure.at(-1);
  if (last?.kind !== "none" || !last.findings) return undefined;
  const results = decodeCompareResults(last.findings);
  if (!results || results.revision > store.revision) return undefined;

  const { revision, compares } = results;
  const byGuard = new Map(collectCompares(request).map((guard, i) => [guard, compares[i]]));
  // The index is faster for single keys.
  const hasRanges = [...byGuard.keys()].some(({ rangeEnd }) => rangeEnd.length > 0);
  const keys = hasRanges
    ? store.read.keysPutAfter({ revision, rowsMax: changedRowsMax })
    : undefined;
  const isUnchanged = (key: Uint8Array): boolean => {
    const version = store.read.version(key);
    return version !== undefined && version.modified <= revision;
  };

  return (guard) => {
    const checked = byGuard.get(guard);
    if (checked?.failed.some(isUnchanged)) return false;
    const { all, dead } = store.read.countVisited(keyRange(guard.key, guard.rangeEnd));
    if (all === dead) return holdsForMissingKey(guard);
    if (checked?.isComplete !== true) return holds(store, guard);
    return keys ? holdsForKeys(store, guard, keys) : holdsForNewer(store, guard, revision);
  };
}

function holdsForKeys(store: Store, guard: Compare, keys: Iterable<string>): boolean {
  const interval = spanToInterval(guard);
  for (const key of keys) {
    const version = contains(interval, key) ? store.read.version(fromLatin1(key)) : undefined;
    if (version !== undefined && !holdsFor(store, guard, version)) return false;
  }
  return true;
}

function holdsForNewer(store: Store, guard: Compare, revision: number): boolean {
  const passed = store.read.every(
    keyRange(guard.key, guard.rangeEnd),
    (version) => version.modified <= revision || holdsFor(store, guard, version),
  );
  return passed !== false;
}
