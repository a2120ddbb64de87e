// Every family in /metrics changes under load, or when members are added, paused or killed.
// Constant families have a reason here or in server/metrics/constantFamilies.ts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { Cluster, type MemberHandle, op } from "../../../src/quorlet.ts";
import { GrpcStats } from "../../../src/server/grpc/stats.ts";
import { constantFamilies } from "../../../src/server/metrics/constantFamilies.ts";
import { writeGrpc } from "../../../src/server/metrics/grpcFamilies.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";
import { GatewayClient, type GatewayResponse } from "../../support/clients/gatewayClient.ts";
import { WatchClient } from "../../support/clients/watchClient.ts";
import { type Family, numberOf, parseMetrics } from "../../support/metricsPage.ts";
import { noProc } from "../../support/needs.ts";
import { retryTransient } from "../../support/turns.ts";

const waitMsMax = 60_000;

/** Read by etcd's own alert rules and by its old and new dashboard. */
const usedByDashboards = [
  "etcd_network_peer_sent_failures_total",
  "etcd_server_has_leader",
  "etcd_server_leader_changes_seen_total",
  "grpc_server_handled_total",
  "etcd_network_peer_round_trip_time_seconds",
  "etcd_server_proposals_failed_total",
  "etcd_disk_wal_fsync_duration_seconds",
  "etcd_disk_backend_commit_duration_seconds",
  "etcd_mvcc_db_total_size_in_bytes",
  "etcd_server_quota_backend_bytes",
  "etcd_mvcc_db_total_size_in_use_in_bytes",
  "grpc_server_started_total",
  "process_resident_memory_bytes",
  "etcd_network_client_grpc_received_bytes_total",
  "etcd_network_client_grpc_sent_bytes_total",
  "etcd_network_peer_received_bytes_total",
  "etcd_network_peer_sent_bytes_total",
  "etcd_server_proposals_pending",
  "etcd_server_proposals_committed_total",
  "etcd_server_proposals_applied_total",
  "etcd_debugging_mvcc_slow_watcher_total",
  "process_start_time_seconds",
  "process_open_fds",
  "process_max_fds",
  "process_cpu_seconds_total",
];

/** Right as they are: what would move them does not happen here. */
const constantReasons: Readonly<Record<string, string>> = {
  ...Object.fromEntries(constantFamilies.map(({ name, reason }) => [name, reason])),
  etcd_cluster_version: "of the release",
  etcd_server_version: "of the release",
  etcd_server_go_version: "of Node",
  go_info: "of Node",
  etcd_server_id: "of the member",
  etcd_server_quota_backend_bytes: "a setting",
  etcd_server_feature_enabled: "settings",
  process_start_time_seconds: "there is one start",
  process_max_fds: "a limit of the system",
  os_fd_limit: "a limit of the system",
  process_virtual_memory_max_bytes: "a limit of the system",
  go_memstats_next_gc_bytes: "a limit of the heap",
  promhttp_metric_handler_requests_in_flight: "the scrape itself",
  etcd_server_slow_apply_total: "no disk is slow enough: test/member/turn/slowRequests.test.ts",
  quorlet_setting_info: "settings",
  quorlet_disk_full: "no disk is full: test/admin/doctor/doctor.test.ts",
  quorlet_disk_short: "no disk is short: test/cli/doctor/doctorFullDisk.slow.test.ts",
  quorlet_disk_reserve_reached: "the same",
  quorlet_disk_reserve_taken: "the same",
  quorlet_early_compaction_expected: "retention-min is off",
  quorlet_space_limit_bytes: "depends on the file system",
  quorlet_space_reached_seconds: "takes minutes of growth: test/member/space/space.test.ts",
  quorlet_history_conflict: "no history differs: conflict.slow.test.ts",
  quorlet_history_isolated: "no history differs: agreement.slow.test.ts",
  quorlet_peer_state_differs: "no state differs: test/member/agreement",
  quorlet_disk_size_bytes: "constant",
  quorlet_disk_available_bytes: "depends on the file system",
  quorlet_feature_level: "no cluster setting is used",
  quorlet_early_compactions_total: "retention-min is off: test/member/clusterConfig.test.ts",
  quorlet_store_cold: "the store stays in memory: test/storage/lmdb/coldReads.test.ts",
  quorlet_store_disk_waits_total: "the same",
  quorlet_store_preloaded_bytes_total: "the same",
  quorlet_build_info: "constant: test/admin/doctor/doctor.test.ts",
  quorlet_slow_commands_total: "no command waits so long: test/member/turn/slowRequests.test.ts",
  etcd_mvcc_db_open_read_transactions:
    "may be over at once: test/member/snapshots/snapshot.slow.test.ts",
  etcd_network_snapshot_send_inflights_total:
    "may be over at once: test/member/snapshots/snapshot.slow.test.ts",
  etcd_network_snapshot_receive_inflights_total: "the same",
  etcd_server_snapshot_apply_in_progress_total: "the same",
  etcd_disk_defrag_inflight: "may be over at once: test/member/store/defragment.test.ts",
  quorlet_quota_reached_seconds: "takes minutes of growth: test/member/space/quota.test.ts",
  quorlet_apply_paused_seconds_total: "needs a store that cannot keep up",
  quorlet_unflushed_bytes: "may be written whenever somebody looks",
  quorlet_memory_budget_bytes: "constant: test/e2e/wire/memoryBudget.slow.test.ts",
  quorlet_memory_limit_bytes: "follows the use: test/base/memory/memoryLimits.test.ts",
  quorlet_memory_response_wait_seconds:
    "needs slow clients: test/protocol/http2/slowClients.test.ts",
};

