// The row of a put with `ignore_value`, which refers to the value of an earlier row until the
// engine has it. A short entry can copy gigabytes, and every member must be able to apply it.
import type { LeaseId } from "../../../base/brand.ts";
import { fromLatin1 } from "../../../base/bytes.ts";
import { type RowHead, toKeyValueSpans } from "../../../protocol/proto/row.ts";
import { type RowPlace, RowWriter } from "./row.ts";

/** The memory of a copy besides its key. */
export const copyOverheadBytes = 256;

/** A row that contains the value. Successive copies of a key share this object. */
export interface ValueSource {
  main: number;
  sub: number;
  /** Whether that row is itself a copy, which only the engine has with its value. */
  isCopy: boolean;
  readonly valueBytes: number;
  readonly readValue: (source: ValueSource) => Uint8Array;
}

interface RowCopyParts {
  readonly head: RowHead;
  readonly sub: number;
  /** The key in latin1, one character per byte. */
  readonly key: string;
  readonly lease: LeaseId;
  readonly source: ValueSource;
}

export class RowCopy implements RowHead {
  readonly created: number;
  readonly main: number;
  readonly version: number;
  readonly lease: LeaseId;
  readonly source: ValueSource;
  readonly #sub: number;
  readonly #key: string;

  constructor({ head, sub, key, lease, source }: RowCopyParts) {
    this.created = head.created;
    this.main = head.main;
    this.version = head.version;
    this.lease = lease;
    this.source = source;
    this.#sub = sub;
    this.#key = key;
  }

  /** The copy's memory, plus the size of the value that is still to be written. */
  get bytes(): number {
    return copyOverheadBytes + this.#key.length + this.source.valueBytes;
  }

  /** Creates the row in memory of its own. */
  build(): RowPlace {
    const pair = toKeyValueSpans(fromLatin1(this.#key), this.source.readValue(this.source));
    return new RowWriter(0).put(this, pair, this.lease);
  }

  /** A compaction may now remove the earlier row, so later copies read this one. */
  onWritten(): void {
    this.source.main = this.main;
    this.source.sub = this.#sub;
    this.source.isCopy = true;
  }
}
