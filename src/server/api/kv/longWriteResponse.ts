// The response to a write with very many or large rows, from `prev_kv` or the ranges of a txn. The rows
// are read and encoded in steps after the write. Those that do not fit into memory are only measured, and
// read again as the client receives them.

import {
  type EtcdError,
  errCanceled,
  errResponseTooLarge,
  errTimeout,
} from "../../../base/errors.ts";
import type { MemoryLimits } from "../../../base/memory/memoryLimits.ts";
import type { ReadCompletion } from "../../../member/service.ts";
import {
  encodeDeletedRows,
  encodeRows,
  type RowParts,
} from "../../../protocol/proto/rangeParts.ts";
import {
  closeDeferred,
  deferredKeysOf,
  firstDeferredOf,
  type OpOutcome,
  type Outcome,
} from "../../../state/apply/outcome.ts";
import type { HoldingResponse } from "../../../state/mvcc/revisionHolds.ts";
import { MeasuredRows, StreamedRows } from "../../../state/read/responseRows.ts";
import type { UnaryCall } from "../call.ts";
import { rejectionOf } from "../reads/unaryRead.ts";
import { memoryOfParts, type ResponsePart } from "../reads/streamedResponse.ts";

/** About a millisecond of work. */
const rowsPerStep = 128;
const bytesPerStep = 524_288;

/** @throws {EtcdError} */
export type RowsCallback = (rows: RowParts<ResponsePart>) => void;

type Limits = Pick<MemoryLimits, "keptResponseBytes" | "bufferedResponseBytes">;

export class DeferredResponse implements ReadCompletion, HoldingResponse {
  readonly call: UnaryCall;
  readonly user: string;
  readonly keysToVisit: number;
  readonly isWrite = true;
  readonly #outcome: Outcome;
  readonly #onRows: RowsCallback;
  readonly #limits: Limits;
  /** The encoded rows, while they fit, and the same rows for a second reading. */
  readonly #kept = new Map<OpOutcome, Uint8Array[]>();
  readonly #streamed = new Map<OpOutcome, StreamedRows[]>();
  /** Of the operation that is being read. */
  #measured = new MeasuredRows();
  /** End the holds of `#streamed`. */
  readonly #releases: (() => void)[] = [];
  #bytes = 0;
  isStreamed = false;
  /** While it waits for memory, which clients free by reading. */
  waitsForClient = false;
  hasMore = false;

  constructor(
    call: UnaryCall,
    outcome: Outcome,
    onRows: RowsCallback,
    user: string,
    limits: Limits,
  ) {
    this.#limits = limits;
    this.keysToVisit = deferredKeysOf(outcome);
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
      if (this.hasMore) return;
      const parts: RowParts<ResponsePart> = this.isStreamed ? this.#streamed : this.#kept;
      this.waitsForClient = this.call.mustWait(memoryOfParts([...parts.values()].flat()), this);
      if (this.waitsForClient) {
        this.#dropRows();
        this.call.onCancel(() => this.onCapacity());
      } else {
        this.#onRows(parts);
        this.#release();
      }
    } catch (error) {
      this.onRejected(rejectionOf(error));
    }
  }

  /** Its rows have been measured, so this reads nothing. */
  onCapacity(): void {
    if (this.waitsForClient) this.onReady();
  }

  onExpired(): void {
    this.onRejected(errTimeout);
  }

  onRejected(error: EtcdError): void {
    this.waitsForClient = false;
    this.hasMore = false;
    closeDeferred(this.#outcome);
    this.#release();
    this.call.fail(error);
  }

  /** @returns whether there is more to read. */
  #read(): boolean {
    const op = firstDeferredOf(this.#outcome);
    if (op?.deferred?.source === undefined) return false;
    const { deferred } = op;
    const { source } = op.deferred;
    const measured = this.#measured;
    const encode = op.kind === "deleteRange" ? encodeDeletedRows : encodeRows;
    deferred.read(rowsPerStep, bytesPerStep);
    const rows = deferred.rows.splice(0);
    const part = encode(rows);
    measured.add(rows, part);
    measured.sortBytes = Math.max(measured.sortBytes, deferred.sortBytes ?? 0);
    this.#bytes += part.length;
    requireAtMost(this.#bytes, this.call.responseBytesMax);
    requireAtMost(measured.sortBytes, this.#limits.bufferedResponseBytes);
    if (this.isStreamed || this.#bytes > this.#limits.keptResponseBytes) this.#dropRows();
    else {
      const parts = this.#kept.get(op) ?? [];
      if (part.length > 0) parts.push(part);
      this.#kept.set(op, parts);
    }
    if (deferred.isRead) {
      this.#releases.push(source.hold(this));
      this.#streamed.set(
        op,
        measured.length > 0 ? [new StreamedRows(source, measured, encode)] : [],
      );
      this.#measured = new MeasuredRows();
    }
    return firstDeferredOf(this.#outcome) !== undefined;
  }

  #dropRows(): void {
    this.isStreamed = true;
    this.#kept.clear();
  }

  #release(): void {
    for (const release of this.#releases.splice(0)) release();
  }
}

function requireAtMost(bytes: number, bytesMax: number): void {
  if (bytes > bytesMax) throw errResponseTooLarge(bytes, bytesMax);
}