/** What each member said, scrape by scrape. */
class Pages {
  readonly #known = new Set<string>();
  readonly #first = new Map<string, string>();
  readonly changed = new Set<string>();
  readonly seen = new Set<string>();

  async sample(members: readonly MemberHandle[]): Promise<ReadonlyMap<string, Family>[]> {
    return Promise.all(members.map((member) => this.#sampleMember(member)));
  }

  async #sampleMember({
    name: member,
    endpoint,
  }: MemberHandle): Promise<ReadonlyMap<string, Family>> {
    const client = new GatewayClient(endpoint);
    const { status, contentType, text } = await client.request({ method: "GET", path: "/metrics" });
    client.close();
    assert.equal(status, 200);
    assert.equal(contentType, "text/plain; version=0.0.4; charset=utf-8");

    const families = parseMetrics(text);
    const isFirst = !this.#known.has(member);
    for (const [name, { samples }] of families) {
      this.seen.add(name);
      // A series that comes with a count has moved from nothing.
      const values = samples
        .filter(({ value }) => value !== 0)
        .map((sample) => Object.values(sample));
      const now = JSON.stringify(values);
      // A new member may have received its snapshot before the first scrape.
      const initial = isFirst && !name.includes("snap") ? now : "[]";
      const before = this.#first.get(`${member} ${name}`) ?? initial;
      this.#first.set(`${member} ${name}`, before);
      if (before !== now) this.changed.add(name);
    }

    this.#known.add(member);
    return families;
  }
}

test("every metric family changes under load, or has a listed reason to stay constant", {
  skip: noProc,
}, async () => {
  const dataDir = tempDir();
  const pages = new Pages();
  await using cluster = await Cluster.start({ dataDir, snapshotEntries: 12, catchUpEntries: 2 });
  await pages.sample(cluster.members);
  const leader = cluster.members.find(({ role }) => role === "leader");
  assert.ok(leader);
  const gateway = new GatewayClient(leader.endpoint);

  await gateway.post("/v3/lease/grant", { ID: 5, TTL: 1 });
  await typicalLoad(gateway);
  await slowWatcher(pages, leader, gateway);
  cluster.faults.pause(leader.name, 400);
  await untilChanged(pages, [leader], "etcd_server_heartbeat_send_failures_total");
  await newMember(pages, cluster, gateway);
  await untilChanged(pages, [leader], "etcd_debugging_server_lease_expired_total");
  await lostQuorum(pages, cluster, leader, gateway);
  gateway.close();
  await pages.sample(cluster.members.filter(({ state }) => state === "serving"));

  const absent = [...usedByDashboards, ...Object.keys(constantReasons)].filter(
    (name) => !pages.seen.has(name),
  );
  assert.deepEqual(absent, [], "not on any page");

  // It is either 1 or absent, and a page may miss it.
  pages.seen.delete("quorlet_peer_state_uncompared");
  const still = [...pages.seen].filter(
    (name) => !pages.changed.has(name) && !(name in constantReasons),
  );
  assert.deepEqual(still, [], "never moved");

  // Nor may a reason outlive what it is the reason for.
  const moving = constantFamilies.filter(({ name }) => pages.changed.has(name));
  assert.deepEqual(moving, []);
});

