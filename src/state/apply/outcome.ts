// Outcomes of commands and reads. Key-values are rows: mvccpb.KeyValue messages that were encoded
// at the put and are copied into every response.

import type { LeaseId, LogIndex, Revision } from "../../base/brand.ts";
import { totalBytes } from "../../base/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { HeldRows } from "../mvcc/queries/rowSource.ts";
import type { ResponsePart } from "../read/responseRows.ts";
import type { AlarmRecord } from "./alarms.ts";

export interface RangeOutcome {
  readonly kind: "range";
  /**
   * Revision for the header: the store's current one at the time of the read (for txns see
   * semantics.md).
   */
  readonly revision: Revision;
  readonly rows: readonly Uint8Array[];
  readonly more: boolean;
  readonly count: number;
  /** May replace `rows` in a txn that writes. `more` and `count` are known once it is read. */
  readonly held?: HeldRows;
}

/** A range with very many keys. */
export interface LongRangeOutcome {
  readonly kind: "longRange";
  readonly revision: Revision;
  readonly rowCount: number;
  /** Consecutive rows, encoded as in the response (protocol/proto/rangeParts.ts). */
  readonly parts: readonly ResponsePart[];
  readonly more: boolean;
  readonly count: number;
}

/** A txn that was read in steps, with its ranges in order. */
export interface LongTxnOutcome {
  readonly kind: "longTxn";
  readonly revision: Revision;
  readonly succeeded: boolean;
  readonly results: readonly LongRangeOutcome[];
}

export interface PutOutcome {
  readonly kind: "put";
  readonly revision: Revision;
  readonly prevRow: Uint8Array | undefined;
  /** Replaces `prevRow` if the txn has already read a lot, or if the store is cold. */
  readonly held?: HeldRows;
}

export interface DeleteRangeOutcome {
  readonly kind: "deleteRange";
  readonly revision: Revision;
  readonly deleted: number;
  readonly prevRows: readonly Uint8Array[];
  /** If set, these rows replace `prevRows`. */
  readonly held?: HeldRows;
}

export interface TxnOutcome {
  readonly kind: "txn";
  readonly revision: Revision;
  readonly succeeded: boolean;
  readonly results: readonly OpOutcome[];
}

export type WriteOutcome = PutOutcome | DeleteRangeOutcome | TxnOutcome;
export type OpOutcome = RangeOutcome | WriteOutcome;

export interface IncrementOutcome {
  readonly kind: "increment";
  readonly revision: Revision;
  /** False if the result would have exceeded `max`. The value is then the unchanged one. */
  readonly succeeded: boolean;
  readonly value: bigint;
  /** The lease, if the increment has created its key with a TTL. */
  readonly grant: LeaseGrantResult | undefined;
  /** A copy of the key, if it has refused the increment and has no lease. */
  readonly permanentKey?: Uint8Array | undefined;
}

export interface LeaseGrantResult {
  readonly kind: "leaseGrant";
  readonly revision: Revision;
  readonly id: LeaseId;
  readonly ttlSec: number;
}

export interface LeaseRevokeResult {
  readonly kind: "leaseRevoke";
  readonly revision: Revision;
}

/** Result of a leader's expiry or checkpoint. */
export interface LeaseCommandResult {
  readonly kind: "leaseDuty";
  readonly revision: Revision;
  /** False if it was applied in a later term than proposed, and therefore did nothing. */
  readonly inTerm: boolean;
}

export interface AlarmResult {
  readonly kind: "alarm";
  readonly revision: Revision;
  /** The alarms that were raised, removed or requested. */
  readonly alarms: readonly AlarmRecord[];
}

/** Users, roles or tokens were changed. */
export interface AuthResult {
  readonly kind: "auth";
  readonly revision: Revision;
  /** Index of the entry; members that have applied it know the change. */
  readonly index: LogIndex;
}

/** A command without a result of its own was applied. */
export interface DoneResult {
  readonly kind: "done" | "compact" | "memberPublished" | "downgrade";
  readonly revision: Revision;
}

export interface RejectedResult {
  readonly kind: "rejected";
  readonly error: EtcdError;
}

/** Outcome of one command from the log. */
export type Outcome =
  | PutOutcome
  | DeleteRangeOutcome
  | TxnOutcome
  | IncrementOutcome
  | LeaseGrantResult
  | LeaseRevokeResult
  | LeaseCommandResult
  | AlarmResult
  | AuthResult
  | DoneResult
  | RejectedResult;

/** Call it for an outcome that gets no response. */
export function releaseRows(outcome: Outcome): void {
  for (const held of collectHeldRows(outcome)?.values() ?? []) held.release();
}

/** @returns the rows that must be read before the outcome can be encoded; undefined without any. */
export function collectHeldRows(
  outcome: Outcome | OpOutcome,
  found?: Map<OpOutcome, HeldRows>,
): Map<OpOutcome, HeldRows> | undefined {
  if (outcome.kind === "put" || outcome.kind === "deleteRange" || outcome.kind === "range") {
    if (outcome.held === undefined) return found;
    const all = found ?? new Map<OpOutcome, HeldRows>();
    all.set(outcome, outcome.held);
    return all;
  }

  let all = found;
  if (outcome.kind === "txn") {
    for (const op of outcome.results) all = collectHeldRows(op, all);
  }
  return all;
}

/** Size of all rows in the response. */
export function sumRowBytes(result: OpOutcome): number {
  switch (result.kind) {
    case "range":
      return totalBytes(result.rows);
    case "deleteRange":
      return totalBytes(result.prevRows);
    case "put":
      return result.prevRow?.length ?? 0;
    case "txn":
      return result.results.reduce((sum, inner) => sum + sumRowBytes(inner), 0);
  }
}

/** A part of a range that is sent as a stream. */
export interface RangePart {
  /** The encoded rows, which are valid until the next step of any read. */
  readonly rows: Uint8Array;
  /** Only the last part has an end. */
  readonly end: RangeEnd | undefined;
}

export interface RangeEnd {
  /** Revision of the store when the stream started. */
  readonly revision: number;
  readonly more: boolean;
  readonly count: number;
}
