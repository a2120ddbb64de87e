// The response to a write with very many or large rows, from `prev_kv` or the ranges of a txn. The rows
// are read and encoded in steps after the write.

import { type EtcdError, errCanceled, errResponseTooLarge } from "../../base/errors.ts";
import type { ReadCompletion } from "../../member/service.ts";
import { encodeDeletedRows, encodeRows, type RowParts } from "../../protocol/proto/rangeParts.ts";
import { closeUnread, type OpOutcome, type Outcome, unreadOf } from "../../state/apply/outcome.ts";
import type { UnaryCall } from "./call.ts";
import { rejectionOf } from "./read.ts";

/** About a millisecond of work. */
const rowsPerStep = 128;
const bytesPerStep = 524_288;

/** @throws {EtcdError} */
export type RowsCallback = (rows: RowParts) => void;

export class UnreadOutcome implements ReadCompletion {
  readonly call: UnaryCall;
  readonly user: string;
  readonly #outcome: Outcome;
  readonly #onRows: RowsCallback;
  readonly #parts = new Map<OpOutcome, Uint8Array[]>();
  readonly #bytesMax: number;
  #bytes = 0;
  hasMore = false;

  /** @param bytesMax the memory for one response. */
  constructor(
    call: UnaryCall,
    outcome: Outcome,
    onRows: RowsCallback,
    user = "",
    bytesMax = Infinity,
  ) {
    this.#bytesMax = Math.min(call.responseBytesMax, bytesMax);
    this.user = user;
    this.call = call;
    this.#outcome = outcome;
    this.#onRows = onRows;
  }

  onReady(): void {
    try {
      // Do not read if the caller has cancelled.
      if (this.call.cancelled) throw errCanceled;
      this.hasMore = this.#read();
      if (!this.hasMore) this.#onRows(this.#parts);
    } catch (error) {
      this.onRejected(rejectionOf(error));
    }
  }

  onRejected(error: EtcdError): void {
    this.hasMore = false;
    closeUnread(this.#outcome);
    this.call.fail(error);
  }

  /** @returns whether there is more to read. */
  #read(): boolean {
    const op = unreadOf(this.#outcome);
    if (op?.unread === undefined) return false;
    const { unread } = op;
    this.#bytes += unread.read(rowsPerStep, bytesPerStep);
    if (this.#bytes > this.#bytesMax) throw errResponseTooLarge(this.#bytes, this.#bytesMax);
    const rows = unread.rows.splice(0);
    const parts = this.#parts.get(op) ?? [];
    if (rows.length > 0)
      parts.push(op.kind === "deleteRange" ? encodeDeletedRows(rows) : encodeRows(rows));
    this.#parts.set(op, parts);
    return unreadOf(this.#outcome) !== undefined;
  }
}