test("each request is counted once, by type and outcome", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const client = cluster.client();

  await Promise.all([
    client.put("a", ""),
    client.put("b", ""),
    client.delete("a"),
    client.put("c", ""),
  ]);
  await client.get("b");
  await assert.rejects(client.get("b", { revision: 99 }));
  await client.txn().then(op.get("b")).commit();

  const [page = assert.fail()] = await new Pages().sample(cluster.members);
  const requests = (type: string, success = "true"): number | undefined =>
    numberOf(page, "etcd_server_request_duration_seconds_count", { type, success });
  assert.equal(requests("Put"), 3);
  assert.equal(requests("DeleteRange"), 1);
  assert.equal(requests("Put", "false"), 0);
  assert.equal(requests("Range"), 1);
  assert.equal(requests("Range", "false"), 1);
  assert.equal(requests("ReadonlyTxn"), 1);
  for (const success of ["true", "false"]) {
    assert.equal(numberOf(page, "etcd_server_range_duration_seconds_count", { success }), 1);
  }
});

test("request durations are recorded when enabled", () => {
  const page = ({ isTimed }: { isTimed: boolean }): ReadonlyMap<string, Family> => {
    const stats = new GrpcStats({ isTimed });
    stats.of("/etcdserverpb.KV/Put").handling.observe(0.2);
    const text = new MetricsText();
    writeGrpc(text, stats);
    return parseMetrics(text.take());
  };
  const name = "grpc_server_handling_seconds";
  const labels = { grpc_method: "Put", grpc_service: "etcdserverpb.KV", grpc_type: "unary" };

  const timed = page({ isTimed: true });
  assert.equal(numberOf(timed, `${name}_bucket`, { ...labels, le: "0.1" }), 0);
  assert.equal(numberOf(timed, `${name}_bucket`, { ...labels, le: "0.25" }), 1);
  assert.ok(!page({ isTimed: false }).has(name));
});

async function untilChanged(
  pages: Pages,
  members: readonly MemberHandle[],
  ...names: readonly string[]
): Promise<void> {
  for (const endMs = performance.now() + waitMsMax; ;) {
    await pages.sample(members);
    const waiting = names.filter((name) => !pages.changed.has(name));
    if (waiting.length === 0) return;
    assert.ok(performance.now() < endMs, `${waiting} did not move`);
  }
}

