// The parameters of a range query: keys, revision, filters and order.
import type { KeyVersion } from "../index/keyHistory.ts";
import type { KeyBounds } from "../index/sortedKeys.ts";

/** The fields of a RangeRequest that the store uses, with the protocol's numbers. */
export interface RangeQuery {
  readonly key: Uint8Array;
  /** An empty end selects only `key`, and a single zero byte selects all keys from `key` on. */
  readonly rangeEnd: Uint8Array;
  /** A value of 0 or less means no limit. */
  readonly limit: number;
  /** A value of 0 or less means the current revision. */
  readonly revision: number;
  readonly sortOrder: number;
  readonly sortTarget: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** In each of these four, 0 means no filter. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export const Order = { descend: 2 } as const;
export const Target = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;

/** The keys that a request selects with its key and range end. */
export function keyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyBounds {
  if (rangeEnd.length > 0) return { from: key, to: isOpenEnd(rangeEnd) ? undefined : rangeEnd };
  const to = new Uint8Array(key.length + 1);
  to.set(key);
  return { from: key, to };
}

const isOpenEnd = (rangeEnd: Uint8Array): boolean => rangeEnd.length === 1 && rangeEnd[0] === 0;

/** Whether the response contains all keys of the range in ascending order. */
export function isByKey(query: RangeQuery): boolean {
  const { sortOrder, sortTarget } = query;
  return sortTarget === Target.key && sortOrder !== Order.descend && !hasFilter(query);
}

export function hasFilter(query: RangeQuery): boolean {
  return (
    query.minModRevision !== 0 ||
    query.maxModRevision !== 0 ||
    query.minCreateRevision !== 0 ||
    query.maxCreateRevision !== 0
  );
}

export function passesFilters(query: RangeQuery, { modified, created }: KeyVersion): boolean {
  return (
    (query.minModRevision === 0 || modified >= query.minModRevision) &&
    (query.maxModRevision === 0 || modified <= query.maxModRevision) &&
    (query.minCreateRevision === 0 || created >= query.minCreateRevision) &&
    (query.maxCreateRevision === 0 || created <= query.maxCreateRevision)
  );
}
