// The KV responses: as the server passes them to the encoders, and as clients receive them.
import type { KeyValue } from "./kv.ts";

/** Header of a response, as encoders expect it. */
export interface ReplyHeader {
  /** Encoded fields 1 and 2 (cluster id, member id), which never change: see `encodeHeaderIds`. */
  readonly ids: Uint8Array;
  /** 0 is left out on the wire. */
  readonly revision: number;
  readonly raftTerm: number;
}

/** Rows are encoded mvccpb.KeyValue messages, which are copied unchanged. */
export interface RangeReply {
  readonly kind: "range";
  readonly revision: number;
  readonly rows: readonly Uint8Array[];
  readonly more: boolean;
  readonly count: number;
}

export interface RangeStreamEnd {
  readonly header: ReplyHeader;
  readonly more: boolean;
  readonly count: number;
}

/** Each part contains consecutive rows, encoded as in the response. */
export interface RangePartsReply<Rows = Uint8Array> {
  readonly revision: number;
  readonly parts: readonly Rows[];
  readonly more: boolean;
  readonly count: number;
}

/** Like `RangePartsReply`, for a txn of ranges. */
export interface TxnPartsReply<Rows = Uint8Array> {
  readonly succeeded: boolean;
  readonly results: readonly RangePartsReply<Rows>[];
}

export interface PutReply {
  readonly kind: "put";
  readonly revision: number;
  readonly prevRow: Uint8Array | undefined;
}

export interface DeleteRangeReply {
  readonly kind: "deleteRange";
  readonly revision: number;
  readonly deleted: number;
  readonly prevRows: readonly Uint8Array[];
}

export interface TxnReply {
  readonly kind: "txn";
  readonly revision: number;
  readonly succeeded: boolean;
  readonly results: readonly OpReply[];
}

export type OpReply = RangeReply | PutReply | DeleteRangeReply | TxnReply;

/** Header of a response, as clients receive it. */
export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}

export interface RangeResponse {
  readonly header: ResponseHeader;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutResponse {
  readonly header: ResponseHeader;
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeResponse {
  readonly header: ResponseHeader;
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export type ResponseOp =
  | { readonly kind: "range"; readonly response: RangeResponse }
  | { readonly kind: "put"; readonly response: PutResponse }
  | { readonly kind: "deleteRange"; readonly response: DeleteRangeResponse }
  | { readonly kind: "txn"; readonly response: TxnResponse }
  /** No member of the oneof was set. */
  | { readonly kind: "none" };

export interface TxnResponse {
  readonly header: ResponseHeader;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

export interface CompactionResponse {
  readonly header: ResponseHeader;
}