async function good(response: Promise<GatewayResponse>): Promise<string> {
  const { status, text } = await response;
  assert.equal(status, 200, text);
  return text;
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const put = (key: string, value = ""): object => ({ key: base64(key), value: base64(value) });

/** Valid and invalid calls of every kind, and a kubelet's probes. */
async function typicalLoad(gateway: GatewayClient): Promise<void> {
  for (let i = 0; i < 20; i++) {
    await good(gateway.post("/v3/kv/put", put(`k${i}`, "v")));
    await good(gateway.post("/v3/kv/range", { key: base64(`k${i}`) }));
  }

  const success = [{ request_put: put("a") }, { request_put: put("b") }];
  await good(gateway.post("/v3/kv/txn", { success }));
  await good(gateway.post("/v3/kv/deleterange", { key: base64("k1") }));
  assert.equal((await gateway.post("/v3/kv/put", { ...put("c"), lease: 4711 })).status, 404);
  assert.equal((await gateway.post("/v3/kv/range", {})).status, 400);

  await good(gateway.post("/v3/lease/grant", { ID: 77, TTL: 60 }));
  await good(gateway.post("/v3/lease/keepalive", { ID: 77 }));
  await good(gateway.post("/v3/lease/revoke", { ID: 77 }));

  const { header } = JSON.parse(await good(gateway.post("/v3/maintenance/hashkv", {})));
  await good(gateway.post("/v3/kv/compaction", { revision: header.revision, physical: true }));
  await good(gateway.post("/v3/auth/role/add", { name: "r" }));
  await good(gateway.post("/v3/maintenance/alarm", { action: "DEACTIVATE", alarm: "NOSPACE" }));
  await good(gateway.post("/v3/maintenance/defragment", {}));

  for (const path of ["/health", "/livez", "/readyz"]) {
    await gateway.request({ method: "GET", path });
  }
}

/** One that takes nothing, until its events wait; and one whose request makes no sense. */
async function slowWatcher(
  pages: Pages,
  leader: MemberHandle,
  gateway: GatewayClient,
): Promise<void> {
  const watch = new WatchClient(leader.endpoint);
  watch.create({ key: Buffer.from("w") });
  await watch.until("a watcher", () => watch.responses.length === 1);
  watch.send({ progress_request: {} });
  await watch.until("its progress", () => watch.responses.length === 2);
  watch.pause();

  const names = [
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_mvcc_pending_events_total",
  ];
  const value = "v".repeat(500_000);
  for (let i = 0; i < 100 && !names.every((name) => pages.changed.has(name)); i++) {
    await good(gateway.post("/v3/kv/put", put("w", value)));
    await pages.sample([leader]);
  }
  watch.close();

  const malformed = new WatchClient(leader.endpoint);
  malformed.sendBytes(Buffer.from("ff", "hex"));
  assert.equal((await malformed.ended()).code, 13);
  malformed.close();
}

/**
 * It is given a snapshot, for the log no longer begins at the beginning, is promoted, and leads.
 */
async function newMember(pages: Pages, cluster: Cluster, gateway: GatewayClient): Promise<void> {
  const added = await cluster.addMember({ learner: true });
  await retryTransient(async () => {
    const page = parseMetrics(await (await fetch(`http://${added.endpoint}/metrics`)).text());
    assert.equal(numberOf(page, "etcd_server_is_learner"), 1);
  }, "the learner has caught up");
  await pages.sample([added]);

  const [first] = cluster.members;
  assert.ok(first);
  const promote = (id: bigint): Promise<GatewayResponse> =>
    gateway.post("/v3/cluster/member/promote", { ID: `${id}` });
  assert.equal((await promote(first.id)).status, 400);
  for (const endMs = performance.now() + waitMsMax; ;) {
    const { status, text } = await promote(added.id);
    if (status === 200) break;
    assert.ok(performance.now() < endMs, text);
  }

  // Only the leader accepts a transfer, and the earlier pause may have caused an election.
  await retryTransient(async () => {
    const leader =
      cluster.members.find(({ role }) => role === "leader") ?? assert.fail("no leader");
    const client = new GatewayClient(leader.endpoint);
    await good(
      client.post("/v3/maintenance/transfer-leadership", { targetID: `${added.id}` }),
    ).finally(() => client.close());
  }, "the new member is the leader");
  await untilChanged(pages, cluster.members, "etcd_server_leader_changes_seen_total");
}

/** Half of the members die, so there is no leader and requests eventually fail. */
async function lostQuorum(
  pages: Pages,
  cluster: Cluster,
  leader: MemberHandle,
  gateway: GatewayClient,
): Promise<void> {
  const others = cluster.members.filter(({ name }) => name !== leader.name).slice(0, 2);
  await Promise.all(others.map((member) => member.kill()));

  const late = Promise.all([
    gateway.post("/v3/kv/put", put("late")),
    gateway.post("/v3/kv/range", { key: base64("late") }),
  ]);
  const left = cluster.members.filter(({ state }) => state === "serving");
  await untilChanged(pages, left, "etcd_server_proposals_pending", "quorlet_pending_reads");

  for (const { status } of await late) assert.notEqual(status, 200);
  assert.equal((await gateway.request({ method: "GET", path: "/health" })).status, 503);
  await pages.sample(left);
}
