// The KV messages (reference: the public etcd v3 API). Field numbers are in the codecs.
import type { LeaseId } from "../../base/brand.ts";

/** Decoders limit 64-bit counters to safe integers; ids stay bigint. */
export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const;
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;

/**
 * The order with which etcd responds correctly and fastest. Without an order, it applies the limit
 * before it sorts by a target. With one, it reads all keys, even if they are in that order anyway.
 */
export function orderToSend(order: number, target: number): number {
  if (order === SortOrder.descend) return order;
  return target === SortTarget.key ? SortOrder.none : SortOrder.ascend;
}

export interface RangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit: number;
  readonly revision: number;
  /** Any number is possible; those outside of SortOrder mean no order. */
  readonly sortOrder: number;
  /** Any number is possible; validation rejects those outside of SortTarget. */
  readonly sortTarget: number;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface DeleteRangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}

/** An operation of a transaction. Programs create it with `op`. */
export type RequestOp =
  | { readonly kind: "range"; readonly request: RangeRequest }
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  /** No member of the oneof was set. For `findings` see compareResults.ts. */
  | { readonly kind: "none"; readonly findings?: Uint8Array };

export const CompareResult = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
export const CompareTarget = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;

/** A condition of a transaction. Programs get it from `compare`, or as `held` from a lock. */
export interface Compare {
  readonly result: number;
  readonly target: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** Value of the oneof's member that was set; undefined if none was. */
  readonly operand:
    | { readonly kind: "version" | "create" | "mod"; readonly value: number }
    | { readonly kind: "lease"; readonly value: LeaseId }
    | { readonly kind: "value"; readonly value: Uint8Array }
    | undefined;
}

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export interface CompactionRequest {
  readonly revision: number;
  readonly physical: boolean;
}

const isRangeOp = (op: RequestOp): boolean => op.kind === "range";

/** As in etcd, a nested transaction counts as a write. */
export const isReadOnlyTxn = ({ success, failure }: TxnRequest): boolean =>
  success.every(isRangeOp) && failure.every(isRangeOp);
