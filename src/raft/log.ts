// The log as one sequence: the reader's entries, then a tail in memory that is not handed over yet.
import { assert } from "../base/assert.ts";
import { LogIndex, Term } from "../base/brand.ts";
import type { Entry, LogReader, SnapshotMeta } from "./types.ts";

/*
 *    snapshot | first ............ tailFirst-1 | tailFirst ......... last
 *             |  in the reader (handed over)   |  in memory, for the next Ready
 *
 *    applied <= applying <= commit <= last
 *
 * Only this class assigns its public fields.
 */
export class EntryLog {
  readonly #reader: LogReader;
  #tail: Entry[] = [];
  #firstTailIndex: number;
  /** A leader's snapshot that is not handed over yet. It replaces everything in the reader. */
  pendingSnapshot: SnapshotMeta | undefined;
  /** Last tail index in the present Ready; tailFirst - 1 for none. */
  #lastIndexInReady: number;
  #snapshotReady = false;

  last: LogIndex;
  commit: LogIndex;
  /** Last index given to the caller as committed. */
  applying: LogIndex;
  applied: LogIndex;

  constructor(reader: LogReader, { commit, applied }: { commit: LogIndex; applied: LogIndex }) {
    this.#reader = reader;
    this.last = reader.lastIndex();
    this.#firstTailIndex = this.last + 1;
    this.#lastIndexInReady = this.#firstTailIndex - 1;

    // Applied entries and snapshots were committed, even if the commit index on disk is older. If
    // it lies beyond the log, whose end was lost, a leader will send it again.
    const known = Math.max(commit, applied, reader.firstIndex() - 1);
    this.commit = LogIndex(Math.min(known, reader.lastIndex()));

    assert(applied >= reader.firstIndex() - 1, "the state machine is older than the log");
    assert(applied <= reader.lastIndex(), "the state machine is ahead of the log");
    this.applying = applied;
    this.applied = applied;
  }

  get first(): LogIndex {
    return this.pendingSnapshot
      ? LogIndex(this.pendingSnapshot.index + 1)
      : this.#reader.firstIndex();
  }

  get lastTerm(): Term {
    return this.term(this.last) ?? Term(0);
  }

  get hasTail(): boolean {
    return this.#tail.length > 0;
  }

