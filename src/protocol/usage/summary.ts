// Sums the usage of keys by prefix. Keys arrive in ascending order, so each prefix is complete when
// the first key outside it arrives. Memory holds only one prefix per level and the top entries.

import { type ByteSpan, sliceToLatin1 } from "../../base/bytes.ts";
import { countLeading } from "../../base/collections/binarySearch.ts";
import {
  type KeyUsage,
  type NamedUsage,
  type PrefixUsage,
  storedBytes,
  type UsageCounts,
  type UsageLists,
  type UsageRequest,
  usageNameBytesMax,
} from "./report.ts";

type Writable<T> = { -readonly [Name in keyof T]: T[Name] };

/** The counts of one key, to which its changes are added. */
export type KeyCounts = Writable<Omit<KeyUsage, "keys">>;

export function emptyKeyCounts({ bytes, from, to }: ByteSpan): KeyCounts {
  return {
    name: sliceToLatin1(bytes, from, Math.min(to, from + usageNameBytesMax)),
    isTruncated: to - from > usageNameBytesMax,
    liveBytes: 0,
    historyBytes: 0,
    revisions: 0,
    version: 0,
  };
}

export class UsageSummary {
  readonly #request: UsageRequest;
  readonly #total = { keys: 0, liveBytes: 0, historyBytes: 0, revisions: 0 };
  /** The prefixes of the last key, outermost first. */
  readonly #open: Writable<PrefixUsage>[] = [];
  readonly #prefixes: TopList<PrefixUsage>;
  readonly #largest: TopList<KeyCounts>;
  readonly #rewritten: TopList<KeyCounts>;
  #prefixCount = 0;

  constructor(request: UsageRequest) {
    const { limit } = request;
    this.#request = request;
    this.#prefixes = new TopList(limit, (a, b) => storedBytes(b) - storedBytes(a));
    this.#largest = new TopList(limit, (a, b) => b.liveBytes - a.liveBytes);
    this.#rewritten = new TopList(
      limit,
      (a, b) => b.revisions - a.revisions || b.version - a.version,
    );
  }

  /** Takes ownership of `key`, which must be greater than the previous one. */
  add(key: KeyCounts): void {
    if (key.revisions === 0) return;

    this.#closeOtherPrefixes(key.name);
    this.#openPrefixes(key.name);

    addTo(this.#total, key);
    for (const prefix of this.#open) addTo(prefix, key);
    if (key.version > 0) this.#largest.offer(key);
    if (key.revisions > 1 || key.version > 1) this.#rewritten.offer(key);
  }

  finish(): UsageLists {
    while (this.#open.length > 0) this.#close();
    const withKeys = (key: KeyCounts): KeyUsage => ({ ...key, keys: Math.sign(key.version) });
    return {
      total: this.#total,
      prefixes: this.#prefixes.entries,
      omittedPrefixes: this.#prefixCount - this.#prefixes.entries.length,
      largestKeys: this.#largest.entries.map(withKeys),
      mostRewrittenKeys: this.#rewritten.entries.map(withKeys),
    };
  }

  /** Closes the prefixes with which `key` does not start. */
  #closeOtherPrefixes(key: string): void {
    let innermost = this.#open.at(-1);
    while (innermost !== undefined && !key.startsWith(innermost.name)) {
      this.#close();
      innermost = this.#open.at(-1);
    }
  }

  #openPrefixes(key: string): void {
    const { prefix, separator, depth } = this.#request;
    if (separator === "") return;

    // A leading separator does not end a level, so "/registry/pods" is listed under "/registry/".
    const start = prefix.length + (key.startsWith(separator, prefix.length) ? separator.length : 0);
    for (let level = this.#open.length + 1; level <= depth; level++) {
      const at = key.indexOf(separator, this.#open.at(-1)?.name.length ?? start);
      if (at < 0) return;
      const name = key.slice(0, at + separator.length);
      this.#open.push({ name, depth: level, keys: 0, liveBytes: 0, historyBytes: 0, revisions: 0 });
    }
  }

  #close(): void {
    const prefix = this.#open.pop();
    if (prefix === undefined) return;
    this.#prefixCount++;
    this.#prefixes.offer(prefix);
  }
}

function addTo(sum: Writable<UsageCounts>, key: KeyCounts): void {
  if (key.version > 0) sum.keys++;
  sum.liveBytes += key.liveBytes;
  sum.historyBytes += key.historyBytes;
  sum.revisions += key.revisions;
}

/** Keeps the first entries of an order. Ties are sorted by name, so parents precede children. */
class TopList<Entry extends Pick<NamedUsage, "name">> {
  readonly entries: Entry[] = [];
  readonly #limit: number;
  readonly #compare: (a: Entry, b: Entry) => number;

  constructor(limit: number, compare: (a: Entry, b: Entry) => number) {
    this.#limit = limit;
    this.#compare = compare;
  }

  offer(entry: Entry): void {
    const { entries } = this;
    if (entries.length === this.#limit) {
      if (!this.#precedes(entry, entries.at(-1))) return;
      entries.pop();
    }

    const position = countLeading(entries, (other) => !this.#precedes(entry, other));
    entries.splice(position, 0, entry);
  }

  #precedes(a: Entry, b: Entry | undefined): boolean {
    if (b === undefined) return true;
    const order = this.#compare(a, b);
    return order === 0 ? a.name < b.name : order < 0;
  }
}
