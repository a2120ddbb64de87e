// A namespace: adds a prefix to the keys of requests and removes it from the keys of responses.
import { emptyBytes, equalBytes, joinBytes } from "../../base/bytes.ts";
import type {
  Compare,
  DeleteRangeRequest,
  KeyValue,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../protocol/proto/kv.ts";
import { type KeyRange, parseKeyRange, prefixEnd } from "./requests.ts";

interface Keys {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** A condition whose key already has its prefix, so that it means the same in every namespace. */
export interface FullKeyCompare extends Compare {
  readonly hasFullKey: true;
}

/** It is the first possible key, and etcd's mark for a range without an end. */
const isZeroByte = (bytes: Uint8Array): boolean => bytes.length === 1 && bytes[0] === 0;

export class KeyScope {
  readonly #prefix: Uint8Array;
  /** Whether it is a namespace that adds nothing to the prefix of its parent. */
  readonly #isEmptyNamespace: boolean;

  constructor(prefix: Uint8Array, isEmptyNamespace = false) {
    this.#prefix = prefix;
    this.#isEmptyNamespace = isEmptyNamespace;
  }

  get isWhole(): boolean {
    return this.#prefix.length === 0;
  }

  /** `other` may come from the CommonJS copy of this class, whose private fields are hidden. */
  equals(other: KeyScope): boolean {
    return equalBytes(this.#prefix, other.key(emptyBytes));
  }

  /** Copies the prefix, which may be a part of a larger buffer. */
  within(prefix: Uint8Array): KeyScope {
    return new KeyScope(joinBytes([this.#prefix, prefix]), prefix.length === 0);
  }

  /**
   * Checks the range of a deletion or a revert. An empty namespace usually comes from a variable
   * that was not set, and all its keys are those of its parent.
   * @throws {TypeError}
   */
  checkDeletedRange(range: KeyRange): void {
    if (!this.#isEmptyNamespace) return;

    const { key, rangeEnd } = parseKeyRange(range);
    if (!isZeroByte(rangeEnd) || !(key.length === 0 || isZeroByte(key))) return;
    throw new TypeError(
      'a namespace must not be empty if all its keys are deleted or reverted; received ""',
    );
  }

  key(key: Uint8Array): Uint8Array {
    return this.isWhole ? key : joinBytes([this.#prefix, key]);
  }

  /**
   * An open range ends at the end of the prefix. An empty key stays empty, so that the member
   * refuses it.
   */
  keys<T extends Keys>(request: T): T {
    const { key, rangeEnd } = request;
    if (this.isWhole || (key.length === 0 && rangeEnd.length === 0)) return request;

    const end = isZeroByte(rangeEnd) ? prefixEnd(this.#prefix) : this.key(rangeEnd);
    return { ...request, key: this.key(key), rangeEnd: rangeEnd.length === 0 ? rangeEnd : end };
  }

  put<T extends Pick<PutRequest, "key">>(request: T): T {
    if (this.isWhole || request.key.length === 0) return request;
    return { ...request, key: this.key(request.key) };
  }

  txn(request: TxnRequest): TxnRequest {
    if (this.isWhole) return request;
    return {
      compare: request.compare.map((row) => ("hasFullKey" in row ? row : this.keys(row))),
      success: request.success.map((op) => this.#op(op)),
      failure: request.failure.map((op) => this.#op(op)),
    };
  }

  #op(op: RequestOp): RequestOp {
    switch (op.kind) {
      case "range":
        return { kind: "range", request: this.keys<RangeRequest>(op.request) };
      case "put":
        return { kind: "put", request: this.put(op.request) };
      case "deleteRange":
        return { kind: "deleteRange", request: this.keys<DeleteRangeRequest>(op.request) };
      case "txn":
        return { kind: "txn", request: this.txn(op.request) };
      case "none":
        return op;
    }
  }

  /** Removes the prefix from the key of a key-value. */
  strip(pair: KeyValue): KeyValue {
    if (this.isWhole) return pair;
    const { createRevision, modRevision, version, value, lease } = pair;
    const key = pair.key.subarray(this.#prefix.length);
    return { key, createRevision, modRevision, version, value, lease };
  }
}

export const allKeys = new KeyScope(new Uint8Array());
