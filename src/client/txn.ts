// Transactions: comparisons select one of two lists of operations, which are executed at one
// revision.
//
//   await client.txn()
//     .if(compare("lock").version("=", 0))
//     .then(op.put("lock", "mine"))
//     .else(op.get("lock"))
//     .commit();
import { emptyBytes } from "../base/bytes.ts";
import type { TxnRequest } from "../protocol/proto/kv.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type RequestOp,
} from "../protocol/proto/kv.ts";
import type { CallOptions } from "./connection/channel.ts";
import { integerOf, oneOf } from "./numbers.ts";
import {
  type Bytes,
  type DeleteOptions,
  deleteRequest,
  type KeyRange,
  leaseIdOf,
  type PutOptions,
  putRequest,
  type RangeOptions,
  rangeRequest,
  toBytes,
} from "./requests.ts";
import type { TxnResult } from "./results.ts";

const results = {
  "=": CompareResult.equal,
  "!=": CompareResult.notEqual,
  ">": CompareResult.greater,
  "<": CompareResult.less,
} as const;
export type Relation = keyof typeof results;

/** The comparisons of a key. For a missing key, version, revisions and lease are 0. */
export interface Comparison {
  version(relation: Relation, value: number): Compare;
  createRevision(relation: Relation, value: number): Compare;
  modRevision(relation: Relation, value: number): Compare;
  /** False for a missing key. */
  value(relation: Relation, value: Bytes): Compare;
  lease(relation: Relation, value: bigint): Compare;
}

export function compare(key: Bytes): Comparison {
  const row = (
    target: keyof typeof CompareTarget,
    relation: Relation,
    operand: NonNullable<Compare["operand"]>,
  ): Compare => ({
    key: toBytes(key),
    rangeEnd: emptyBytes,
    target: CompareTarget[target],
    result: oneOf("a relation", results, relation),
    operand,
  });
  return {
    version: (relation, value) =>
      row("version", relation, { kind: "version", value: integerOf("a version", value) }),
    createRevision: (relation, value) =>
      row("create", relation, { kind: "create", value: integerOf("a revision", value) }),
    modRevision: (relation, value) =>
      row("mod", relation, { kind: "mod", value: integerOf("a revision", value) }),
    value: (relation, value) => row("value", relation, { kind: "value", value: toBytes(value) }),
    lease: (relation, value) => row("lease", relation, { kind: "lease", value: leaseIdOf(value) }),
  };
}

/** Operations of a transaction. */
export const op = {
  get: (range: KeyRange, options: RangeOptions = {}): RequestOp => ({
    kind: "range",
    request: rangeRequest(range, options),
  }),
  put: (key: Bytes, value: Bytes, options: PutOptions = {}): RequestOp => ({
    kind: "put",
    request: putRequest({ key, value }, options),
  }),
  delete: (range: KeyRange, options: DeleteOptions = {}): RequestOp => ({
    kind: "deleteRange",
    request: deleteRequest(range, options),
  }),
  txn: (inner: Txn): RequestOp => ({ kind: "txn", request: inner.request }),
} as const;

/** Sends a complete transaction. */
export type CommitTxn = (request: TxnRequest, options: CallOptions) => Promise<TxnResult>;

/**
 * Builds a transaction, which `commit` sends. Repeated calls of a method add to the earlier ones.
 */
export class Txn {
  readonly #commit: CommitTxn;
  readonly #compare: Compare[] = [];
  readonly #success: RequestOp[] = [];
  readonly #failure: RequestOp[] = [];

  /** @internal */
  constructor(commit: CommitTxn) {
    this.#commit = commit;
  }

  /** @internal */
  get request(): TxnRequest {
    return { compare: this.#compare, success: this.#success, failure: this.#failure };
  }

  /**
   * All comparisons must be true to execute the `then` branch. Without any, it is always executed.
   */
  if(...compares: readonly Compare[]): this {
    this.#compare.push(...compares);
    return this;
  }

  // biome-ignore lint/suspicious/noThenProperty: etcd's own word for it; see the check within.
  then(...ops: readonly RequestOp[]): this {
    // `await` without `commit` calls this method with two functions and would never end.
    const [, reject]: readonly unknown[] = ops;
    if (typeof reject === "function") reject(new TypeError("a transaction is sent by commit()"));
    else this.#success.push(...ops);
    return this;
  }

  else(...ops: readonly RequestOp[]): this {
    this.#failure.push(...ops);
    return this;
  }

  commit(options: CallOptions = {}): Promise<TxnResult> {
    return this.#commit(this.request, options);
  }
}
