// The state that the records of a log add up to. Replay and live writes change it through the same
// methods.
import { LogIndex, noMember, Term } from "../../base/brand.ts";
import type { HardState, RepairFloor, SnapshotMeta } from "../../raft/types.ts";
import { EntryIndex, type EntryLocation } from "./entryIndex.ts";
import type { LogSummary } from "./record.ts";

export const noHardState: HardState = { term: Term(0), vote: noMember, commit: LogIndex(0) };

/** Why an entry does not fit the log. */
export type EntryRejection = "gap" | "termBackwards";

export class LogState {
  hardState: HardState = noHardState;
  base: SnapshotMeta;
  /** The repair floor, while acknowledged entries are missing. */
  repair: RepairFloor | undefined;
  readonly entries = new EntryIndex();
  /** Highest live entry index in each segment. */
  readonly #indexMax = new Map<number, number>();

  constructor(base: SnapshotMeta) {
    this.base = base;
    this.entries.reset(base.index + 1);
  }

  get lastIndex(): number {
    return this.entries.next - 1;
  }

  /**
   * Summary of the log for the head of a batch; see record.ts.
   * @param newest the batch's last entry, which is not appended yet.
   */
  summary(newest?: RepairFloor): LogSummary {
    const { hardState, repair } = this;
    const end = newest ?? {
      index: LogIndex(this.lastIndex),
      term: this.term(this.lastIndex) ?? Term(0),
    };
    return {
      term: hardState.term,
      vote: hardState.vote,
      last: repair === undefined ? end : upperBound(end, repair),
      isRepairing: repair !== undefined,
    };
  }

  /** Term at `index`, including the base's; undefined outside the log. */
  term(index: number): Term | undefined {
    if (index === this.base.index) return this.base.term;
    if (index < this.entries.first || index >= this.entries.next) return undefined;
    return Term(this.entries.terms.at(index));
  }

  /** Adds the entry in place of everything from its index on. */
  append(index: number, term: number, place: EntryLocation): EntryRejection | undefined {
    const { entries, base } = this;
    const empty = entries.next === entries.first;
    if (index <= base.index || (index > entries.next && !empty)) return "gap";

    // The first remaining segment may start anywhere in the log, even with entries that replace
    // each other. `gapIndex` checks the result at the end.
    if (empty || index < entries.first) entries.reset(index);
    if (term < (this.term(index - 1) ?? 0)) return "termBackwards";

    if (index < entries.next) this.#truncateFrom(index);
    entries.push(term, place);
    this.#indexMax.set(place.sequence, index);
    return undefined;
  }

  /** Replaces all entries by a snapshot. */
  reset(base: SnapshotMeta): void {
    this.base = base;
    this.entries.reset(base.index + 1);
    this.#indexMax.clear();
  }

  /** Removes entries up to the base's index; later ones stay. */
  trim(base: SnapshotMeta): void {
    if (base.index < this.base.index) return;
    this.base = base;
    if (base.index >= this.lastIndex) this.entries.reset(base.index + 1);
    else this.entries.dropBefore(base.index + 1);
  }

  /** First index of the entries if they do not follow the base; undefined if they do. */
  gapIndex(): number | undefined {
    return this.entries.first > this.base.index + 1 ? this.entries.first : undefined;
  }

  /** Whether the segment holds no entry after the base. */
  isObsolete(sequence: number): boolean {
    return (this.#indexMax.get(sequence) ?? 0) <= this.base.index;
  }

  forgetSegment(sequence: number): void {
    this.#indexMax.delete(sequence);
  }

  #truncateFrom(index: number): void {
    this.entries.truncateFrom(index);
    for (const [sequence, max] of this.#indexMax) {
      if (max >= index) this.#indexMax.set(sequence, index - 1);
    }
  }
}

/** Replay checks the entries against the index in a head, so each field has its own maximum. */
function upperBound(a: RepairFloor, b: RepairFloor): RepairFloor {
  return {
    index: LogIndex(Math.max(a.index, b.index)),
    term: Term(Math.max(a.term, b.term)),
  };
}
