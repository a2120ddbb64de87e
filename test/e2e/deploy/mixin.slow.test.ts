// Prometheus evaluates the conditions of etcd's monitoring mixin, and our own rules, over real
// scrapes. What happened between two scrapes is taken to happen in each minute of half an hour.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { type Family, numberOf, parseMetrics } from "../../support/metricsPage.ts";
import { projectRoot } from "../../support/paths.ts";
import { retryTransient } from "../../support/turns.ts";

type Page = ReadonlyMap<string, Family>;

const skip =
  spawnSync("promtool", ["--version"]).status !== 0 && "no promtool (Debian: prometheus)";
const minutes = 30;
const size = "etcd_mvcc_db_total_size_in_bytes";
const used = "etcd_mvcc_db_total_size_in_use_in_bytes";
const quota = "etcd_server_quota_backend_bytes";
const failures =
  "DataLoss|DeadlineExceeded|FailedPrecondition|Internal|ResourceExhausted|Unavailable|Unknown";

const calls = (codes: string): string =>
  `sum by (grpc_method) (rate(grpc_server_handled_total{grpc_code=~"${codes}"}[5m]))`;
const p99 = (name: string): string => `histogram_quantile(0.99, rate(${name}_seconds_bucket[5m]))`;

/**
 * What each alert reads, and when it fires. Times depend on the machine: they only have to be
 * numbers.
 */
const mixin: Readonly<Record<string, { readonly reads: string; readonly fires?: string }>> = {
  etcdMembersDown: { reads: "rate(etcd_network_peer_sent_failures_total[2m])", fires: "> 0.01" },
  etcdNoLeader: { reads: "etcd_server_has_leader", fires: "== 0" },
  etcdHighNumberOfLeaderChanges: {
    reads: "increase(etcd_server_leader_changes_seen_total[15m])",
    fires: ">= 4",
  },
  etcdHighNumberOfFailedGRPCRequests: {
    reads: `${calls(failures)} / ${calls(".*")}`,
    fires: "> 0.01",
  },
  etcdHighNumberOfFailedProposals: {
    reads: "rate(etcd_server_proposals_failed_total[15m])",
    fires: "> 5",
  },
  etcdDatabaseQuotaLowSpace: { reads: `${size} / ${quota}`, fires: "> 0.95" },
  etcdExcessiveDatabaseGrowth: { reads: `predict_linear(${size}[4h], 14400)`, fires: `> ${quota}` },
  etcdDatabaseHighFragmentationRatio: {
    reads: `${used} / ${size}`,
    fires: `< 0.5 and ${used} > 100 * 2^20`,
  },
  etcdGRPCRequestsSlow: { reads: p99("grpc_server_handling") },
  etcdMemberCommunicationSlow: { reads: p99("etcd_network_peer_round_trip_time") },
  etcdHighFsyncDurations: { reads: p99("etcd_disk_wal_fsync_duration") },
  etcdHighCommitDurations: { reads: p99("etcd_disk_backend_commit_duration") },
};

function condition(alert: string): string {
  const { reads, fires } = mixin[alert] ?? assert.fail(alert);
  return fires === undefined ? reads : `${reads} ${fires}`;
}

const firingOwnAlerts = (alerts: string): string =>
  `ALERTS{alertstate="firing", alertname=~"Quorlet(${alerts})"}`;

test("alert expressions evaluate, stay inactive in a healthy cluster, and fire when a member dies", {
  skip,
}, async () => {
  await using cluster = await ProcessCluster.start({ members: 2, flags: ["--metrics=extensive"] });
  const { endpoint, before, healthy } = await retryTransient(
    () => Promise.any(cluster.endpoints.map(scrapeActiveLeader)),
    "a leader serves without an election",
  );

  await cluster.kill9(cluster.endpoints.findIndex((other) => other !== endpoint));
  const alone = await retryTransient(async () => {
    const page = await scrape(endpoint);
    assert.equal(numberOf(page, "etcd_server_has_leader"), 0);
    return page;
  }, "the leader steps down");

  const withThreshold = Object.keys(mixin).filter((alert) => mixin[alert]?.fires !== undefined);
  const tests = [
    promTest([before, healthy], {
      some: Object.values(mixin).map(({ reads }) => `${reads} >= 0`),
      none: [
        ...withThreshold.map(condition),
        firingOwnAlerts("NoLeader|Many.*|Peer.*|Failed.*|Quota.*|Alarm"),
      ],
    }),
    promTest([healthy, alone], {
      some: [
        condition("etcdNoLeader"),
        condition("etcdMembersDown"),
        firingOwnAlerts("NoLeader"),
        firingOwnAlerts("PeerDisconnected"),
      ],
      none: [condition("etcdDatabaseQuotaLowSpace"), firingOwnAlerts("Quota.*|Alarm")],
    }),
  ];

  const file = join(cluster.folder, "alerts.json");
  writeFileSync(
    file,
    JSON.stringify({ rule_files: [join(projectRoot, ".deploy/alerts.yml")], tests }),
  );
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", file], {
    encoding: "utf8",
  });
  assert.equal(status, 0, stdout + stderr);
});

async function scrape(endpoint: string): Promise<Page> {
  return parseMetrics(await (await fetch(`http://${endpoint}/metrics`)).text());
}

/**
 * Two scrapes, between which a put has reached the store.
 * @throws unless the member leads all the while.
 */
async function scrapeActiveLeader(endpoint: string) {
  const before = await scrape(endpoint);
  assert.equal(numberOf(before, "etcd_server_is_leader"), 1);

  assert.equal((await ownCtl({ args: ["put", "a", "1", "--endpoints", endpoint] })).code, 0);
  const hasMoved = (page: Page, name: string): boolean =>
    numberOf(page, name) !== numberOf(before, name);
  const healthy = await retryTransient(async () => {
    const page = await scrape(endpoint);
    assert.ok(hasMoved(page, "etcd_disk_backend_commit_duration_seconds_count"));
    return page;
  }, "the store is written");

  assert.ok(
    !hasMoved(healthy, "etcd_server_leader_changes_seen_total") &&
      !hasMoved(healthy, "etcd_server_is_leader"),
  );
  assert.ok(hasMoved(healthy, "etcd_network_peer_round_trip_time_seconds_count"));
  return { endpoint, before, healthy };
}

/**
 * A test in the form of `promtool test rules`: these expressions have some result, and those have
 * none.
 */
function promTest(
  [before, now]: readonly [Page, Page],
  { some, none }: Readonly<Record<"some" | "none", readonly string[]>>,
): object {
  const series = [...now.values()].flatMap(({ type, samples }) =>
    samples.map(({ name, labels, value }) => {
      const isCounted = type === "counter" || type === "histogram";
      const rise = isCounted ? value - (numberOf(before, name, labels) ?? 0) : 0;
      const pairs = Object.entries({ ...labels, job: "etcd", instance: "leader" });
      const values = Array.from({ length: minutes + 1 }, (_, minute) => value + minute * rise);
      return {
        series: `${name}{${pairs.map(([label, text]) => `${label}="${text}"`)}}`,
        values: values.join(" ").replaceAll("Infinity", "Inf"),
      };
    }),
  );

  const expectation = (expr: string, samples: readonly object[]) => ({
    expr,
    eval_time: `${minutes}m`,
    exp_samples: samples,
  });
  return {
    interval: "1m",
    input_series: series,
    promql_expr_test: [
      ...some.map((expr) => expectation(`group(${expr})`, [{ labels: "{}", value: 1 }])),
      ...none.map((expr) => expectation(expr, [])),
    ],
  };
}
