// The expensive requests of `bench interference`.
import type { LeaseId } from "../../src/base/brand.ts";
import { encodeUsage, usageRequest } from "../../src/client/kv/usage.ts";
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
} from "../../src/protocol/proto/encodeRequests.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type RangeRequest,
  type RequestOp,
  SortOrder,
  SortTarget,
} from "../../src/protocol/proto/kv.ts";
import {
  encodeLeaseIdRequest,
  encodeLeaseTimeToLiveRequest,
} from "../../src/protocol/proto/leaseCodec.ts";
import { WatchFilter } from "../../src/protocol/proto/watch.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { usagePath } from "../../src/protocol/usage/report.ts";
import type { Access } from "../load/grpcConnection.ts";
import { allKeys as allKeysUnder, putOf } from "../load/manyKeys.ts";
import { encodeWatch, keysUnder } from "../load/requests.ts";
import type { HeavyCall, Protocol } from "./heavyCall.ts";

/** The data that a request needs. */
export type Needs = "keys" | "leasedKeys" | "leases" | "largeValues";

export const largeKeyOf = (i: number, prefix: string): Uint8Array =>
  Buffer.from(`${prefix}large/${i}`);

export interface State {
  /** Before a tenth of the keys was written again. */
  readonly oldRevision: number;
  readonly revision: number;
  /** Has many keys. */
  readonly lease: LeaseId;
}

export interface HeavyRequest {
  readonly text: string;
  readonly needs: Needs;
  /** The request removes the data that it needs. */
  readonly consumes?: true;
  readonly protocol?: Protocol;
  readonly path: string;
  readonly message: (state: State) => Uint8Array;
  /** One connection keeps this many of the requests in progress. */
  readonly floodWidth?: number;
  /** See HeavyCall. */
  readonly watch?: Uint8Array;
}

