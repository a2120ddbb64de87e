// The durable content of one member's disk, tracked independently of what its log reports.
import { LogIndex, noMember, Term } from "../../base/brand.ts";
import type { HardState, RepairFloor } from "../../raft/types.ts";
import type { LogWrite, RaftLog } from "../../storage/wal/log.ts";

export class DurableRecord {
  wasRolledBack = false;
  /**
   * Whether a restart would find a repair floor. The write that removes it may not be synced yet.
   */
  hasRepairFloor = false;

  /** Everything up to here is in a snapshot or in the store. */
  #base = 0;
  #baseTerm = Term(0);
  /** The terms of the entries after `#base`. */
  #terms: Term[] = [];
  /** Entries that were acknowledged before the disk was damaged. A leader may still count them. */
  #lost = new Map<number, Term>();
  #hardState: HardState = { term: Term(0), vote: noMember, commit: LogIndex(0) };
  #rolledBackPosition: RepairFloor | undefined;

  /** The end of the log before a rollback, until the log or its repair floor covers it again. */
  get forgotten(): RepairFloor | undefined {
    return this.#rolledBackPosition;
  }

  get end(): RepairFloor {
    return { index: LogIndex(this.lastIndex), term: this.#terms.at(-1) ?? this.#baseTerm };
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  get lastIndex(): number {
    return this.#base + this.#terms.length;
  }

  /** Whether the entry is in the log or the store, or was in the log until the disk was damaged. */
  holds(index: LogIndex, term: Term): boolean {
    if (index <= this.#base || this.#lost.get(index) === term) return true;
    return this.#terms[index - this.#base - 1] === term;
  }

  /** Records that a save has become durable. Saves must be reported in order. */
  saved({ hardState, entries, snapshot, repair, repaired }: LogWrite): void {
    if (repair !== undefined) this.hasRepairFloor = true;
    else if (repaired) this.hasRepairFloor = false;
    if (hardState !== undefined) this.#hardState = hardState;
    if (snapshot !== undefined) {
      this.#base = snapshot.index;
      this.#baseTerm = snapshot.term;
      this.#terms = [];
    }

    const [first] = entries;
    if (first !== undefined) this.#terms.length = first.index - this.#base - 1;
    for (const { term } of entries) this.#terms.push(term);
    this.#checkRecovered(repair);
  }

  /** Records the whole log as durable, as it is after a crash or an operation that syncs. */
  reload(log: RaftLog): void {
    this.#hardState = log.initialState().hardState;
    this.hasRepairFloor = log.initialState().repair !== undefined;

    this.#base = log.base().index;
    this.#baseTerm = log.base().term;
    this.#terms = [];
    for (let index = this.#base + 1; index <= log.lastIndex(); index++) {
      this.#terms.push(log.term(LogIndex(index)) ?? Term(0));
    }
    this.#checkRecovered(log.initialState().repair);
  }

  /** The disk is about to return to an earlier state. */
  onRollback(): void {
    this.onDamage();
    this.wasRolledBack = true;
    this.#rolledBackPosition = this.end;
  }

  #checkRecovered(floor: RepairFloor | undefined): void {
    const lost = this.#rolledBackPosition;
    if (lost === undefined) return;

    const covers = ({ index, term }: RepairFloor): boolean =>
      term > lost.term || (term === lost.term && index >= lost.index);
    if (covers(floor ?? this.end)) this.#rolledBackPosition = undefined;
  }

  /** The disk is about to lose some of what it holds. */
  onDamage(): void {
    for (const [i, term] of this.#terms.entries()) this.#lost.set(this.#base + i + 1, term);
  }
}
