// The rows that a deletion or put replaced, for callers that request them. Those of a long deletion,
// and those beyond the allowance of a write, are read in steps while other work continues. Their
// history is kept until they are read or no longer needed.

import { errTimeoutLeaderFail } from "../../base/errors.ts";
import type { SlotList } from "./deletedKeys.ts";
import type { KeyVersion } from "./keyHistory.ts";
import type { ReadBudget } from "./readBudget.ts";
import type { RowCursor } from "./rowCursor.ts";
import type { StoreState } from "./state.ts";

interface Unread {
  readonly state: StoreState;
  /** In ascending order of keys. */
  readonly slots: SlotList | readonly number[];
  /** Revision of the first change; the others follow with consecutive sub-revisions. */
  readonly main: number;
  readonly sub: number;
  readonly release: () => void;
  readonly cursor: RowCursor;
  next: number;
}

export class PreviousRows {
  readonly rows: Uint8Array[] = [];
  readonly #allowance: ReadBudget | undefined;
  #unread: Unread | undefined;
  /** The slots of `#unread`, if they are added one by one. */
  #slots: number[] | undefined;

  constructor(allowance?: ReadBudget) {
    this.#allowance = allowance;
  }

  /** Whether `rows` is complete. */
  get isRead(): boolean {
    return this.#unread === undefined;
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
      this.#allowance !== undefined &&
      (state.rows.mayWait(main, sub) || !this.#allowance.takeKeys(1))
    ) {
      this.#slots = [slot];
      this.addLong(state, this.#slots, change);
    } else {
      const row = state.rows.read(main, sub);
      this.#allowance?.noteBytes(row.length);
      this.rows.push(row);
    }
  }

  /** Adds a long deletion, which must be the only one. */
  addLong(
    state: StoreState,
    slots: Unread["slots"],
    first: { readonly main: number; readonly sub: number },
  ): void {
    const release = state.holds.hold(first.main - 1);
    const cursor = state.rows.cursor((list) => {
      for (let at = unread.next; at < slots.length; at++) if (!list(versionAt(unread, at))) return;
    });
    const unread: Unread = { state, slots, ...first, release, cursor, next: 0 };
    this.#unread = unread;
  }

  /** See `RowCursor.wantRows`. */
  wantRows(): boolean {
    return this.#unread?.cursor.wantRows() === true;
  }

  /**
   * Reads more rows, up to one of the limits.
   *
   * @returns the size of these rows.
   * @throws {EtcdError} if the state was replaced in the meantime, so that the rows can no longer
   * be found.
   */
  read(rowsMax: number, bytesMax: number): number {
    const unread = this.#unread;
    if (unread === undefined) return 0;
    const { state, slots, cursor } = unread;
    if (state.isReplaced) {
      this.close();
      throw errTimeoutLeaderFail;
    }
    cursor.beginStep({ keys: rowsMax, rows: rowsMax, bytes: bytesMax });
    let bytes = 0;
    for (; unread.next < slots.length && !cursor.isStepOver; unread.next++) {
      cursor.advance();
      const version = versionAt(unread, unread.next);
      if (version === undefined) continue;
      const row = cursor.read(version.modified, version.sub);
      bytes += row.length;
      this.rows.push(row);
    }
    if (unread.next === slots.length) this.close();
    return bytes;
  }

  /** Ends the reading and releases the history. */
  close(): void {
    this.#unread?.release();
    this.#unread = undefined;
  }
}

const versionAt = ({ state, slots, main, sub }: Unread, at: number): KeyVersion | undefined =>
  state.index.before(slots.at(at) ?? 0, { main, sub: sub + at });
