// Requests for every method and option, with the permission that each needs and the consistency of
// each read. The expectations are independent of `protocol/methods.ts`. securedServer.ts creates
// their data.
import type { MethodPath } from "../../src/protocol/methods.ts";
import { usageDefaults } from "../../src/protocol/usage/report.ts";

/**
 * `read`, `write` and `readWrite` concern the key `p/key`; with `All`, also other keys with the
 * prefix `p/`.
 */
export type Need =
  | ("nothing" | "noInvalidToken" | "user" | "root" | "beingTheReader")
  | `${"read" | "write" | "readWrite"}${"" | "All"}`;

export type Fields = Readonly<Record<string, unknown>>;

export interface Expected {
  /** Required for reads. A `local` one is served without a quorum. */
  readonly consistency?: "linearizable" | "local";
  /** The error that even a caller with the permission gets. */
  readonly error?: RegExp;
}

export type MethodCase = readonly [need: Need, fields: Fields, expected?: Expected];

const linearizable = { consistency: "linearizable" } as const;
const local = { consistency: "local" } as const;

/**
 * Leases without keys, with `p/key`, with `p/hidden`, and with the key of the election's leader.
 */
export const leases = { empty: 1, ofKey: 2, ofHidden: 3, ofLeader: 4 } as const;
export const leader = { name: "p/e", key: "p/e/4", rev: 2, lease: leases.ofLeader } as const;

const key = { key: "p/key" };
const prefix = { key: "p/", range_end: "p0" };
const fromKey = { ...key, range_end: "\0" };
const hashedPassword = btoa(`$2a$04$${"a".repeat(53)}`);

const withBothConsistencies = (need: Need, fields: Fields): MethodCase[] => [
  [need, { ...fields, serializable: false }, linearizable],
  [need, { ...fields, serializable: true }, local],
];

const streamedRanges: readonly MethodCase[] = [
  ...withBothConsistencies("read", key),
  ...withBothConsistencies("readAll", prefix),
  ["root", fromKey, linearizable],
  ["readAll", { ...key, range_end: "p0", limit: 1 }, linearizable],
  ["read", { ...key, revision: 4 }, linearizable],
  ["readAll", { ...prefix, keys_only: true }, linearizable],
  ["readAll", { ...prefix, count_only: true }, linearizable],
];
const ranges: readonly MethodCase[] = [
  ...streamedRanges,
  // A range that is sorted by value is read in steps.
  ...withBothConsistencies("readAll", { ...prefix, sort_order: 2, sort_target: 4 }),
  ["readAll", { ...prefix, min_mod_revision: 1, max_mod_revision: 9 }, linearizable],
  ["readAll", { ...prefix, min_create_revision: 1, max_create_revision: 9 }, linearizable],
];
const puts: readonly MethodCase[] = [
  ["write", { ...key, value: "v" }],
  ["readWrite", { ...key, prev_kv: true }],
  ["write", { ...key, ignore_value: true, ignore_lease: true }],
  ["write", { ...key, lease: leases.empty }],
  ["writeAll", { ...key, lease: leases.ofHidden }],
];
const deletions: readonly MethodCase[] = [
  ["write", key],
  ["readWrite", { ...key, prev_kv: true }],
  ["writeAll", prefix],
  ["readWriteAll", { ...prefix, prev_kv: true }],
  ["root", fromKey],
];

/** An operation needs its permission in both branches, and also in a nested transaction. */
const inTxn = (name: string, cases: readonly MethodCase[]): MethodCase[] =>
  cases.flatMap(([need, fields, expected = {}]): MethodCase[] => [
    [need, { success: [{ [name]: fields }] }, expected],
    [need, { failure: [{ [name]: fields }] }, expected],
    [need, { failure: [{ request_txn: { success: [{ [name]: fields }] } }] }, linearizable],
  ]);

const operands = [
  { version: 1 },
  { create_revision: 1 },
  { mod_revision: 1 },
  { value: "v" },
  { lease: 1 },
];
const get = { request_range: key };
const staleGet = { request_range: { ...key, serializable: true } };
const txns: readonly MethodCase[] = [
  ...inTxn("request_range", ranges),
  ...inTxn("request_put", puts),
  ...inTxn("request_delete_range", deletions),
  // As in etcd, a transaction without ranges counts as serializable.
  ...operands.map(
    (operand, target): MethodCase => [
      "read",
      { compare: [{ ...key, target, result: 1, ...operand }] },
      local,
    ],
  ),
  ["readAll", { compare: [key, prefix], success: [get] }, linearizable],
  ["readAll", { success: [get, { request_range: prefix }] }, linearizable],
  ["readAll", { success: [{ request_txn: { compare: [prefix] } }] }, linearizable],
  ["readWrite", { compare: [key], success: [{ request_put: key }] }],
  ["readWrite", { success: [{ request_put: key }, get] }],
  ["read", { success: [staleGet, get] }, linearizable],
  ["read", { success: [staleGet], failure: [staleGet, get] }, linearizable],
];

