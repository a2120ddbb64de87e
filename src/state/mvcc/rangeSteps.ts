// Reads a range at one revision in steps, with writes in between. In the order of keys, each step
// returns rows; with another order, rows follow after all keys were visited. The caller must hold
// the revision (revisionHolds.ts).
import { copyOf } from "../../base/bytes.ts";
import { rowValue, withoutValue } from "../../protocol/proto/row.ts";
import type { KeyVersion } from "./keyHistory.ts";
import { hasFilter, keyRange, Order, passes, type RangeQuery, Target } from "./rangeQuery.ts";
import { wantedRowsMax } from "./rows.ts";
import type { KeyBounds } from "./sortedKeys.ts";
import { Match, rankOf } from "./sortedRuns.ts";
import type { StoreState } from "./state.ts";
import { TopResults } from "./topResults.ts";

/** Limits of one step. It ends when it reaches any of them. */
export interface StepBounds {
  /** Keys visited. */
  readonly keys: number;
  /** Rows read or sorted. */
  readonly rows: number;
  /** Bytes of rows read. */
  readonly bytes: number;
}

export class RangeSteps {
  readonly #state: StoreState;
  readonly #query: RangeQuery;
  readonly #revision: number;
  readonly #subRevisionEnd: number | undefined;
  readonly #range: KeyBounds;
  readonly #rowsMax: number;
  readonly #hasFilter: boolean;
  /** Undefined if the response is in the order of keys. */
  readonly #topResults: TopResults | undefined;
  /** Number of matching keys after which only counting is left. */
  readonly #matchingKeysMax: number;
  /** Whether the keys were counted at the start. */
  readonly #wasCountedAtStart: boolean;
  #count: number;
  #matched = 0;
  #returnedCount = 0;
  /** Key at which the next step continues; undefined if nothing relevant is left. */
  #nextKey: Uint8Array | undefined;
  /** Counted within a step. */
  #rowsRead = 0;
  #bytesRead = 0;
  /** `Rows.waitCount` at the start of the step. */
  #waitCount = 0;
  /** Keys from `#nextKey` on whose rows were asked for. */
  #wantedKeys = 0;
  /** The next sorted results, whose rows were asked for; the first one is last. */
  readonly #wantedResults: Match[] = [];

