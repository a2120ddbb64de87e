// Restricts a method that can write, for a read-only dashboard.
import type { EtcdError } from "../base/errors.ts";
import { decodeTxnRequest } from "../protocol/proto/decodeRequests.ts";
import { isReadOnlyTxn } from "../protocol/proto/kv.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import type { UnaryMethod } from "./call.ts";

/** Rejects every call, except a transaction that only reads, such as one that counts jobs. */
export function withoutWrites(
  path: string,
  method: UnaryMethod | undefined,
  rejection: EtcdError,
): UnaryMethod {
  if (path !== "/etcdserverpb.KV/Txn" || method === undefined) {
    return (call) => call.fail(rejection);
  }

  return (call, message) => {
    const request = decodeTxnRequest(message);
    if (request instanceof Malformed || !isReadOnlyTxn(request)) call.fail(rejection);
    else method(call, message);
  };
}
