// The rows that a deletion or put replaced, for callers that request them. Those of a long deletion,
// and those beyond the budget of a write, are read in steps while other work continues. Their
// history is kept until they are read or no longer needed.

import { totalBytes } from "../../../base/bytes.ts";
import { errTimeoutLeaderFail } from "../../../base/errors.ts";
import type { SlotList } from "../deletedKeys.ts";
import type { KeyVersion } from "../index/keyHistory.ts";
import type { RowCursor, StepBounds } from "../rows/rowCursor.ts";
import type { StoreState } from "../state.ts";
import type { ReadBudget } from "./readBudget.ts";
import type { RowSource, RowSteps } from "./rowSource.ts";

interface Changes {
  readonly state: StoreState;
  /** In ascending order of keys. */
  readonly slots: SlotList | readonly number[];
  /** Revision of the first change; the others follow with consecutive sub-revisions. */
  readonly main: number;
  readonly sub: number;
}

export class PreviousRows {
  readonly rows: Uint8Array[] = [];
  /** All rows, from the first one on. Undefined if they were read at once. */
  source: RowSource | undefined;
  readonly #budget: ReadBudget | undefined;
  #deferred: { readonly steps: PreviousRowSteps; readonly release: () => void } | undefined;
  /** The slots of `#deferred`, if they are added one by one. */
  #slots: number[] | undefined;

  constructor(budget?: ReadBudget) {
    this.#budget = budget;
  }

  /** Whether `rows` is complete. */
  get isRead(): boolean {
    return this.#deferred === undefined;
  }

  /** Adds a living key just before its change. The changes must be consecutive. */
  add(
    state: StoreState,
    slot: number,
    change: { readonly main: number; readonly sub: number },
  ): void {
    const [main, sub] = [state.index.main(slot), state.index.sub(slot)];
    if (this.#slots !== undefined) this.#slots.push(slot);
    else if (
      this.#budget !== undefined &&
      (state.rows.mayWait(main, sub) || !this.#budget.takeKeys(1))
    ) {
      this.#slots = [slot];
      this.addLong(state, this.#slots, change);
    } else {
      const row = state.rows.read(main, sub);
      this.#budget?.noteBytes(row.length);
      this.rows.push(row);
    }
  }

  /** Adds a long deletion, which must be the only one. */
  addLong(
    state: StoreState,
    slots: Changes["slots"],
    first: { readonly main: number; readonly sub: number },
  ): void {
    const changes = { state, slots, ...first };
    const earlierRows = [...this.rows];
    this.source = {
      isLost: () => state.isReplaced,
      hold: (response) => state.holds.hold(first.main - 1, response),
      open: () => new PreviousRowSteps(changes, [...earlierRows]),
    };
    this.#deferred = { steps: new PreviousRowSteps(changes, []), release: this.source.hold() };
  }

  /** See `RowCursor.wantRows`. */
  wantRows(): boolean {
    return this.#deferred?.steps.cursor.wantRows() === true;
  }

  /**
   * Reads more rows, up to one of the limits.
   *
   * @returns the size of these rows.
   * @throws {EtcdError} if the state was replaced in the meantime, so that the rows can no longer
   * be found.
   */
  read(rowsMax: number, bytesMax: number): number {
    if (this.#deferred === undefined) return 0;
    if (this.source?.isLost()) {
      this.close();
      throw errTimeoutLeaderFail;
    }
    const from = this.rows.length;
    const bounds = { keys: rowsMax, rows: rowsMax, bytes: bytesMax };
    if (!this.#deferred.steps.step(bounds, this.rows)) this.close();
    return totalBytes(this.rows.slice(from));
  }

  /** Ends the reading and releases the history. */
  close(): void {
    this.#deferred?.release();
    this.#deferred = undefined;
  }
}

class PreviousRowSteps implements RowSteps {
  readonly cursor: RowCursor;
  readonly #changes: Changes;
  readonly #earlierRows: Uint8Array[];
  #next = 0;

  /** @param earlierRows precede those of the changes. It takes ownership of the array. */
  constructor(changes: Changes, earlierRows: Uint8Array[]) {
    this.#changes = changes;
    this.#earlierRows = earlierRows;
    this.cursor = changes.state.rows.cursor((list) => {
      for (let at = this.#next; at < changes.slots.length; at++)
        if (!list(this.#versionAt(at))) return;
    });
  }

  step(bounds: StepBounds, rows: Uint8Array[]): boolean {
    const { cursor } = this;
    const { length } = this.#changes.slots;
    for (const row of this.#earlierRows.splice(0)) rows.push(row);
    cursor.beginStep(bounds);
    for (; this.#next < length && !cursor.isStepOver; this.#next++) {
      cursor.advance();
      const version = this.#versionAt(this.#next);
      if (version !== undefined) rows.push(cursor.read(version.modified, version.sub));
    }
    return this.#next < length;
  }

  #versionAt(at: number): KeyVersion | undefined {
    const { state, slots, main, sub } = this.#changes;
    return state.index.before(slots.at(at) ?? 0, { main, sub: sub + at });
  }
}
