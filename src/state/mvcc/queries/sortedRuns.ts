// Sorts matches that arrive in steps: those of one step form a sorted run, and the runs are merged
// while matches are taken. Runs consist of plain numbers and bytes, so the garbage collector sees a
// million matches as a few hundred objects.
import { compareBytes, emptyBytes, totalBytes } from "../../../base/bytes.ts";
import { MergedRuns, type Run } from "../../../base/collections/mergedRuns.ts";
import { rowValue } from "../../../protocol/proto/row.ts";

/**
 * This is a class because V8 allocates literals slowly once a field has held both small integers
 * and doubles.
 */
export class Match {
  /** Sort key; for values, a number made from their first bytes. */
  readonly rank: number;
  /** Matches that are otherwise equal are in ascending order of this number. */
  readonly tieBreaker: number;
  /** The key keeps its slot as long as the revision of the range can be read. */
  readonly slot: number;
  /** The row is empty unless rows are sorted by value. */
  readonly row: Uint8Array;

  constructor(rank: number, place: number, slot: number, row = emptyBytes) {
    this.rank = rank;
    this.tieBreaker = place;
    this.slot = slot;
    this.row = row;
  }
}

const rankedBytes = 6;

/** The first bytes of a value as a number, which sorts like those bytes. */
export function computeRank(value: Uint8Array): number {
  let rank = 0;
  for (let i = 0; i < rankedBytes; i++) rank = rank * 256 + (value[i] ?? 0);
  return rank;
}

export class SortedRuns {
  readonly #isDescending: boolean;
  readonly #runs = new MergedRuns<Match>((a, b) => this.compare(a, b));
  #count = 0;
  #bytes = 0;

  constructor(isDescending: boolean) {
    this.#isDescending = isDescending;
  }

  /** The number of matches that have not been taken. */
  get count(): number {
    return this.#count;
  }

  /** The size of the remaining matches' rows. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Adds the matches of one step, a few hundred or thousand, and sorts the array in place. */
  add(matches: Match[]): void {
    if (matches.length === 0) return;
    matches.sort((a, b) => this.compare(a, b));
    this.#count += matches.length;
    for (const { row } of matches) this.#bytes += row.length;
    this.#runs.add(new PackedRun(matches));
  }

  /** Returns the next match in order, or undefined if all were taken. */
  take(): Match | undefined {
    const next = this.#runs.take();
    if (next === undefined) return undefined;
    this.#count--;
    this.#bytes -= next.row.length;
    return next;
  }

  /**
   * Negative if `a` comes first. Equal ranks stay in the order of keys; etcd does not specify this.
   */
  compare(a: Match, b: Match): number {
    const order = a.rank - b.rank || compareRows(a.row, b.row);
    if (order === 0) return a.tieBreaker - b.tieBreaker;
    return this.#isDescending ? -order : order;
  }
}

function compareRows(a: Uint8Array, b: Uint8Array): number {
  return a.length === 0 ? 0 : compareBytes(rowValue(a), rowValue(b));
}

/** How many numbers are stored for each match. */
const fields = 4;

class PackedRun implements Run<Match> {
  /** Each match's rank, tie-breaker, slot, and the end of its row. */
  readonly #numbers: Float64Array;
  readonly #rows: ArrayBuffer;
  #at = 0;
  next: Match;

  /** @param matches must be sorted and not empty. */
  constructor(matches: readonly Match[]) {
    this.#numbers = new Float64Array(fields * matches.length);
    const bytes = totalBytes(matches.map(({ row }) => row));
    this.#rows = new ArrayBuffer(bytes);

    const rows = new Uint8Array(this.#rows);
    let end = 0;
    for (const [at, { rank, tieBreaker: place, slot, row }] of matches.entries()) {
      if (row.length > 0) rows.set(row, end);
      end += row.length;
      this.#numbers.set([rank, place, slot, end], fields * at);
    }

    this.next = this.#unpackMatch();
  }

  /** @returns false if nothing is left. */
  advance(): boolean {
    this.#at++;
    if (fields * this.#at >= this.#numbers.length) return false;
    this.next = this.#unpackMatch();
    return true;
  }

  #unpackMatch(): Match {
    const from = fields * this.#at;
    const rowFrom = this.#at === 0 ? 0 : this.#number(from - 1);
    const row = new Uint8Array(this.#rows, rowFrom, this.#number(from + 3) - rowFrom);
    return new Match(this.#number(from), this.#number(from + 1), this.#number(from + 2), row);
  }

  #number(at: number): number {
    return this.#numbers[at] ?? 0;
  }
}
