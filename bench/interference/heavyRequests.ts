// The expensive requests of `bench interference`.
import type { LeaseId } from "../../src/base/brand.ts";
import { encodeUsage, usageRequest } from "../../src/client/kv/usage.ts";
import {
  CompareResult,
  CompareTarget,
  SortOrder,
  SortTarget,
} from "../../src/protocol/proto/kv.ts";
import type { Fields } from "../../src/protocol/proto/message.ts";
import { usagePath } from "../../src/protocol/usage/report.ts";
import { buildNumberedPut } from "../load/manyKeys.ts";
import { keysUnder, paths } from "../load/requests.ts";

/** The data that a request needs. */
export type Needs = "keys" | "leasedKeys" | "leases" | "largeValues";

export const formatLargeKey = (i: number, prefix: string): string => `${prefix}large/${i}`;

export interface State {
  /** The revision before a tenth of the keys was written again. */
  readonly oldRevision: number;
  readonly revision: number;
  /** A lease with many keys. */
  readonly lease: LeaseId;
}

/** The fields of a message, or its bytes if the method has no descriptor. */
type Body = Fields | Uint8Array;

export interface HeavyRequest {
  readonly text: string;
  readonly path: string;
  readonly body: Body | ((state: State) => Body);
  readonly needs: Needs;
  /** The request removes the data that it needs. */
  readonly consumes?: true;
  /** The default protocol is gRPC. */
  readonly protocol?: "ws" | "json";
  /** One connection keeps this many of the requests in progress. */
  readonly floodWidth?: number;
  /** Creates a watcher of deletions before the call. Its first events count as the response. */
  readonly watch?: Fields;
}

type Traits = Partial<Omit<HeavyRequest, "text" | "path" | "body">>;

const txnOpsMax = 128;

const method =
  (path: string, shared: Traits = {}) =>
  (text: string, body: HeavyRequest["body"], traits: Traits = {}): HeavyRequest => ({
    text,
    path,
    body,
    needs: "keys",
    ...shared,
    ...traits,
  });

const range = method(paths.range);
const put = method(paths.put);
const txn = method(paths.txn);
const remove = method(paths.delete, { consumes: true });
const lease = (name: string) => method(`/etcdserverpb.Lease/Lease${name}`, { needs: "leasedKeys" });

