// The rows that a deletion or put replaced, for callers that request them. Those of a long deletion,
// and those beyond the allowance of a write, are read in steps while other work continues. Their
// history is kept until they are read or no longer needed.

import { errTimeoutLeaderFail } from "../../base/errors.ts";
import type { SlotList } from "./deletedKeys.ts";
import type { KeyVersion } from "./keyHistory.ts";
import type { ReadBudget } from "./readBudget.ts";
import { wantedRowsMax } from "./rows.ts";
import type { StoreState } from "./state.ts";

interface Unread {
  readonly state: StoreState;
  /** In ascending order of keys. */
  readonly slots: SlotList | readonly number[];
  /** Revision of the first change; the others follow with consecutive sub-revisions. */
  readonly main: number;
  readonly sub: number;
  readonly release: () => void;
  next: number;
  /** The rows before this position were asked for. */
  wantedEnd: number;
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
    if (this.#slots !== undefined) this.#slots.push(slot);
    else if (
      this.#allowance !== undefined &&
      (mayWait(state, slot) || !this.#allowance.takeKeys(1))
    ) {
      this.#slots = [slot];
      this.addLong(state, this.#slots, change);
    } else {
      const row = state.rows.read(state.index.main(slot), state.index.sub(slot));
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
    this.#unread = { state, slots, ...first, release, next: 0, wantedEnd: 0 };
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
    const { state, slots } = unread;
    if (state.isReplaced) {
      this.close();
      throw errTimeoutLeaderFail;
    }
    const { isCold, waitCount } = state.rows;
    if (isCold && unread.next >= unread.wantedEnd && wantRows(unread)) return 0;
    const end = Math.min(isCold ? unread.wantedEnd : slots.length, unread.next + rowsMax);
    let bytes = 0;
    for (
      ;
      unread.next < end && bytes < bytesMax && state.rows.waitCount === waitCount;
      unread.next++
    ) {
      const version = versionAt(unread, unread.next);
      if (version === undefined) continue;
      const row = state.rows.readInBulk(version.modified, version.sub);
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

const mayWait = ({ rows, index }: StoreState, slot: number): boolean =>
  rows.isCold && !rows.isAtHand(index.main(slot), index.sub(slot));

const versionAt = ({ state, slots, main, sub }: Unread, at: number): KeyVersion | undefined =>
  state.index.before(slots.at(at) ?? 0, { main, sub: sub + at });

/** @returns whether any of the next rows must be fetched. */
function wantRows(unread: Unread): boolean {
  unread.wantedEnd = Math.min(unread.slots.length, unread.next + wantedRowsMax);
  let hasWanted = false;
  for (let at = unread.next; at < unread.wantedEnd; at++) {
    const version = versionAt(unread, at);
    if (version !== undefined && unread.state.rows.want(version.modified, version.sub))
      hasWanted = true;
  }
  return hasWanted;
}
