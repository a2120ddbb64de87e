// The newest entries of a log in memory, up to a limit in bytes.
import type { Entry } from "../../raft/types.ts";

/** Memory of an entry besides its data. */
const entryOverheadBytes = 128;
/** Entries that will soon be read to be applied may exceed the limit by this factor. */
export const unappliedFactor = 8;

export class RecentEntries {
  #bytesMax: number;
  /** Entries with consecutive indexes. The slots before `#head` are unused. */
  #entries: (Entry | undefined)[] = [];
  #head = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Adds an entry after the last one, in place of everything from its index on.
   * @param cacheAfter see `LogWrite`.
   */
  push(entry: Entry, cacheAfter: number = entry.index): void {
    if (entry.index <= (this.#entries.at(-1)?.index ?? 0)) this.truncateFrom(entry.index);
    this.#entries.push(entry);
    this.#bytes += estimateEntryBytes(entry);

    // Always keep the newest entry, whatever its size.
    while (this.#bytes > this.#bytesMax && this.#entries.length - this.#head > 1) {
      if (this.first > cacheAfter && this.#bytes <= unappliedFactor * this.#bytesMax) return;
      this.#dropOldest();
    }
  }

  /** Lowest index held; infinite if empty. */
  get first(): number {
    return this.#entries[this.#head]?.index ?? Number.POSITIVE_INFINITY;
  }

  /** Lifts the limit, for a log whose new entries exist nowhere else. */
  keepAll(): void {
    this.#bytesMax = Number.POSITIVE_INFINITY;
  }

  get(index: number): Entry | undefined {
    const first = this.#entries[this.#head];
    return first && index >= first.index
      ? this.#entries[this.#head + index - first.index]
      : undefined;
  }

  truncateFrom(index: number): void {
    for (let last = this.#last(); last && last.index >= index; last = this.#last()) {
      this.#entries.pop();
      this.#bytes -= estimateEntryBytes(last);
    }
  }

  dropBefore(index: number): void {
    for (let first = this.#entries[this.#head]; first && first.index < index;) {
      this.#dropOldest();
      first = this.#entries[this.#head];
    }
  }

  clear(): void {
    this.#entries = [];
    this.#head = 0;
    this.#bytes = 0;
  }

  #last(): Entry | undefined {
    return this.#entries.length > this.#head ? this.#entries.at(-1) : undefined;
  }

  #dropOldest(): void {
    const first = this.#entries[this.#head];
    if (first === undefined) return;

    this.#bytes -= estimateEntryBytes(first);
    this.#entries[this.#head] = undefined;
    this.#head++;

    // Cut unused slots off once they are the larger half.
    if (this.#head > 64 && this.#head * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }
}

const estimateEntryBytes = (entry: Entry): number => entry.data.length + entryOverheadBytes;