  /**
   * @param revision must not be compacted or in the future.
   * @param subEnd within a transaction: its changes from this sub revision on are not seen.
   */
  constructor(state: StoreState, query: RangeQuery, revision: number, subEnd?: number) {
    const { limit, sortOrder } = query;
    this.#state = state;
    this.#query = query;
    this.#revision = revision;
    this.#subRevisionEnd = subEnd;
    this.#range = keyRange(query.key, query.rangeEnd);
    this.#nextKey = this.#range.from;
    this.#rowsMax = query.countOnly ? 0 : limit > 0 ? limit : Number.POSITIVE_INFINITY;
    this.#hasFilter = hasFilter(query);
    this.#wasCountedAtStart = revision === state.revision;
    this.#count = this.#wasCountedAtStart ? state.index.countAlive(this.#range) : 0;
    const isDown = sortOrder === Order.descend;
    const isByKey = query.countOnly || (query.sortTarget === Target.key && !isDown);
    // As in etcd, order NONE with a target other than KEY applies the limit before sorting.
    const isCut = isByKey || (sortOrder === Order.none && !this.#hasFilter);
    this.#matchingKeysMax = isCut ? this.#rowsMax + 1 : Number.POSITIVE_INFINITY;
    if (!isByKey) this.#topResults = new TopResults({ isDown, limit: this.#rowsMax });
  }

  /** Living keys in the whole range; correct after the last step. */
  get count(): number {
    return this.#count;
  }

  /** Whether the limit left out some rows; correct after the last step. */
  get more(): boolean {
    return !this.#query.countOnly && this.#matched > this.#rowsMax;
  }

  /** Bytes of rows that were read for sorting and will all be returned. */
  get waitingBytes(): number {
    const returnsAll = !this.#query.keysOnly && this.#matched <= this.#rowsMax;
    return returnsAll ? (this.#topResults?.bytes ?? 0) : 0;
  }

  /**
   * @param rows receives the rows of this step.
   * @returns false if everything was read.
   */
  step(bounds: StepBounds, rows: Uint8Array[]): boolean {
    this.#rowsRead = 0;
    this.#bytesRead = 0;
    this.#waitCount = this.#state.rows.waitCount;
    if (this.#state.rows.isCold && this.#wantedKeys <= 0 && this.wantRows()) return true;
    const best = this.#topResults;
    if (best?.needsPruning === true) best.pick(bounds.rows);
    else if (this.#nextKey !== undefined) this.#scan(this.#nextKey, bounds, rows);
    else if (best !== undefined) return this.#tell(best, bounds, rows);
    return this.#nextKey !== undefined || best !== undefined;
  }

  /**
   * Asks for the rows that the next steps will read while they visit the keys.
   * @returns whether any must be fetched.
   */
  wantRows(): boolean {
    const { index, rows } = this.#state;
    const isSorted = this.#topResults !== undefined;
    if (this.#nextKey === undefined || (isSorted && this.#query.sortTarget !== Target.value))
      return false;
    let rowsLeft = (isSorted ? this.#matchingKeysMax : this.#rowsMax) - this.#matched;
    let hasWanted = false;
    this.#wantedKeys = 0;
    index.visit({ from: this.#nextKey, to: this.#range.to }, (slot) => {
      const version = rowsLeft > 0 ? this.#versionOf(slot) : undefined;
      if (version !== undefined && (!this.#hasFilter || passes(this.#query, version))) {
        rowsLeft--;
        hasWanted = rows.want(version.modified, version.sub) || hasWanted;
      }
      this.#wantedKeys++;
      return rowsLeft > 0 && this.#wantedKeys < wantedRowsMax;
    });
    // After the last row, keys are only counted.
    if (rowsLeft <= 0) this.#wantedKeys = Number.POSITIVE_INFINITY;
    return hasWanted;
  }

  #versionOf(slot: number): KeyVersion | undefined {
    const { index } = this.#state;
    return this.#subRevisionEnd === undefined
      ? index.at(slot, this.#revision)
      : index.before(slot, { main: this.#revision, sub: this.#subRevisionEnd });
  }

  #scan(from: Uint8Array, bounds: StepBounds, rows: Uint8Array[]): void {
    const { index } = this.#state;
    const matches: Match[] = [];
    const keysMax = this.#wantedKeys > 0 ? Math.min(bounds.keys, this.#wantedKeys) : bounds.keys;
    let seen = 0;
    this.#nextKey = undefined;
    index.visit({ from, to: this.#range.to }, (slot) => {
      if (this.#wasCountedAtStart && this.#matched >= this.#matchingKeysMax) return false;
      if (seen === keysMax || this.#isFull(bounds)) {
        this.#nextKey = copyOf(index.key(slot));
        return false;
      }
      seen++;
      const version = this.#versionOf(slot);
      if (version !== undefined) this.#take(version, rows, matches);
      return true;
    });
    this.#wantedKeys -= seen;
    this.#topResults?.add(matches);
  }

  #isFull({ rows, bytes }: StepBounds): boolean {
    return this.#rowsRead >= rows || this.#bytesRead >= bytes;
  }

  #take(version: KeyVersion, rows: Uint8Array[], matches: Match[]): void {
    if (!this.#wasCountedAtStart) this.#count++;
    if (this.#matched >= this.#matchingKeysMax) return;
    if (this.#hasFilter && !passes(this.#query, version)) return;
    this.#matched++;
    if (this.#topResults !== undefined) matches.push(this.#matchOf(version));
    else if (this.#matched <= this.#rowsMax)
      rows.push(this.#responseRow(this.#read(version.modified, version.sub)));
  }

  #matchOf(version: KeyVersion): Match {
    const { modified: main, sub } = version;
    const place = this.#matched;
    switch (this.#query.sortTarget) {
      case Target.version:
        return new Match(version.version, place, version);
      case Target.create:
        return new Match(version.created, place, version);
      case Target.mod:
        return new Match(main, place, version);
      case Target.value: {
        const row = this.#read(main, sub);
        return new Match(rankOf(rowValue(row)), place, version, row);
      }
      default:
        return new Match(place, place, version);
    }
  }

  /** @returns false if all rows were returned. */
  #tell(best: TopResults, bounds: StepBounds, rows: Uint8Array[]): boolean {
    const wanted = this.#wantedResults;
    while (this.#returnedCount < this.#rowsMax && !this.#isFull(bounds)) {
      if (wanted.length === 0 && this.#state.rows.isCold && this.#wantResults(best)) return true;
      const find = wanted.pop() ?? best.take();
      if (find === undefined) return false;
      this.#returnedCount++;
      const row = find.row.length > 0 ? this.#countRow(find.row) : this.#read(find.main, find.sub);
      rows.push(this.#responseRow(row));
    }
    return this.#returnedCount < this.#rowsMax;
  }

  /** @returns whether any rows of the next results must be fetched. */
  #wantResults(best: TopResults): boolean {
    const wanted = this.#wantedResults;
    const count = Math.min(wantedRowsMax, this.#rowsMax - this.#returnedCount);
    let hasWanted = false;
    while (wanted.length < count) {
      const find = best.take();
      if (find === undefined) break;
      wanted.push(find);
      if (find.row.length === 0 && this.#state.rows.want(find.main, find.sub)) hasWanted = true;
    }
    wanted.reverse();
    return hasWanted;
  }

  #responseRow(row: Uint8Array): Uint8Array {
    return this.#query.keysOnly ? withoutValue(row) : row;
  }

  #read(main: number, sub: number): Uint8Array {
    const { rows } = this.#state;
    const row = rows.readInBulk(main, sub);
    // A wait for the disk ends the step.
    if (rows.waitCount !== this.#waitCount) this.#rowsRead = Number.POSITIVE_INFINITY;
    return this.#countRow(row);
  }

  #countRow(row: Uint8Array): Uint8Array {
    this.#rowsRead++;
    this.#bytesRead += row.length;
    return row;
  }
}
