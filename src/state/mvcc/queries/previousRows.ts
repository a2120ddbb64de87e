// The rows that a deletion or put replaced, for callers that request them. Those of a long
// deletion, and those beyond the budget of a write, are read in steps while other work continues.
// Their history is kept until they are read or no longer needed.

import type { SlotList } from "../deletedKeys.ts";
import type { KeyVersion } from "../index/keyHistory.ts";
import type { RowCursor, RowSink, StepBounds } from "../rows/rowCursor.ts";
import type { StoreState } from "../state.ts";
import type { ReadBudget } from "./readBudget.ts";
import type { HeldRows, RowSource, RowSteps } from "./rowSource.ts";

interface Changes {
  readonly state: StoreState;
  /** The changed slots, in ascending order of keys. */
  readonly slots: SlotList | readonly number[];
  /** Revision of the first change; the others follow with consecutive sub-revisions. */
  readonly main: number;
  readonly sub: number;
}

export class PreviousRows {
  /** The rows that were read immediately. */
  readonly rows: Uint8Array[] = [];
  readonly #budget: ReadBudget | undefined;
  #later: Changes | undefined;
  /** The slots of `#later`, if they are added one by one. */
  #slots: number[] | undefined;

  constructor(budget?: ReadBudget) {
    this.#budget = budget;
  }

  /** Adds a living key just before its change. The changes must be consecutive. */
  add(
    state: StoreState,
    slot: number,
    change: { readonly main: number; readonly sub: number },
  ): void {
    const main = state.index.main(slot);
    const sub = state.index.sub(slot);
    if (this.#slots !== undefined) {
      this.#slots.push(slot);
      return;
    }

    const budget = this.#budget;
    const mustReadLater =
      budget !== undefined && (state.rows.mayWait(main, sub) || !budget.takeKeys(1));
    if (mustReadLater) {
      this.#slots = [slot];
      this.addLong(state, this.#slots, change);
    } else {
      const row = state.rows.read(main, sub);
      budget?.noteBytes(row.length);
      this.rows.push(row);
    }
  }

  /** Adds a long deletion, which must be the only one. */
  addLong(
    state: StoreState,
    slots: Changes["slots"],
    first: { readonly main: number; readonly sub: number },
  ): void {
    this.#later = { state, slots, ...first };
  }

  /** Call it after the last change. Returns all rows, or undefined if `rows` is complete. */
  hold(): HeldRows | undefined {
    const changes = this.#later;
    const rows = this.rows;
    if (changes === undefined) return undefined;

    const { state, slots, main } = changes;
    const source: RowSource = {
      isLost: () => state.isReplaced,
      hold: (response) => state.holds.hold(main - 1, response),
      open: () => new PreviousRowSteps(changes, [...rows]),
    };
    const keysToVisit = rows.length + slots.length;
    return { source, steps: source.open(), keysToVisit, release: source.hold() };
  }
}

class PreviousRowSteps implements RowSteps {
  readonly #cursor: RowCursor;
  readonly #changes: Changes;
  readonly #earlierRows: Uint8Array[];
  #next = 0;

  /** @param earlierRows precede those of the changes. It takes ownership of the array. */
  constructor(changes: Changes, earlierRows: Uint8Array[]) {
    this.#changes = changes;
    this.#earlierRows = earlierRows;
    this.#cursor = changes.state.rows.cursor((list) => {
      for (let at = this.#next; at < changes.slots.length; at++) {
        if (!list(this.#versionAt(at))) return;
      }
    });
  }

  wantRows(): boolean {
    return this.#cursor.wantRows();
  }

  step(bounds: StepBounds, rows: RowSink): boolean {
    const cursor = this.#cursor;
    const { length } = this.#changes.slots;
    for (const row of this.#earlierRows.splice(0)) rows.push(row);

    cursor.beginStep(bounds);
    for (; this.#next < length && !cursor.isStepOver; this.#next++) {
      cursor.advance();
      const version = this.#versionAt(this.#next);
      if (version !== undefined) cursor.readInto(rows, version.modified, version.sub);
    }
    return this.#next < length;
  }

  #versionAt(at: number): KeyVersion | undefined {
    const { state, slots, main, sub } = this.#changes;
    return state.index.before(slots.at(at) ?? 0, { main, sub: sub + at });
  }
}