const watchOptions = {
  progress_notify: true,
  filters: [1],
  prev_kv: true,
  watch_id: 7,
  fragment: true,
};
const notCounter = { error: /must be a signed 64-bit integer/ };
const noMember = { error: /member not found/ };
/** test/server/enrollment checks the certificates. */
const noCertificate = { error: /requires gRPC with a client certificate/ };

// biome-ignore format: one row per method
export const methodCases: Readonly<Record<MethodPath, readonly MethodCase[]>> = {
  "/etcdserverpb.KV/Range": ranges,
  "/etcdserverpb.KV/RangeStream": streamedRanges,
  "/etcdserverpb.KV/Put": puts,
  "/etcdserverpb.KV/DeleteRange": deletions,
  "/etcdserverpb.KV/Txn": txns,
  "/etcdserverpb.KV/Compact": [["root", { revision: 2 }], ["root", { revision: 2, physical: true }]],

  "/etcdserverpb.Watch/Watch": [
    ["read", { create_request: key }, local],
    ["read", { create_request: { ...key, start_revision: 1, ...watchOptions } }, local],
    ["readAll", { create_request: { ...prefix, start_revision: 1 } }, local],
    ["root", { create_request: fromKey }, local],
  ],

  "/etcdserverpb.Lease/LeaseGrant": [["user", { TTL: 60, ID: 9 }]],
  "/etcdserverpb.Lease/LeaseRevoke": [["user", { ID: leases.empty }], ["write", { ID: leases.ofKey }], ["writeAll", { ID: leases.ofHidden }]],
  "/etcdserverpb.Lease/LeaseKeepAlive": [["user", { ID: leases.empty }], ["write", { ID: leases.ofKey }], ["writeAll", { ID: leases.ofHidden }]],
  "/etcdserverpb.Lease/LeaseTimeToLive": [
    ["user", { ID: leases.ofHidden }, linearizable],
    ["read", { ID: leases.ofKey, keys: true }, linearizable],
    ["readAll", { ID: leases.ofHidden, keys: true }, linearizable],
  ],
  "/etcdserverpb.Lease/LeaseLeases": [["readAll", {}, local]],

  "/etcdserverpb.Cluster/MemberList": [["user", {}, local], ["user", { linearizable: true }, linearizable]],
  "/etcdserverpb.Cluster/MemberAdd": [["root", { peerURLs: ["http://m9:2380"], isLearner: true }]],
  "/etcdserverpb.Cluster/MemberRemove": [["root", { ID: 9 }, noMember]],
  "/etcdserverpb.Cluster/MemberUpdate": [["root", { ID: 1, peerURLs: ["http://m9:2380"] }]],
  "/etcdserverpb.Cluster/MemberPromote": [["root", { ID: 9 }, noMember]],

  "/etcdserverpb.Maintenance/Status": [["user", {}, local]],
  "/etcdserverpb.Maintenance/Alarm": [["user", { action: 0 }, linearizable], ["root", { action: 1, memberID: 1, alarm: 1 }], ["root", { action: 2, memberID: 1, alarm: 1 }]],
  "/etcdserverpb.Maintenance/Defragment": [["root", {}]],
  "/etcdserverpb.Maintenance/Hash": [["root", {}, local]],
  "/etcdserverpb.Maintenance/HashKV": [["root", { revision: 2 }, local]],
  "/etcdserverpb.Maintenance/Snapshot": [["root", {}, local]],
  "/etcdserverpb.Maintenance/MoveLeader": [["root", { targetID: 1 }]],
  "/etcdserverpb.Maintenance/Downgrade": [["root", { action: 0, version: "3.6" }], ["root", { action: 1, version: "3.6" }]],

  "/etcdserverpb.Auth/Authenticate": [["nothing", { name: "nobody", password: "x" }, { ...linearizable, error: /authentication failed/ }]],
  "/etcdserverpb.Auth/AuthEnable": [["root", {}]],
  "/etcdserverpb.Auth/AuthDisable": [["root", {}]],
  "/etcdserverpb.Auth/AuthStatus": [["noInvalidToken", {}, linearizable]],
  "/etcdserverpb.Auth/UserAdd": [["root", { name: "new", password: "x" }], ["root", { name: "new", hashedPassword }], ["root", { name: "new", options: { no_password: true } }]],
  "/etcdserverpb.Auth/UserGet": [["beingTheReader", { name: "reader" }, linearizable], ["root", { name: "root" }, linearizable]],
  "/etcdserverpb.Auth/UserList": [["root", {}, linearizable]],
  "/etcdserverpb.Auth/UserDelete": [["root", { name: "reader" }]],
  "/etcdserverpb.Auth/UserChangePassword": [["root", { name: "reader", password: "x" }], ["root", { name: "reader", hashedPassword }]],
  "/etcdserverpb.Auth/UserGrantRole": [["root", { user: "reader", role: "root" }]],
  "/etcdserverpb.Auth/UserRevokeRole": [["root", { name: "reader", role: "reader" }]],
  "/etcdserverpb.Auth/RoleAdd": [["root", { name: "new" }]],
  "/etcdserverpb.Auth/RoleGet": [["beingTheReader", { role: "reader" }, linearizable]],
  "/etcdserverpb.Auth/RoleList": [["root", {}, linearizable]],
  "/etcdserverpb.Auth/RoleDelete": [["root", { role: "reader" }]],
  "/etcdserverpb.Auth/RoleGrantPermission": [["root", { name: "reader", perm: { permType: 2, ...prefix } }]],
  "/etcdserverpb.Auth/RoleRevokePermission": [["root", { role: "reader", ...prefix }]],

  "/v3lockpb.Lock/Lock": [["readWriteAll", { name: "p/free", lease: leases.empty }]],
  "/v3lockpb.Lock/Unlock": [["write", key]],

  "/v3electionpb.Election/Campaign": [["readWriteAll", { name: "p/free", lease: leases.empty, value: "v" }]],
  "/v3electionpb.Election/Proclaim": [["readWriteAll", { leader, value: "v" }]],
  "/v3electionpb.Election/Leader": [["readAll", { name: leader.name }, linearizable]],
  "/v3electionpb.Election/Observe": [["readAll", { name: leader.name }, linearizable]],
  "/v3electionpb.Election/Resign": [["readWriteAll", { leader }]],

  "/grpc.health.v1.Health/Check": [["nothing", { service: "" }, local]],
  "/grpc.health.v1.Health/List": [["nothing", {}, local]],
  "/grpc.health.v1.Health/Watch": [["nothing", {}, local]],

  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": [["nothing", {}, local]],
  "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": [["nothing", {}, local]],

  "/quorlet.Counter/Increment": [
    ["readWrite", key, notCounter],
    ["readWrite", { ...key, by: -2, max: 5, TTL: 60, safe_integer: true }, notCounter],
  ],

  "/quorlet.History/Identity": withBothConsistencies("user", {}),
  "/quorlet.History/RevisionAt": [["user", {}, { ...linearizable, error: /recorded/ }]],
  "/quorlet.History/Times": [["user", {}, linearizable]],

  "/quorlet.Session/Fence": [["user", { session: "name" }]],

  "/quorlet.Config/List": withBothConsistencies("root", {}),
  "/quorlet.Config/Set": [["root", { name: "retention", text: "1h" }]],
  "/quorlet.Config/Unset": [["root", { name: "retention" }]],

  "/quorlet.Quota/List": withBothConsistencies("user", {}),
  "/quorlet.Quota/Set": [["root", { prefix: "p/key", bytes_max: 1 << 20, keys_max: 100 }]],
  "/quorlet.Quota/Remove": [["root", { prefix: "p/hidden" }]],

  "/quorlet.Credentials/Authorities": [["nothing", {}, local]],
  "/quorlet.Credentials/Renew": [["nothing", {}, noCertificate]],
  "/quorlet.Credentials/Issue": [["root", {}, noCertificate]],
  "/quorlet.Credentials/List": [["root", {}, noCertificate]],
  "/quorlet.Credentials/Revoke": [["root", {}, noCertificate]],

  "/quorlet.Inspect/Hello": [["nothing", {}, local]],
  "/quorlet.Inspect/List": [["user", { prefix: "p/", separator: "/", from: "", withDeleted: true }, local]],
  "/quorlet.Inspect/Search": [["user", { text: "e", inValues: true, from: "", withDeleted: true }, local]],
  "/quorlet.Inspect/History": [["read", { ...key, from: 0 }, local]],
  "/quorlet.Inspect/Leases": [["user", { from: 0 }, local]],
  "/quorlet.Inspect/Queues": [["user", { from: 0 }, local]],
  "/quorlet.Inspect/Watchers": [["user", {}, local]],
  "/quorlet.Inspect/Load": [["user", { depth: 2, groupBy: "user" }, local]],
  "/quorlet.Inspect/Users": [["user", {}, local]],
  "/quorlet.Inspect/Harm": [["user", {}, { ...local, error: /requires a single-process cluster/ }]],
  "/quorlet.Inspect/Order": [["root", {}, { error: /must name a dashboard action/ }]],
  "/quorlet.Inspect/Usage": withBothConsistencies("read", { ...usageDefaults, prefix: "p/" }),
  "/quorlet.Inspect/Stages": [["root", {}, { ...local, error: /samplesPerMillion must be/ }]],
  "/quorlet.Inspect/Activity": [["user", {}, local]],
};
