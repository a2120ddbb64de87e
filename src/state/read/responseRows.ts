// The rows of a response that is too long to keep in memory. gRPC sends the length of a message first, so
// the rows have been read once to measure it. They are read again as fast as the client receives them.
import { assert } from "../../base/assert.ts";
import { errLeaderChanged } from "../../base/errors.ts";
import { encodeRows } from "../../protocol/proto/rangeParts.ts";
import type { RowSource, RowSteps } from "../mvcc/queries/rowSource.ts";
import type { StepBounds } from "../mvcc/rows/rowCursor.ts";

/** A part ends with the row that reaches this size. Many clients may each hold one or two. */
const streamedPartBytesMin = 128 << 10;

/** What the first reading has found. */
export class MeasuredRows {
  /** Of all encoded rows. */
  length = 0;
  rowBytesMax = 0;
  /** The most memory that sorting needed. */
  sortBytes = 0;

  /** What the second reading needs. */
  get memoryBytes(): number {
    return streamedPartBytesMin + this.rowBytesMax + this.sortBytes;
  }

  /** @param part the encoded rows. */
  add(rows: readonly Uint8Array[], part: Uint8Array): void {
    this.length += part.length;
    for (const row of rows) this.rowBytesMax = Math.max(this.rowBytesMax, row.length);
  }
}

export class StreamedRows {
  readonly length: number;
  readonly memoryBytes: number;
  /** Its owner must hold it from the first reading on. */
  readonly source: RowSource;
  readonly #encode: (rows: readonly Uint8Array[]) => Uint8Array;
  #steps: RowSteps | undefined;
  #remainingBytes: number;

  constructor(
    source: RowSource,
    measured: MeasuredRows,
    encode: (rows: readonly Uint8Array[]) => Uint8Array = encodeRows,
  ) {
    this.length = this.#remainingBytes = measured.length;
    this.memoryBytes = measured.memoryBytes;
    this.source = source;
    this.#encode = encode;
  }

  get isRead(): boolean {
    return this.#remainingBytes === 0;
  }

  /**
   * @returns the next encoded rows; a step may find none.
   * @throws {EtcdError} if a snapshot has replaced the store.
   */
  step(_store: unknown, bounds: StepBounds): Uint8Array {
    if (this.source.isLost()) throw errLeaderChanged;
    this.#steps ??= this.source.open();
    const rows: Uint8Array[] = [];
    const bytes = Math.min(bounds.bytes, streamedPartBytesMin);
    const hasMore = this.#steps.step({ ...bounds, bytes }, rows);
    const part = this.#encode(rows);
    this.#remainingBytes -= part.length;
    assert(
      this.#remainingBytes >= 0 && (hasMore || this.isRead),
      "a revision has the same rows twice",
    );
    if (this.isRead) this.#steps = undefined;
    return part;
  }
}
