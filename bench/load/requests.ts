// Paths, request builders and promise-based calls that the benchmarks share.

import { unreachable } from "../../src/base/assert.ts";
import { type LeaseId, noLease } from "../../src/base/brand.ts";
import { emptyBytes } from "../../src/base/bytes.ts";
import { encodeIncrementRequest, incrementPath } from "../../src/protocol/proto/counterCodec.ts";
import { decodeRangeResponse } from "../../src/protocol/proto/decodeResponses.ts";
import { findMethod } from "../../src/protocol/proto/descriptors.ts";
import { encodeRangeRequest } from "../../src/protocol/proto/encodeRequests.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type PutRequest,
  type RangeRequest,
  SortOrder,
  SortTarget,
} from "../../src/protocol/proto/kv.ts";
import { encode, type Fields, Message } from "../../src/protocol/proto/message.ts";
import { Malformed } from "../../src/protocol/proto/reader.ts";
import type { RangeResponse } from "../../src/protocol/proto/responses.ts";
import type { WatchCreateRequest } from "../../src/protocol/proto/watch.ts";
import { encodeWatchRequest } from "../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import type { Caller } from "./caller.ts";

export const paths = {
  range: "/etcdserverpb.KV/Range",
  put: "/etcdserverpb.KV/Put",
  delete: "/etcdserverpb.KV/DeleteRange",
  txn: "/etcdserverpb.KV/Txn",
  increment: incrementPath,
  compact: "/etcdserverpb.KV/Compact",
  watch: "/etcdserverpb.Watch/Watch",
  grant: "/etcdserverpb.Lease/LeaseGrant",
  revoke: "/etcdserverpb.Lease/LeaseRevoke",
  keepAlive: "/etcdserverpb.Lease/LeaseKeepAlive",
  status: "/etcdserverpb.Maintenance/Status",
  members: "/etcdserverpb.Cluster/MemberList",
  lock: "/v3lockpb.Lock/Lock",
  unlock: "/v3lockpb.Lock/Unlock",
} as const;

/** Starts the message of every error that reports an incorrect response. */
export const verificationFailed = "verification failed";

/** A message is valid until the next one is encoded. `Caller.call` copies it. */
export const writer = new Writer();

export function putRequest(
  key: Uint8Array,
  value: Uint8Array,
  lease: LeaseId = noLease,
): PutRequest {
  return { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
}

/** Adds 1 to a key. */
export const encodeIncrement = (key: Uint8Array): Uint8Array =>
  encodeIncrementRequest(writer, {
    key,
    by: 1n,
    max: undefined,
    ttlSec: 0,
    isSafeInteger: false,
    lease: noLease,
  });

export function rangeRequest(fields: Partial<RangeRequest>): RangeRequest {
  return {
    key: emptyBytes,
    rangeEnd: emptyBytes,
    limit: 0,
    revision: 0,
    sortOrder: SortOrder.none,
    sortTarget: SortTarget.key,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...fields,
  };
}

/** @param directory a prefix that ends with a slash. */
export function keysUnder(directory: string): { key: Buffer; rangeEnd: Buffer } {
  return { key: Buffer.from(directory), rangeEnd: Buffer.from(`${directory.slice(0, -1)}0`) };
}

export function modRevisionIs(key: Uint8Array, value: number): Compare {
  const operand = { kind: "mod", value } as const;
  return {
    result: CompareResult.equal,
    target: CompareTarget.mod,
    key,
    rangeEnd: emptyBytes,
    operand,
  };
}

export function encodeWatch(fields: Partial<WatchCreateRequest>): Uint8Array {
  const create = {
    key: emptyBytes,
    rangeEnd: emptyBytes,
    startRevision: 0,
    progressNotify: false,
    filters: [],
    prevKv: false,
    watchId: 0,
    fragment: false,
    ...fields,
  };
  return Buffer.from(encodeWatchRequest(writer, { kind: "create", create }));
}

export function verify(condition: boolean, violation: string): asserts condition {
  if (!condition) throw new Error(`${verificationFailed}: ${violation}`);
}

export function wellFormed<T>(response: T | Malformed): T {
  verify(!(response instanceof Malformed), "malformed response");
  return response;
}

/** Sends one request. The requests of one tick share a socket write. */
export function callOnce(caller: Caller, path: string, message: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    caller.call(path, message, (reply, reason) => {
      if (reply === undefined) reject(new Error(`${path}: ${reason}`));
      else resolve(Buffer.from(reply));
    });
    process.nextTick(() => caller.flush());
  });
}

export async function range(caller: Caller, fields: Partial<RangeRequest>): Promise<RangeResponse> {
  const request = encodeRangeRequest(writer, rangeRequest(fields));
  return wellFormed(decodeRangeResponse(await callOnce(caller, paths.range, request)));
}

/** Runs `task` for 0 to `count - 1`, at most `width` at a time. */
export async function inParallel(
  count: number,
  width: number,
  task: (i: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    try {
      while (next < count) {
        const i = next;
        next++;
        await task(i);
      }
    } finally {
      // An error also stops the other workers.
      next = count;
    }
  };

  await Promise.all(Array.from({ length: width }, work));
}

/** Runs `task` for 0 to `count - 1` on the callers in turn, with `width` in flight per caller. */
export const onCallers = (
  callers: readonly Caller[],
  count: number,
  width: number,
  task: (caller: Caller, i: number) => Promise<unknown>,
): Promise<void> =>
  inParallel(count, width * callers.length, (i) =>
    task(callers[i % callers.length] ?? unreachable("a connection"), i),
  );

const methodAt = (path: string) => findMethod(path) ?? unreachable(`no method ${path}`);

export const encodeRequest = (path: string, fields: Fields): Uint8Array =>
  encode(methodAt(path).request.name, fields);

/** Calls any method through its descriptor, for requests that have no fast codec. */
export async function callMethod(
  caller: Caller,
  path: string,
  fields: Fields = {},
): Promise<Message> {
  const response = await callOnce(caller, path, encodeRequest(path, fields));
  return Message.decode(methodAt(path).response.name, response);
}
