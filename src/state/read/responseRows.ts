// The rows of one operation in a long response. gRPC sends the length of a message first, so all of
// them are read to measure it. If they cannot be kept, they are read again as fast as the client
// receives them.
import { assert } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import { errLeaderChanged } from "../../base/errors.ts";
import { RowEncoder, RowsTag } from "../../protocol/proto/rowEncoder.ts";
import type { ResponseBytes } from "../mvcc/queries/responseBytes.ts";
import type { RowSource, RowSteps } from "../mvcc/queries/rowSource.ts";
import type { StepBounds } from "../mvcc/rows/rowCursor.ts";

/** A part ends with the row that reaches this size. Many clients may each hold one or two. */
const streamedPartBytesMin = 128 << 10;

/** Encoded bytes, or rows that must be read again. */
export type ResponsePart = Uint8Array | ResponseRows;

export class ResponseRows {
  /** The owner of this object must hold the source from the first reading on. */
  readonly source: RowSource;
  isMeasured = false;
  /** The total length of the encoded rows. */
  length = 0;
  rowCount = 0;
  /** The most memory that sorting needed. */
  sortBytes = 0;

  #rowBytesMax = 0;
  readonly #tag: RowsTag;
  #kept: Uint8Array[] | undefined = [];
  /** The state of the second reading. */
  #steps: RowSteps | undefined;
  #streamedBytes = 0;

  constructor(source: RowSource, tag: RowsTag = RowsTag.read) {
    this.source = source;
    this.#tag = tag;
  }

  get parts(): readonly ResponsePart[] {
    if (this.#kept !== undefined) return this.#kept;
    return this.length > 0 ? [this] : [];
  }

  /** The memory that the second reading needs. */
  get memoryBytes(): number {
    return streamedPartBytesMin + this.#rowBytesMax + this.sortBytes;
  }

  get isReadAgain(): boolean {
    return this.#streamedBytes === this.length;
  }

  /**
   * Takes one step of the first reading.
   * @throws {EtcdError} if the response becomes too large.
   */
  measure(steps: RowSteps, bounds: StepBounds, size: ResponseBytes): void {
    const encoder = new RowEncoder(this.#tag);
    this.isMeasured = !steps.step(bounds, encoder);
    this.sortBytes = Math.max(this.sortBytes, steps.sortBytes ?? 0);
    const part = encoder.finish();
    if (part.length === 0) return;

    size.add(part);
    this.#kept?.push(copyBytes(part));
    this.length += part.length;
    this.rowCount += encoder.rowCount;
    this.#rowBytesMax = Math.max(this.#rowBytesMax, encoder.rowBytesMax);
  }

  /** Frees the encoded rows, and keeps no further ones. */
  drop(): void {
    this.#kept = undefined;
  }

  /**
   * Takes one step of the second reading.
   * @returns the next encoded rows; a step may find none.
   * @throws {EtcdError} if a snapshot has replaced the store.
   */
  step(_store: unknown, bounds: StepBounds): Uint8Array {
    if (this.source.isLost()) throw errLeaderChanged;

    this.#steps ??= this.source.open();
    const encoder = new RowEncoder(this.#tag);
    const bytes = Math.min(bounds.bytes, streamedPartBytesMin);
    const hasMore = this.#steps.step({ ...bounds, bytes }, encoder);
    const part = copyBytes(encoder.finish());

    this.#streamedBytes += part.length;
    if (this.isReadAgain) this.#steps = undefined;
    else assert(hasMore && this.#streamedBytes < this.length, "a revision has the same rows twice");
    return part;
  }
}
