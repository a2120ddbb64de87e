// The quotas of prefixes, and what each prefix uses. Writes add to the use as they are applied.
// Members remove compacted rows at different times, so only a count from the log lowers it
// (docs/internals/storage.md#quotas-of-prefixes). All members therefore have the same numbers.
import { type ByteSpan, copyBytes, fromLatin1, spanOf } from "../../base/bytes.ts";
import { withPrefix } from "../../base/collections/intervals.ts";
import type { Task } from "../../base/task.ts";
import type { SlotList } from "./deletedKeys.ts";
import type { Index } from "./index/index.ts";
import type { KeyBounds } from "./index/sortedKeys.ts";
import { SortedPrefixes } from "./sortedPrefixes.ts";

// These numbers decide the outcome of writes, so they must never change with the engine's layout.
const rowOverheadBytes = 80;
const pageBytes = 4_096;
const pageHeadBytes = 16;
const pageDataBytes = pageBytes - pageHeadBytes;

/** A deletion of more keys of one quota causes a count, instead of reading each key's length. */
const summedKeysMax = 10_000;

/**
 * The space that a row with so many bytes of key and value can take in the store. A small row may
 * leave up to its own size empty in the previous page, and a large one has pages of its own.
 */
function estimateStoredBytes(dataBytes: number): number {
  const bytes = dataBytes + rowOverheadBytes;
  if (2 * bytes <= pageDataBytes) return Math.ceil((bytes * pageBytes) / (pageDataBytes - bytes));
  return Math.ceil((bytes + pageHeadBytes) / pageBytes) * pageBytes + rowOverheadBytes;
}

/** A new key also pays for the row of its deletion, so that no deletion can exceed a quota. */
export const computeCharge = (keyBytes: number, valueBytes: number, isNewKey: boolean): number =>
  estimateStoredBytes(keyBytes + valueBytes) + (isNewKey ? estimateStoredBytes(keyBytes) : 0);

export class PrefixQuota {
  /** The prefix in latin1. */
  readonly prefix: string;
  readonly range: KeyBounds;
  bytesMax = Number.POSITIVE_INFINITY;
  keysMax = Number.POSITIVE_INFINITY;

  /** The number of keys that exist. */
  keys = 0;
  /** Puts and deletions, the bytes of their keys and values, and the sum of their charges. */
  rows = 0;
  dataBytes = 0;
  usedBytes = 0;

  /** The epochs of the last event that requires a count, and of the last one that was counted. */
  staleEpoch = 0;
  countedEpoch = 0;
  /** The charge of the last write that lacked space, until the next count. It is not replicated. */
  rejectedBytes = 0;
  /**
   * True until the first count, while the use omits rows older than the quota. It is not stored.
   */
  isNew = false;

  constructor(prefix: string) {
    const { to } = withPrefix(prefix);
    this.prefix = prefix;
    // Each of thousands of quotas would otherwise keep a whole pool of buffers alive.
    const ownedBytes = (key: string): Uint8Array => copyBytes(fromLatin1(key));
    this.range = { from: ownedBytes(prefix), to: to === undefined ? undefined : ownedBytes(to) };
  }

  get isCounted(): boolean {
    return this.countedEpoch === this.staleEpoch;
  }
}

export class PrefixQuotas {
  /** The quotas, sorted by prefix. No prefix begins with another one. */
  readonly all: PrefixQuota[] = [];
  /** Rises with each event that requires a count. */
  epoch = 0;
  /** Whether a number has changed since it was last stored. */
  hasChanged = false;
  /** Says when the settings cause history to be compacted, for the error of a full quota. */
  whenCompacted = (): string => "at the next compaction";

  readonly #index: Index;
  /** The prefixes of `all`. */
  readonly #prefixes = new SortedPrefixes();
  /** The position that `find` last returned: a put is first checked and then counted. */
  #recent = 0;

  constructor(index: Index) {
    this.#index = index;
  }

  get isEmpty(): boolean {
    return this.all.length === 0;
  }

