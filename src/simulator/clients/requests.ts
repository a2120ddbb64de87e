// Encodes the actions of the workload as requests of the protocol.

import { noLease } from "../../base/brand.ts";
import { emptyBytes } from "../../base/bytes.ts";
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeTxnRequest,
} from "../../protocol/proto/encodeRequests.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
} from "../../protocol/proto/kv.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { requestFor } from "../../state/read/range.ts";
import { type Action, type Guard, isOldList, keysFrom, keysTo, markerKey } from "./operation.ts";

/** The path of each handler in `KvService`. */
export const kvPaths = {
  range: "/etcdserverpb.KV/Range",
  rangeStream: "/etcdserverpb.KV/RangeStream",
  put: "/etcdserverpb.KV/Put",
  deleteRange: "/etcdserverpb.KV/DeleteRange",
  txn: "/etcdserverpb.KV/Txn",
  compact: "/etcdserverpb.KV/Compact",
} as const;

export interface KvRequest {
  readonly method: keyof typeof kvPaths;
  /** The bytes are valid only until the next request is encoded. */
  readonly message: Uint8Array;
}

const encodeLatin1 = (text: string): Uint8Array => Buffer.from(text, "latin1");

export class Requests {
  readonly #writer = new Writer();
  readonly #clearPrevKv: boolean;

  constructor(clearPrevKv: boolean) {
    this.#clearPrevKv = clearPrevKv;
  }

  /** @returns undefined for an action that only reads. A swap gets the operations in `more`. */
  write(action: Action, more: readonly RequestOp[] = []): KvRequest | undefined {
    const writer = this.#writer;
    switch (action.kind) {
      case "put":
        return {
          method: "put",
          message: encodePutRequest(writer, putRequest(action.key, action.value)),
        };
      case "delete": {
        const request = { key: encodeLatin1(action.key), rangeEnd: emptyBytes, prevKv: true };
        return { method: "deleteRange", message: encodeDeleteRangeRequest(writer, request) };
      }
      case "clear":
        return this.#txn([], [clearOp(this.#clearPrevKv), putOp(markerKey, action.value)], []);
      case "pair":
        return this.#txn(
          [],
          action.keys.map((key) => putOp(key, action.value)),
          [],
        );
      case "swap": {
        const otherwise: RequestOp = { kind: "range", request: rangeRequest(action.key) };
        const { key, guard, value } = action;
        return this.#txn(
          [buildCompare(key, guard)],
          [...more, putOp(key, value)],
          [otherwise, ...more],
        );
      }
      case "compact": {
        const request = { revision: action.revision, physical: false };
        return { method: "compact", message: encodeCompactionRequest(writer, request) };
      }
      case "get":
      case "list":
      case "old":
        return undefined;
    }
  }

  #txn(
    compare: readonly Compare[],
    success: readonly RequestOp[],
    failure: readonly RequestOp[],
  ): KvRequest {
    const message = encodeTxnRequest(this.#writer, { compare, success, failure });
    return { method: "txn", message };
  }
}

function rangeRequest(key: string, revision = 0): RangeRequest {
  return rangeRequestAt(encodeLatin1(key), emptyBytes, revision);
}

export const rangeRequestAt = (
  key: Uint8Array,
  rangeEnd: Uint8Array,
  revision: number,
): RangeRequest => ({
  ...requestFor({ key, rangeEnd }),
  revision,
});

/** Builds a request for all keys of the workload, in ascending order. */
export const listRequest = (revision = 0): RangeRequest =>
  rangeRequestAt(encodeLatin1(keysFrom), encodeLatin1(keysTo), revision);

/** Builds the request for an action that only reads. */
export function buildReadRequest(action: Action): RangeRequest {
  switch (action.kind) {
    case "get":
      return { ...rangeRequest(action.key), serializable: action.serializable };
    case "old":
      return isOldList(action)
        ? listRequest(action.revision)
        : rangeRequest(action.key, action.revision);
    default:
      return { ...listRequest(), serializable: action.kind === "list" && action.serializable };
  }
}

export function putRequest(key: string, value: string, prevKv = true): PutRequest {
  return {
    key: encodeLatin1(key),
    value: encodeLatin1(value),
    lease: noLease,
    prevKv,
    ignoreValue: false,
    ignoreLease: false,
  };
}

const putOp = (key: string, value: string): RequestOp => ({
  kind: "put",
  request: putRequest(key, value, false),
});

const clearOp = (prevKv: boolean): RequestOp => ({
  kind: "deleteRange",
  request: { key: encodeLatin1(keysFrom), rangeEnd: encodeLatin1(keysTo), prevKv },
});

function buildCompare(key: string, guard: Guard): Compare {
  const [target, operand] = buildOperand(guard);
  return {
    result: CompareResult.equal,
    target,
    key: encodeLatin1(key),
    rangeEnd: emptyBytes,
    operand,
  };
}

function buildOperand(guard: Guard): readonly [number, Compare["operand"]] {
  switch (guard.kind) {
    case "value":
      return [CompareTarget.value, { kind: "value", value: encodeLatin1(guard.value) }];
    case "mod":
      return [CompareTarget.mod, { kind: "mod", value: guard.revision }];
    case "absent":
      return [CompareTarget.create, { kind: "create", value: 0 }];
  }
}
