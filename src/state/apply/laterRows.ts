// The rows of a range whose response is too long to keep in memory. gRPC sends the length of a message
// first, so the range has been read once to measure it. It is read again at the same revision, as fast
// as the client receives it.
import { assert } from "../../base/assert.ts";
import { errLeaderChanged } from "../../base/errors.ts";
import type { RangeRequest } from "../../protocol/proto/kv.ts";
import { encodeRows } from "../../protocol/proto/rangeParts.ts";
import type { RangeSteps } from "../mvcc/rangeSteps.ts";
import type { StepBounds } from "../mvcc/rowCursor.ts";
import type { Store } from "../mvcc/store.ts";

/** A part ends with the row that reaches this size. Many clients may each hold one or two. */
const laterPartBytesMin = 128 << 10;

/** What the first reading has found. */
export interface MeasuredRows {
  /** Of all encoded rows. */
  readonly length: number;
  readonly rowBytesMax: number;
  /** The most memory that sorting needed. */
  readonly sortBytes: number;
}

export class LaterRows {
  readonly length: number;
  /** The memory that the second reading needs. */
  readonly heldBytes: number;
  readonly #store: Store;
  readonly #request: RangeRequest;
  readonly #revision: number;
  #steps: RangeSteps | undefined;
  #unreadBytes: number;

  constructor(store: Store, request: RangeRequest, revision: number, measured: MeasuredRows) {
    this.length = this.#unreadBytes = measured.length;
    this.heldBytes = laterPartBytesMin + measured.rowBytesMax + measured.sortBytes;
    this.#store = store;
    this.#request = request;
    this.#revision = revision;
  }

  get isRead(): boolean {
    return this.#unreadBytes === 0;
  }

  /**
   * Keeps the rows from being compacted. Call it in the turn that has finished the first reading.
   * @returns a function that ends the hold.
   */
  hold(): () => void {
    return this.#store.hold(this.#revision);
  }

  /**
   * @returns the next encoded rows; a step may find none.
   * @throws {EtcdError} if a snapshot has replaced the store.
   */
  step(store: Store, bounds: StepBounds): Uint8Array {
    if (store !== this.#store) throw errLeaderChanged;
    this.#steps ??= store.read.steps(this.#request, this.#revision);
    const rows: Uint8Array[] = [];
    const bytes = Math.min(bounds.bytes, laterPartBytesMin);
    const hasMore = this.#steps.step({ ...bounds, bytes }, rows);
    const part = encodeRows(rows);
    this.#unreadBytes -= part.length;
    assert(
      this.#unreadBytes >= 0 && (hasMore || this.isRead),
      "a revision has the same rows twice",
    );
    if (this.isRead) this.#steps = undefined;
    return part;
  }
}