/** The requests by name. All their keys start with `prefix`. */
export function heavyRequests(prefix = ""): Readonly<Record<string, HeavyRequest>> {
  const under = (name: string) => {
    const { key, rangeEnd } = keysUnder(prefix + name);
    return { key, range_end: rangeEnd };
  };
  const all = under("scale/");
  const large = under("large/");

  const old = (fields: Fields) => (state: State) => ({
    ...all,
    ...fields,
    revision: state.oldRevision,
  });
  const sorted = { ...all, sort_order: SortOrder.ascend, sort_target: SortTarget.value };
  const few = { ...sorted, limit: 10 };
  const keysOnly = { ...all, keys_only: true };
  const withPrevious = { ...all, prev_kv: true };

  const { key, value } = buildNumberedPut(0, prefix);
  const putOp = { request_put: { key, value } };
  const reads = (fields: Fields, ...others: Fields[]) => ({
    success: [{ request_range: fields }, ...others],
  });
  /** The comparison holds for every key, so all are examined. */
  const guarded = (keys: Fields, target: number) => ({
    compare: [{ ...keys, target, result: CompareResult.greater }],
    success: [putOp],
  });

  /** Each slice has too few keys to be expensive on its own. */
  const slices = Array.from({ length: txnOpsMax - 1 }, (_, i) => ({
    key: buildNumberedPut(2_000 * i, prefix).key,
    range_end: buildNumberedPut(2_000 * (i + 1), prefix).key,
  }));
  const largePuts = Array.from({ length: txnOpsMax }, (_, i) => ({
    request_put: {
      key: formatLargeKey(i, prefix),
      value: buildNumberedPut(i).value,
      prev_kv: true,
    },
  }));

  const usage = (text: string, separator: string) =>
    method(usagePath)(
      text,
      encodeUsage(usageRequest(Buffer.from(prefix), { separator, depth: 4 })),
    );
  const json = method("/v3/kv/range", { protocol: "json" });
  const onLarge = { needs: "largeValues" } as const;

  return {
    quiet: range("baseline: count an empty range", {
      ...all,
      range_end: all.key,
      count_only: true,
    }),
    plain: range("all keys and values", all),
    old: range("keys only at an old revision", old(keysOnly)),
    "old-values": range("keys and values at an old revision", old(all)),
    sorted: range("sorted by value, limit 10", few),
    "sorted-all": range("sorted by value, all", sorted),
    "old-sorted": range("sorted by value at an old revision, limit 10", old(few)),
    filtered: range("changed since an old revision", (state) => ({
      ...all,
      min_mod_revision: state.oldRevision + 1,
    })),
    count: range("count of all", { ...all, count_only: true }),
    "old-count": range("count at an old revision", old({ count_only: true })),

    txn: txn("all keys in a txn", reads(keysOnly)),
    "txn-sorted": txn("sorted by value, limit 10, in a txn", reads(few)),
    "txn-write": txn("all keys in a txn that puts", reads(keysOnly, putOp)),
    guard: txn("a put if all keys pass a compare of revisions", guarded(all, CompareTarget.mod)),
    "guard-values": txn(
      "a put if all keys pass a compare of values",
      guarded(all, CompareTarget.value),
    ),
    "guard-nested": txn("the same in a nested txn", {
      success: [{ request_txn: guarded(all, CompareTarget.value) }],
    }),
    "many-ranges": txn("127 ranges of 2,000 keys in a txn that puts", {
      success: [...slices.map((request_range) => ({ request_range })), putOp],
    }),

    json: json("all keys and values as JSON", all),
    "json-sorted": json("sorted by value as JSON", sorted),
    // The typed client accepts 64 MiB.
    ws: range(
      "100,000 keys and values over a WebSocket",
      { ...all, limit: 100_000 },
      { protocol: "ws" },
    ),

    hash: method("/etcdserverpb.Maintenance/HashKV")("HashKV", {}),
    ttl: lease("TimeToLive")("TimeToLive with the keys of a lease", (state) => ({
      ID: state.lease,
      keys: true,
    })),
    leases: lease("Leases")("LeaseLeases", {}, { needs: "leases" }),
    "lease-put": put(
      "a put with a lease that has many keys",
      ({ lease }) => ({ key: buildNumberedPut(0, prefix, lease).key, value, lease }),
      { needs: "leasedKeys" },
    ),
    revoke: lease("Revoke")("revoke a lease with many keys", (state) => ({ ID: state.lease }), {
      consumes: true,
    }),

    du: usage("quorlet du --depth 4", "/"),
    "du-prefixes": usage("quorlet du, with very many prefixes", "1"),
    compact: method(paths.compact)("a compaction", ({ revision }) => ({ revision }), {
      consumes: true,
    }),

    delete: remove("delete all keys", all),
    "delete-prev": remove("delete all keys, with prev_kv", withPrevious),
    "delete-txn": txn(
      "delete all keys in a txn, with prev_kv",
      { success: [{ request_delete_range: withPrevious }] },
      { consumes: true },
    ),
    watched: remove("delete all keys, with a watcher", all, { watch: all }),
    "watched-prev": remove("delete all keys, watched with prev_kv", all, { watch: withPrevious }),
    "watched-ws": remove("delete all keys, watched over a WebSocket", all, {
      protocol: "ws",
      watch: all,
    }),
    "watched-json": method("/v3/kv/deleterange")("delete all keys, watched as JSON", all, {
      protocol: "json",
      consumes: true,
      watch: all,
    }),
    "many-deletes": txn(
      "127 deletions of 2,000 keys in a txn",
      { success: slices.map((request_delete_range) => ({ request_delete_range })) },
      { consumes: true },
    ),

    "flood-puts": put("5,000 concurrent small puts", { key, value }, { floodWidth: 5_000 }),
    "flood-large": put(
      "200 concurrent puts of 500 kB",
      () => ({ key, value: Buffer.alloc(500_000, 7) }),
      { floodWidth: 200 },
    ),
    "flood-lists": range(
      "1,000 concurrent lists of 100 keys",
      { ...all, limit: 100 },
      { floodWidth: 1_000 },
    ),
    "flood-sorted": range(
      "20 concurrent sorted lists",
      { ...few, sort_target: SortTarget.mod },
      { floodWidth: 20 },
    ),

    "large-keys": range("keys only, of large values", { ...large, keys_only: true }, onLarge),
    "large-guard": txn(
      "a put if large values pass a compare",
      guarded(large, CompareTarget.value),
      onLarge,
    ),
    "large-range": txn("large values in a txn that puts", reads(large, putOp), onLarge),
    "large-puts": txn(
      "replace 128 large values, with prev_kv",
      { success: largePuts },
      { ...onLarge, consumes: true },
    ),
    "large-delete": remove(
      "delete large values, with prev_kv",
      { ...large, prev_kv: true },
      onLarge,
    ),
    "large-watch": remove("delete large values, watched with prev_kv", large, {
      ...onLarge,
      watch: { ...large, prev_kv: true },
    }),
  };
}
