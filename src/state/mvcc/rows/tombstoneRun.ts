// The tombstones of a long deletion. They are stored as a list of slots, and each row is created
// when it is needed.
import type { ByteSpan } from "../../../base/bytes.ts";
import type { SlotList } from "../deletedKeys.ts";
import type { RowRun } from "./recentRows.ts";
import { type RowPlace, RowWriter } from "./row.ts";

/** Finds the bytes of a slot's key. */
type KeyOfSlot = (slot: number) => ByteSpan;

export class TombstoneRun implements RowRun {
  readonly #slots: SlotList;
  readonly #main: number;
  readonly #keyOf: KeyOfSlot;
  readonly #writer = new RowWriter();

  /** @param slots their keys must exist as long as this object is used. */
  constructor(slots: SlotList, main: number, keyOf: KeyOfSlot) {
    this.#slots = slots;
    this.#main = main;
    this.#keyOf = keyOf;
  }

  get count(): number {
    return this.#slots.length;
  }

  get bytes(): number {
    return this.#slots.length * Uint32Array.BYTES_PER_ELEMENT;
  }

  build(position: number): RowPlace {
    const key = this.#keyOf(this.#slots.at(position));
    return this.#writer.tombstone(key, this.#main);
  }
}
