// The quotas of prefixes, and what each prefix uses. Writes add to the use as they are applied. Members
// remove compacted rows at different times, so only a count from the log lowers it
// (docs/internals/storage.md#quotas-of-prefixes). All members therefore have the same numbers.
import { type ByteSpan, fromLatin1, spanOf } from "../../base/bytes.ts";
import { withPrefix } from "../../base/intervals.ts";
import type { Index } from "./index.ts";
import type { KeyBounds } from "./sortedKeys.ts";

// Members decide by these numbers, so they must never change, whatever the engine's real layout is.
const rowOverheadBytes = 80;
const pageBytes = 4_096;
const pageHeadBytes = 16;
const pageDataBytes = pageBytes - pageHeadBytes;

/** The share of the store's pages that a row with so many bytes of key and value takes. */
function storedBytesOf(dataBytes: number): number {
  const bytes = dataBytes + rowOverheadBytes;
  const rowsPerPage = Math.floor(pageDataBytes / bytes);
  if (rowsPerPage >= 2) return Math.ceil(pageBytes / rowsPerPage);
  return Math.ceil((bytes + pageHeadBytes) / pageBytes) * pageBytes + rowOverheadBytes;
}

/** A new key also pays for the row of its deletion, so that no deletion can exceed a quota. */
export const chargeOf = (keyBytes: number, valueBytes: number, isNewKey: boolean): number =>
  storedBytesOf(keyBytes + valueBytes) + (isNewKey ? storedBytesOf(keyBytes) : 0);

export class PrefixQuota {
  /** In latin1. */
  readonly prefix: string;
  readonly prefixBytes: Uint8Array;
  readonly range: KeyBounds;
  bytesMax = Number.POSITIVE_INFINITY;
  keysMax = Number.POSITIVE_INFINITY;
  /** Keys that exist. */
  keys = 0;
  /** Puts and deletions, the bytes of their keys and values, and the sum of their charges. */
  rows = 0;
  dataBytes = 0;
  usedBytes = 0;
  /** The epoch of the last event that requires a count, and of the last one that a count includes. */
  staleEpoch = 0;
  countedEpoch = 0;

  constructor(prefix: string) {
    const { to } = withPrefix(prefix);
    this.prefix = prefix;
    this.prefixBytes = fromLatin1(prefix);
    this.range = { from: this.prefixBytes, to: to === undefined ? undefined : fromLatin1(to) };
  }

  get isCounted(): boolean {
    return this.countedEpoch === this.staleEpoch;
  }
}

export class PrefixQuotas {
  /** Sorted. No prefix begins with another one. */
  readonly all: PrefixQuota[] = [];
  /** Rises with each event that requires a count. */
  epoch = 0;
  /** Whether a number has changed since it was last stored. */
  hasChanged = false;
  readonly #index: Index;
  /** The last result of `find`: a put is first checked and then counted. */
  #recent: PrefixQuota | undefined;

  constructor(index: Index) {
    this.#index = index;
  }

  get isEmpty(): boolean {
    return this.all.length === 0;
  }

  /** The quota that applies to a key. */
  find(key: ByteSpan): PrefixQuota | undefined {
    if (this.#recent !== undefined && compare(key, this.#recent) === 0) return this.#recent;
    const quota = this.all[this.#positionOf(key)];
    if (quota === undefined || compare(key, quota) !== 0) return undefined;
    this.#recent = quota;
    return quota;
  }

  /** The first quota whose prefix begins with this one, or with whose prefix this one begins. */
  overlapping(prefix: string): PrefixQuota | undefined {
    const quota = this.all[this.#positionOf(spanOf(fromLatin1(prefix)))];
    if (quota === undefined) return undefined;
    return quota.prefix.startsWith(prefix) || prefix.startsWith(quota.prefix) ? quota : undefined;
  }

  /** Until its first count, the quota includes only the bytes of later writes. */
  add(prefix: string): PrefixQuota {
    const quota = new PrefixQuota(prefix);
    quota.keys = this.countKeys(quota.range);
    quota.countedEpoch = ++this.epoch;
    quota.staleEpoch = ++this.epoch;
    this.all.splice(this.#positionOf(spanOf(quota.prefixBytes)), 0, quota);
    this.hasChanged = true;
    return quota;
  }

  remove(quota: PrefixQuota): void {
    this.all.splice(this.all.indexOf(quota), 1);
    this.#recent = undefined;
    this.hasChanged = true;
  }

  countKeys(range: KeyBounds): number {
    return this.#index.countAlive(range);
  }

  /** Whether any key from `first` to `last` could have a quota. */
  hasAnyBetween(first: ByteSpan, last: ByteSpan): boolean {
    const quota = this.all[this.#positionOf(first)];
    return quota !== undefined && compare(last, quota) >= 0;
  }

  onPut(key: ByteSpan, valueBytes: number, isNewKey: boolean): void {
    const quota = this.find(key);
    if (quota === undefined) return;
    const keyBytes = key.to - key.from;
    if (isNewKey) quota.keys++;
    quota.rows++;
    quota.dataBytes += keyBytes + valueBytes;
    quota.usedBytes += chargeOf(keyBytes, valueBytes, isNewKey);
    this.hasChanged = true;
  }

  onDelete(key: ByteSpan): void {
    const quota = this.find(key);
    if (quota === undefined) return;
    quota.keys--;
    quota.rows++;
    quota.dataBytes += key.to - key.from;
    this.hasChanged = true;
  }

  onCompacted(): void {
    if (this.isEmpty) return;
    this.epoch++;
    // A prefix without history has nothing to lose.
    for (const quota of this.all)
      if (!quota.isCounted || quota.rows > quota.keys) quota.staleEpoch = this.epoch;
    this.hasChanged = true;
  }

  /** The position of the first quota that applies to the key or to later ones. */
  #positionOf(key: ByteSpan): number {
    let low = 0;
    for (let high = this.all.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (compare(key, this.all[middle] as PrefixQuota) > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** @returns 0 if the key has the prefix; otherwise whether it sorts before or after those that do. */
function compare({ bytes, from, to }: ByteSpan, { prefixBytes }: PrefixQuota): number {
  for (let at = 0; at < prefixBytes.length; at++) {
    if (from + at === to) return -1;
    const difference = (bytes[from + at] ?? 0) - (prefixBytes[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