  /** Term of an index in [first - 1, last]; undefined outside. */
  term(index: LogIndex): Term | undefined {
    if (index >= this.#firstTailIndex) return this.#tail[index - this.#firstTailIndex]?.term;
    if (this.pendingSnapshot) {
      return index === this.pendingSnapshot.index ? this.pendingSnapshot.term : undefined;
    }
    return this.#reader.term(index);
  }

  matches(at: { index: LogIndex; term: Term }): boolean {
    return this.term(at.index) === at.term;
  }

  /** Whether a log with this end is at least as new as ours (thesis 3.6.1). */
  isUpToDate(end: { lastIndex: LogIndex; lastTerm: Term }): boolean {
    const term = this.lastTerm;
    return end.lastTerm > term || (end.lastTerm === term && end.lastIndex >= this.last);
  }

  /**
   * Highest index at or below `at.index` whose term is at most `at.term`: the last place where two
   * logs may agree. Stops at the index before `first`, with term 0 if that is unknown.
   */
  lastAtOrBelow(at: { index: LogIndex; term: Term }): { index: LogIndex; term: Term } {
    let index = Math.min(at.index, this.last);
    for (; index > 0; index--) {
      const term = this.term(LogIndex(index));
      if (term === undefined) return { index: LogIndex(index), term: Term(0) };
      if (term <= at.term) return { index: LogIndex(index), term };
    }
    return { index: LogIndex(0), term: Term(0) };
  }

  /** Entries of [from, to), limited to `bytesMax` of data but at least one entry. */
  entries(range: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[] {
    const { from, to, bytesMax } = range;
    if (from >= to) return [];
    if (from >= this.#firstTailIndex) return this.#tailEntries(range);

    const stableTo = LogIndex(Math.min(to, this.#firstTailIndex));
    const stable = this.#reader.entries({ from, to: stableTo, bytesMax });
    if (stable.length < stableTo - from || to === stableTo) return stable;

    const bytesLeft = bytesMax - dataBytes(stable);
    if (bytesLeft <= 0) return stable;
    const rest = this.#tailEntries({ from: stableTo, to, bytesMax: bytesLeft });
    return dataBytes(rest) > bytesLeft ? stable : [...stable, ...rest];
  }

  #tailEntries({
    from,
    to,
    bytesMax,
  }: {
    from: LogIndex;
    to: LogIndex;
    bytesMax: number;
  }): Entry[] {
    const start = from - this.#firstTailIndex;
    const end = to - this.#firstTailIndex;
    let bytes = 0;
    for (let i = start; i < end; i++) {
      bytes += this.#tail[i]?.data.length ?? 0;
      if (bytes > bytesMax) return this.#tail.slice(start, Math.max(i, start + 1));
    }
    return this.#tail.slice(start, end);
  }

  /** Appends a leader's own entry. */
  push(entry: Entry): void {
    assert(entry.index === this.last + 1, "a leader only appends");
    this.#tail.push(entry);
    this.last = entry.index;
  }

  /** Replaces the log from the first of `entries` on. They must be contiguous and not empty. */
  replaceFrom(entries: readonly Entry[]): void {
    const first = entries[0]?.index ?? failWithoutEntries();
    assert(first > this.commit, "a committed entry never changes");
    assert(first <= this.last + 1, "the log has no gaps");

    const keep = first - this.#firstTailIndex;
    if (keep >= 0) {
      this.#tail.length = keep;
      for (const entry of entries) this.#tail.push(entry);
    } else {
      this.#tail = entries.slice();
      this.#firstTailIndex = first;
    }

    this.last = LogIndex(first + entries.length - 1);
    this.#lastIndexInReady = Math.min(this.#lastIndexInReady, first - 1);
  }

  /** Replaces the whole log with this snapshot. */
  restore(meta: SnapshotMeta): void {
    assert(meta.index > this.commit, "a snapshot never reverts a commit");
    this.pendingSnapshot = meta;
    this.#snapshotReady = false;
    this.#tail = [];
    this.#firstTailIndex = meta.index + 1;
    this.#lastIndexInReady = meta.index;
    this.last = meta.index;
    this.commit = meta.index;
    this.applying = meta.index;
  }

  /** @returns false if the commit index did not move. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.commit) return false;
    assert(index <= this.last, "only what is in the log can be committed");
    this.commit = index;
    return true;
  }

  /** The tail and the snapshot for a Ready; both stay here until `handedOver`. */
  handOver(): { readonly entries: readonly Entry[]; readonly snapshot: SnapshotMeta | undefined } {
    this.#lastIndexInReady = this.last;
    this.#snapshotReady = this.pendingSnapshot !== undefined;
    return {
      entries: this.#tail.length === 0 ? noEntries : this.#tail.slice(),
      snapshot: this.pendingSnapshot,
    };
  }

  /** Drops the Ready's entries, which the reader now holds, unless they were replaced meanwhile. */
  handedOver(): void {
    if (this.#snapshotReady) this.pendingSnapshot = undefined;
    this.#snapshotReady = false;

    const count = this.#lastIndexInReady - this.#firstTailIndex + 1;
    if (count <= 0) return;
    if (count === this.#tail.length) this.#tail = [];
    else this.#tail.splice(0, count);
    this.#firstTailIndex += count;
  }

  /** Next committed entries up to `last`, for the caller to apply. */
  takeCommitted({ last, bytesMax }: { last: LogIndex; bytesMax: number }): readonly Entry[] {
    if (last <= this.applying) return noEntries;
    const from = LogIndex(this.applying + 1);
    const entries = this.entries({ from, to: LogIndex(last + 1), bytesMax });
    this.applying = LogIndex(this.applying + entries.length);
    return entries;
  }

  /** Visits all entries after `after`, in order. */
  scan(after: LogIndex, visit: (entry: Entry) => void): void {
    let from = LogIndex(after + 1);
    while (from <= this.last) {
      const some = this.entries({ from, to: LogIndex(this.last + 1), bytesMax: scanBytes });
      for (const entry of some) visit(entry);
      from = LogIndex(from + some.length);
    }
  }

  appliedTo(index: LogIndex): void {
    assert(index <= this.applying, "only committed entries are applied");
    this.applied = LogIndex(Math.max(this.applied, index));
  }
}

export type LogView = Readonly<Pick<EntryLog, "first" | "last" | "commit" | "term" | "entries">>;

/** Data bytes per read while the whole log is scanned. */
const scanBytes = 1024 * 1024;

export const noEntries: readonly Entry[] = Object.freeze([]);

/** Total data bytes: the measure of every limit in this module. */
export function dataBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}

function failWithoutEntries(): never {
  assert(false, "no entries to put into the log");
}