  /** The quota that applies to a key. */
  find(key: ByteSpan): PrefixQuota | undefined {
    const prefixes = this.#prefixes;
    if (prefixes.compare(key, this.#recent) !== 0) {
      this.#recent = prefixes.findPosition(key);
      if (prefixes.compare(key, this.#recent) !== 0) return undefined;
    }
    return this.all[this.#recent];
  }

  /** The first quota whose prefix begins with this one, or with whose prefix this one begins. */
  overlapping(prefix: string): PrefixQuota | undefined {
    const quota = this.all[this.#prefixes.findPosition(spanOf(fromLatin1(prefix)))];
    if (quota === undefined) return undefined;
    return quota.prefix.startsWith(prefix) || prefix.startsWith(quota.prefix) ? quota : undefined;
  }

  /** Until its first count, the quota includes only the bytes of later writes. */
  add(prefix: string): PrefixQuota {
    const quota = new PrefixQuota(prefix);
    quota.keys = this.countKeys(quota.range);
    quota.countedEpoch = this.epoch + 1;
    quota.staleEpoch = this.epoch + 2;
    this.epoch += 2;

    const position = this.#prefixes.add(quota.range.from);
    this.all.splice(position, 0, quota);
    this.hasChanged = true;
    return quota;
  }

  remove(quota: PrefixQuota): void {
    const position = this.all.indexOf(quota);
    this.all.splice(position, 1);
    this.#prefixes.remove(position);
    this.hasChanged = true;
  }

  countKeys(range: KeyBounds): number {
    return this.#index.countAlive(range);
  }

  /** Finds the lowest revision whose compaction frees space in a prefix, or Infinity. */
  *firstObsolete({ range }: PrefixQuota, keysPerStep: number): Task<number> {
    const index = this.#index;
    let revision = Number.POSITIVE_INFINITY;
    let next: Uint8Array | undefined = range.from;
    while (next !== undefined) {
      const from: Uint8Array = next;
      let keysLeft = keysPerStep;
      next = undefined;

      index.visit({ from, to: range.to }, (slot) => {
        if (keysLeft === 0) {
          next = fromLatin1(index.text(slot));
          return false;
        }
        keysLeft--;
        revision = Math.min(revision, index.firstObsolete(slot));
        return true;
      });
      yield;
    }
    return revision;
  }

  onPut(key: ByteSpan, valueBytes: number, isNewKey: boolean): void {
    const quota = this.find(key);
    if (quota === undefined) return;

    const keyBytes = key.to - key.from;
    if (isNewKey) quota.keys++;
    quota.rows++;
    quota.dataBytes += keyBytes + valueBytes;
    quota.usedBytes += computeCharge(keyBytes, valueBytes, isNewKey);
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

  /** @param slots in the order of their keys. */
  onLongDelete(slots: SlotList): void {
    const prefixes = this.#prefixes;
    const keyAt = (at: number): ByteSpan => this.#index.key(slots.at(at));
    /** The first of the slots whose key compares with a prefix as at least `order`. */
    const search = (position: number, order: number): number => {
      let low = 0;
      let high = slots.length;
      while (low < high) {
        const middle = (low + high) >>> 1;
        if (prefixes.compare(keyAt(middle), position) < order) low = middle + 1;
        else high = middle;
      }
      return low;
    };

    for (let next = 0; next < slots.length;) {
      const position = prefixes.findPosition(keyAt(next));
      const quota = this.all[position];
      if (quota === undefined) return;

      const from = search(position, 0);
      next = search(position, 1);
      if (next - from <= summedKeysMax) {
        for (let at = from; at < next; at++) this.onDelete(keyAt(at));
      } else {
        quota.keys -= next - from;
        this.epoch++;
        quota.staleEpoch = this.epoch;
        this.hasChanged = true;
      }
    }
  }

  onCompacted(): void {
    if (this.isEmpty) return;
    this.epoch++;
    // A compaction frees nothing in a prefix without history.
    for (const quota of this.all) {
      if (!quota.isCounted || quota.rows > quota.keys) quota.staleEpoch = this.epoch;
    }
    this.hasChanged = true;
  }
}
