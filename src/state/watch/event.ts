// A change of one key, encoded at most twice: with and without the previous key-value.
import { rowCreateRevision } from "../../protocol/proto/row.ts";
import { isTombstone, rowOfStored } from "../mvcc/rows/row.ts";

/** Encodes an event as in a response, including the tag of its field. */
export type EncodeEvent = (
  kind: "put" | "delete",
  row: Uint8Array,
  prevRow: Uint8Array | undefined,
) => Uint8Array;

/** The row of `key` (latin1) at a revision; undefined if there was none or it is compacted. */
export type ReadRow = (key: string, revision: number) => Uint8Array | undefined;

export interface EventCoding {
  readonly encode: EncodeEvent;
  readonly readRow: ReadRow;
  /** Longer responses are fragmented for watchers that allow it. */
  readonly fragmentBytesMax: number;
}

/** Creates the event for a row of the history, with a copy of the row. */
export const createEventFromRow = (revision: number, key: string, stored: Uint8Array): KeyEvent =>
  new KeyEvent({
    revision,
    kind: isTombstone(stored) ? "delete" : "put",
    key,
    row: Buffer.from(rowOfStored(stored)),
  });

export class KeyEvent {
  readonly revision: number;
  readonly kind: "put" | "delete";
  /** The key in latin1, one character per byte. */
  readonly key: string;
  /** The encoded mvccpb.KeyValue, which never changes. */
  readonly row: Uint8Array;
  #encodedWithoutPrevKv: Uint8Array | undefined;
  #encodedWithPrevKv: Uint8Array | undefined;

  constructor(parts: {
    readonly revision: number;
    readonly kind: "put" | "delete";
    readonly key: string;
    readonly row: Uint8Array;
  }) {
    this.revision = parts.revision;
    this.kind = parts.kind;
    this.key = parts.key;
    this.row = parts.row;
  }

  /** @param prevKv whether to include the previous key-value, if there was one. */
  encoded(prevKv: boolean, coding: EventCoding): Uint8Array {
    if (prevKv) {
      this.#encodedWithPrevKv ??= this.#encodeWithPrev(coding);
      return this.#encodedWithPrevKv;
    }
    this.#encodedWithoutPrevKv ??= coding.encode(this.kind, this.row, undefined);
    return this.#encodedWithoutPrevKv;
  }

  #encodeWithPrev(coding: EventCoding): Uint8Array {
    const isCreation = this.kind === "put" && rowCreateRevision(this.row) === this.revision;
    const prevRow = isCreation ? undefined : coding.readRow(this.key, this.revision - 1);
    if (prevRow === undefined) return this.encoded(false, coding);
    return coding.encode(this.kind, this.row, prevRow);
  }
}