/** The requests by name. All their keys start with `prefix`. */
export function heavyRequests(prefix = ""): Readonly<Record<string, HeavyRequest>> {
  const allKeys = allKeysUnder(prefix);
  const largeKeys = keysUnder(`${prefix}large/`);
  const firstKey = Buffer.from(allKeys.key);
  const keysEnd = Buffer.from(allKeys.rangeEnd);
  const kv = "/etcdserverpb.KV/";
  const leasePath = "/etcdserverpb.Lease/";

  const byValue = { sortOrder: SortOrder.ascend, sortTarget: SortTarget.value };
  /** The typed client takes 64 MiB. */
  const many = { limit: 100_000 };
  const few = { ...byValue, limit: 10 };

  const range = (text: string, of: (state: State) => Partial<RangeRequest>): HeavyRequest => ({
    text,
    needs: "keys",
    path: `${kv}Range`,
    message: (state) => encodeRangeRequest(new Writer(), { ...allKeys, ...of(state) }),
  });

  const usage = (text: string, { separator }: { separator: string }): HeavyRequest => ({
    text,
    needs: "keys",
    path: usagePath,
    message: () => encodeUsage(usageRequest(Buffer.from(prefix), { separator, depth: 4 })),
  });

  const txnOf = (
    text: string,
    success: readonly RequestOp[],
    compare: readonly Compare[] = [],
  ): HeavyRequest => ({
    text,
    needs: "keys",
    path: `${kv}Txn`,
    message: () => encodeTxnRequest(new Writer(), { compare, success, failure: [] }),
  });

  const putFlood = (text: string, floodWidth: number, valueBytes: number): HeavyRequest => ({
    text,
    needs: "keys",
    path: `${kv}Put`,
    floodWidth,
    message: () =>
      encodePutRequest(new Writer(), { ...putOf(0, prefix), value: Buffer.alloc(valueBytes, 7) }),
  });

  const rangeOp = (request: Partial<RangeRequest>): RequestOp => ({
    kind: "range",
    request: { ...allKeys, ...request },
  });
  const putOp: RequestOp = { kind: "put", request: putOf(0, prefix) };
  const deleteOp: RequestOp = {
    kind: "deleteRange",
    request: { key: firstKey, rangeEnd: keysEnd, prevKv: true },
  };

  /** Holds for every key, so all are looked at. */
  const allAboveZero = (target: number): Compare => ({
    key: firstKey,
    rangeEnd: keysEnd,
    target,
    result: CompareResult.greater,
    operand: undefined,
  });

  const watchOf = (
    prevKv: boolean,
    { key, rangeEnd }: Pick<Compare, "key" | "rangeEnd"> = allKeys,
  ): Uint8Array => encodeWatch({ key, rangeEnd, prevKv, filters: [WatchFilter.noPut] });

  const deletion = (text: string, prevKv: boolean): HeavyRequest => ({
    text,
    needs: "keys",
    consumes: true,
    path: `${kv}DeleteRange`,
    message: () =>
      encodeDeleteRangeRequest(new Writer(), { key: firstKey, rangeEnd: keysEnd, prevKv }),
  });

  const jsonOf = (fields: object): Uint8Array =>
    Buffer.from(
      JSON.stringify({
        key: firstKey.toString("base64"),
        range_end: keysEnd.toString("base64"),
        ...fields,
      }),
    );

  const txnOpsMax = 128;
  /** Each has too few keys to be expensive on its own. */
  const slices = Array.from({ length: txnOpsMax - 1 }, (_, i) => ({
    key: putOf(2_000 * i, prefix).key,
    rangeEnd: putOf(2_000 * (i + 1), prefix).key,
  }));
  const largePuts = Array.from(
    { length: txnOpsMax },
    (_, i): RequestOp => ({
      kind: "put",
      request: { ...putOf(i), key: largeKeyOf(i, prefix), prevKv: true },
    }),
  );

  const onLarge = (heavy: HeavyRequest): HeavyRequest => ({ ...heavy, needs: "largeValues" });
  const largeDeletion = (text: string, prevKv: boolean): HeavyRequest => ({
    ...onLarge(deletion(text, prevKv)),
    message: () => encodeDeleteRangeRequest(new Writer(), { ...largeKeys, prevKv }),
  });

  return {
    quiet: {
      text: "baseline: count an empty range",
      needs: "keys",
      path: `${kv}Range`,
      message: () =>
        encodeRangeRequest(new Writer(), { ...allKeys, rangeEnd: firstKey, countOnly: true }),
    },
    plain: range("all keys and values", () => ({})),
    old: range("keys only at an old revision", ({ oldRevision }) => ({
      keysOnly: true,
      revision: oldRevision,
    })),
    "old-values": range("keys and values at an old revision", ({ oldRevision }) => ({
      revision: oldRevision,
    })),
    sorted: range("sorted by value, limit 10", () => few),
    "sorted-all": range("sorted by value, all", () => byValue),
    "old-sorted": range("sorted by value at an old revision, limit 10", ({ oldRevision }) => ({
      ...few,
      revision: oldRevision,
    })),
    filtered: range("changed since an old revision", ({ oldRevision }) => ({
      minModRevision: oldRevision + 1,
    })),
    count: range("count of all", () => ({ countOnly: true })),
    "old-count": range("count at an old revision", ({ oldRevision }) => ({
      countOnly: true,
      revision: oldRevision,
    })),
    txn: txnOf("all keys in a txn", [rangeOp({ keysOnly: true })]),
    "txn-sorted": txnOf("sorted by value, limit 10, in a txn", [rangeOp(few)]),
    "txn-write": txnOf("all keys in a txn that puts", [rangeOp({ keysOnly: true }), putOp]),
    guard: txnOf(
      "a put if all keys pass a compare of revisions",
      [putOp],
      [allAboveZero(CompareTarget.mod)],
    ),
    "guard-values": txnOf(
      "a put if all keys pass a compare of values",
      [putOp],
      [allAboveZero(CompareTarget.value)],
    ),
    "guard-nested": txnOf("the same in a nested txn", [
      {
        kind: "txn",
        request: { compare: [allAboveZero(CompareTarget.value)], success: [putOp], failure: [] },
      },
    ]),
    "many-ranges": txnOf("127 ranges of 2,000 keys in a txn that puts", [
      ...slices.map(rangeOp),
      putOp,
    ]),
    json: {
      text: "all keys and values as JSON",
      needs: "keys",
      protocol: "json",
      path: "/v3/kv/range",
      message: () => jsonOf({}),
    },
    "json-sorted": {
      text: "sorted by value as JSON",
      needs: "keys",
      protocol: "json",
      path: "/v3/kv/range",
      message: () => jsonOf({ sort_order: "ASCEND", sort_target: "VALUE" }),
    },
    ws: { ...range("100,000 keys and values over a WebSocket", () => many), protocol: "ws" },
    hash: {
      text: "HashKV",
      needs: "keys",
      path: "/etcdserverpb.Maintenance/HashKV",
      message: () => new Uint8Array(0),
    },
    ttl: {
      text: "TimeToLive with the keys of a lease",
      needs: "leasedKeys",
      path: `${leasePath}LeaseTimeToLive`,
      message: ({ lease }) => encodeLeaseTimeToLiveRequest(new Writer(), { id: lease, keys: true }),
    },
    leases: {
      text: "LeaseLeases",
      needs: "leases",
      path: `${leasePath}LeaseLeases`,
      message: () => new Uint8Array(0),
    },
    "lease-put": {
      text: "a put with a lease that has many keys",
      needs: "leasedKeys",
      path: `${kv}Put`,
      message: ({ lease }) => encodePutRequest(new Writer(), putOf(0, prefix, lease)),
    },
    revoke: {
      text: "revoke a lease with many keys",
      needs: "leasedKeys",
      consumes: true,
      path: `${leasePath}LeaseRevoke`,
      message: ({ lease }) => encodeLeaseIdRequest(new Writer(), { id: lease }),
    },
    du: usage("quorlet du --depth 4", { separator: "/" }),
    "du-prefixes": usage("quorlet du, with very many prefixes", { separator: "1" }),
    compact: {
      text: "a compaction",
      needs: "keys",
      consumes: true,
      path: `${kv}Compact`,
      message: ({ revision }) =>
        encodeCompactionRequest(new Writer(), { revision, physical: false }),
    },
    delete: deletion("delete all keys", false),
    "delete-prev": deletion("delete all keys, with prev_kv", true),
    "delete-txn": {
      ...txnOf("delete all keys in a txn, with prev_kv", [deleteOp]),
      consumes: true,
    },
    watched: { ...deletion("delete all keys, with a watcher", false), watch: watchOf(false) },
    "watched-prev": {
      ...deletion("delete all keys, watched with prev_kv", false),
      watch: watchOf(true),
    },
    "watched-ws": {
      ...deletion("delete all keys, watched over a WebSocket", false),
      protocol: "ws",
      watch: watchOf(false),
    },
    "watched-json": {
      ...deletion("delete all keys, watched as JSON", false),
      protocol: "json",
      path: "/v3/kv/deleterange",
      message: () => jsonOf({}),
      watch: Buffer.from(`{"create_request":${jsonOf({ filters: ["NOPUT"] })}}`),
    },
    "many-deletes": {
      ...txnOf(
        "127 deletions of 2,000 keys in a txn",
        slices.map((keys) => ({ kind: "deleteRange", request: { ...keys, prevKv: false } })),
      ),
      consumes: true,
    },
    "flood-puts": putFlood("5,000 concurrent small puts", 5_000, 256),
    "flood-large": putFlood("200 concurrent puts of 500 kB", 200, 500_000),
    "flood-lists": {
      ...range("1,000 concurrent lists of 100 keys", () => ({ limit: 100 })),
      floodWidth: 1_000,
    },
    "flood-sorted": {
      ...range("20 concurrent sorted lists", () => ({ ...few, sortTarget: SortTarget.mod })),
      floodWidth: 20,
    },
    "large-keys": onLarge(
      range("keys only, of large values", () => ({ ...largeKeys, keysOnly: true })),
    ),
    "large-guard": onLarge(
      txnOf(
        "a put if large values pass a compare",
        [putOp],
        [{ ...allAboveZero(CompareTarget.value), ...largeKeys }],
      ),
    ),
    "large-range": onLarge(txnOf("large values in a txn that puts", [rangeOp(largeKeys), putOp])),
    "large-puts": {
      ...onLarge(txnOf("replace 128 large values, with prev_kv", largePuts)),
      consumes: true,
    },
    "large-delete": largeDeletion("delete large values, with prev_kv", true),
    "large-watch": {
      ...largeDeletion("delete large values, watched with prev_kv", false),
      watch: watchOf(true, largeKeys),
    },
  };
}

export function callOf(
  heavy: HeavyRequest,
  state: State,
  endpoint: string,
  access: Access = {},
): HeavyCall {
  const { protocol = "grpc", path, watch } = heavy;
  return { endpoint, access, protocol, path, message: heavy.message(state).slice(), watch };
}
