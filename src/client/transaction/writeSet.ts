// The writes of a transaction that has not committed yet. Keys are Latin-1 text, which sorts in
// byte order and can be the key of a map.
import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import { contains } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import { type KeyRange, parseKeyRange, putRequest } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";
import { op } from "../kv/txn.ts";

export const after = (key: string): string => `${key}\0`;

export function parseKeyInterval(range: KeyRange): Interval {
  const { key, rangeEnd } = parseKeyRange(range);
  const from = toLatin1(key);
  const to = toLatin1(rangeEnd);
  if (to === "") return { from, to: after(from) };
  return { from, to: to === "\0" ? undefined : to };
}

export const isSingleKey = ({ from, to }: Interval): boolean => to === after(from);

export function intervalToRange(interval: Interval): KeyRange {
  const key = fromLatin1(interval.from);
  return isSingleKey(interval) ? key : { key, rangeEnd: fromLatin1(interval.to ?? "\0") };
}

interface Put {
  readonly pair: KeyValue;
  readonly ttl: number | undefined;
}

export class WriteSet {
  /** Each of these puts was made after any deletion that covers its key. */
  readonly #puts = new Map<string, Put>();
  readonly #deletions = new Map<string, Interval>();

  get isEmpty(): boolean {
    return this.#puts.size === 0 && this.#deletions.size === 0;
  }

  /** The different TTLs, each of which needs a lease. */
  get ttls(): readonly number[] {
    return [...new Set([...this.#puts.values()].flatMap(({ ttl }) => ttl ?? []))];
  }

  put(pair: KeyValue, ttl: number | undefined): void {
    this.#puts.set(toLatin1(pair.key), { pair, ttl });
  }

  delete(interval: Interval): void {
    for (const key of this.#putKeysIn(interval)) this.#puts.delete(key);
    this.#deletions.set(JSON.stringify(interval), interval);
  }

  /** The current writes to an interval. `hides` says whether they replace or delete a key. */
  within(interval: Interval): { pairs: readonly KeyValue[]; hides(key: string): boolean } {
    const keys = new Set(this.#putKeysIn(interval));
    const deletions = [...this.#deletions.values()];
    return {
      pairs: [...keys].flatMap((key) => this.#puts.get(key)?.pair ?? []),
      hides: (key) => keys.has(key) || deletions.some((deleted) => contains(deleted, key)),
    };
  }

  /** @param leases the ID of the lease for each TTL. */
  operations(leases: ReadonlyMap<number | undefined, bigint | undefined>): readonly RequestOp[] {
    const deletions = [...this.#deletions.values()].flatMap((range) => this.#withoutPuts(range));
    return [
      ...deletions.map((interval) => op.delete(intervalToRange(interval))),
      ...Array.from(this.#puts.values(), ({ pair, ttl }) => ({
        kind: "put" as const,
        request: putRequest(pair, { lease: leases.get(ttl) ?? pair.lease }),
      })),
    ];
  }

  #putKeysIn(interval: Interval): string[] {
    if (isSingleKey(interval)) return this.#puts.has(interval.from) ? [interval.from] : [];
    return [...this.#puts.keys()].filter((key) => contains(interval, key));
  }

  /** The cluster rejects a transaction that deletes and puts the same key. */
  #withoutPuts(interval: Interval): Interval[] {
    const keys = this.#putKeysIn(interval).sort();
    return [interval.from, ...keys.map(after)]
      .map((from, i) => ({ from, to: keys[i] ?? interval.to }))
      .filter(({ from, to }) => to === undefined || from < to);
  }
}
