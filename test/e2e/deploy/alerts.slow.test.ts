// The alert rules read what members report: a rule over a metric or label that is not there never
// fires.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { metricsPage } from "../../../src/backup/metrics.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { writeAgreement } from "../../../src/server/metrics/agreementFamilies.ts";
import { writeExpiringClients } from "../../../src/server/metrics/doctorFamilies.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";
import { differingPeer } from "../../generate/fullMetricsPages.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { parseMetrics } from "../../support/metricsPage.ts";
import { projectRoot } from "../../support/paths.ts";

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: Readonly<Record<string, string>>;
}

/** Prometheus adds these labels to whatever it scrapes, and `up` to each target. */
const addedLabels = ["instance", "job"];
const operators = new Set([
  "and",
  "by",
  "on",
  "or",
  "unless",
  "without",
  "ignoring",
  "bool",
  "offset",
]);
const grouping = /\b(?:by|without|on|ignoring)\s*\(([^)]*)\)/g;

const { groups }: { readonly groups: readonly { readonly rules: readonly Rule[] }[] } = parse(
  readFileSync(join(projectRoot, ".deploy/alerts.yml"), "utf8"),
);
const rules = groups.flatMap((group) => group.rules);

const idleBackup = {
  ...({
    state: "active",
    revision: 5,
    gaps: 0,
    failures: 0,
    heldPeriods: 0,
    clockSteps: 0,
  } as const),
  ...{ revisionTimeMs: 1, ageMs: 5_000, snapshotTimeMs: 1, oldestTimeMs: 1 },
};

/** Metrics of an expression, and every label that the rule names. */
function namesReadBy({ expr, annotations }: Rule): {
  readonly metrics: readonly string[];
  readonly labels: readonly string[];
} {
  const matchers = [...expr.matchAll(/\{([^}]*)\}/g)].flatMap(([, inner = ""]) =>
    [...inner.matchAll(/(\w+)\s*(?:=~|!~|!=|=)/g)].map(([, label = ""]) => label),
  );
  const grouped = [...expr.matchAll(grouping)].flatMap(([, list = ""]) => list.split(/\s*,\s*/));
  const shown = [
    ...Object.values(annotations)
      .join()
      .matchAll(/\$labels\.(\w+)/g),
  ].map(([, label = ""]) => label);
  const bare = expr.replace(/\{[^}]*\}|\[[^\]]*\]/g, "").replace(grouping, "");
  const metrics = [...bare.matchAll(/\b[a-z_]\w*\b(?!\s*\()/g)]
    .map(([name]) => name)
    .filter((name) => !operators.has(name));
  return { metrics, labels: [...matchers, ...grouped, ...shown] };
}

test("members and backups report each metric and label that the alert rules name", async () => {
  await using cluster = await Cluster.start({
    dataDir: tempDir(),
    prefixQuotas: { "team/": { bytes: "1MB", keys: 1 } },
  });
  const client = new GatewayClient(cluster.endpoints[0] ?? "");
  const alarm = { action: "ACTIVATE", alarm: "CORRUPT", memberID: "5" };
  assert.equal((await client.post("/v3/maintenance/alarm", alarm)).status, 200);
  const { text } = await client.request({ method: "GET", path: "/metrics" });
  client.close();

  const samples = [...parseMetrics(text + metricsPage(idleBackup)).values()].flatMap(
    (family) => family.samples,
  );
  const reported = new Map(samples.map(({ name, labels }) => [name, Object.keys(labels)]));
  reported.set("up", []);

  // Only a cluster of `init`, or one whose members differ, has these.
  const page = new MetricsText();
  writeAgreement(page, { status: {}, ...differingPeer });
  writeExpiringClients(page, [{ name: "app", expiresMs: 0 }]);
  for (const { samples } of parseMetrics(page.take()).values()) {
    for (const { name, labels } of samples) reported.set(name, Object.keys(labels));
  }

  assert.ok(rules.length > 0);
  for (const rule of rules) {
    const { metrics, labels } = namesReadBy(rule);
    assert.ok(metrics.length > 0, `${rule.alert} reads no metric`);
    for (const name of metrics) assert.ok(reported.has(name), `${rule.alert} reads ${name}`);
    const known = [...addedLabels, ...metrics.flatMap((name) => reported.get(name) ?? [])];
    for (const label of labels) assert.ok(known.includes(label), `${rule.alert} names ${label}`);
  }

  const alarms = samples.filter(({ name }) => name === "etcd_debugging_server_alarms");
  assert.deepEqual(alarms, [
    {
      name: "etcd_debugging_server_alarms",
      labels: { alarm_type: "CORRUPT", server_id: "5" },
      value: 1,
    },
  ]);
});

const skip =
  spawnSync("promtool", ["--version"]).status !== 0 && "no promtool (Debian: prometheus)";

function checkWithPromtool(tests: readonly object[]): void {
  const file = join(tempDir(), "alerts.json");
  const rule_files = [join(projectRoot, ".deploy/alerts.yml")];
  writeFileSync(file, JSON.stringify({ rule_files, tests }));

  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", file], {
    encoding: "utf8",
  });
  assert.equal(status, 0, stdout + stderr);
}

test("disk alerts fire once for a full or nearly full disk, but not for a large one with 10 GB free", {
  skip,
}, () => {
  const scenario = (
    firing: string[],
    { sizeBytes, freeBytes }: { sizeBytes: number; freeBytes: number },
  ): object => {
    const values = ["log", "store"].flatMap((directory) => [
      [`quorlet_disk_size_bytes{directory="${directory}"}`, sizeBytes],
      [`quorlet_disk_available_bytes{directory="${directory}"}`, freeBytes],
    ]);
    values.push(["quorlet_disk_full", Number(freeBytes === 0)]);
    const input_series = values.map(([series, value]) => ({ series, values: `${value}+0x10` }));
    const exp_samples = firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }));
    const expr = 'count by (alertname) (ALERTS{alertstate="firing"})';
    const promql_expr_test = [{ expr, eval_time: "10m", exp_samples }];
    return { interval: "1m", input_series, promql_expr_test };
  };

  checkWithPromtool([
    scenario([], { sizeBytes: 1e9, freeBytes: 2e8 }),
    scenario([], { sizeBytes: 1e12, freeBytes: 1e10 }),
    scenario(["QuorletDiskNearlyFull"], { sizeBytes: 1e9, freeBytes: 9e7 }),
    scenario(["QuorletDiskFull", "QuorletDiskNearlyFull"], { sizeBytes: 1e9, freeBytes: 0 }),
  ]);
});

test("alerts tell a shortage from one disk at its reserve, and wait for an early compaction", {
  skip,
}, () => {
  const scenario = (firing: string[], values: Readonly<Record<string, number>>): object => {
    const input_series = Object.entries(values).map(([name, value]) => ({
      series: `quorlet_${name}`,
      values: `${value}+0x10`,
    }));
    const exp_samples = firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }));
    const expr = 'count by (alertname) (ALERTS{alertstate="firing"})';
    const promql_expr_test = [{ expr, eval_time: "10m", exp_samples }];
    return { interval: "1m", input_series, promql_expr_test };
  };

  const soon = { quota_reached_seconds: 600 };
  checkWithPromtool([
    scenario([], { disk_reserve_reached: 0, disk_short: 0 }),
    scenario(["QuorletDiskReserveReached"], { disk_reserve_reached: 1, disk_short: 0 }),
    scenario(["QuorletDiskShort"], { disk_reserve_reached: 1, disk_short: 1 }),
    scenario(["QuorletQuotaReachedSoon"], soon),
    scenario(["QuorletQuotaReachedSoon"], { ...soon, early_compaction_expected: 0 }),
    scenario([], { ...soon, early_compaction_expected: 1 }),
  ]);
});

test("alerts fire for a different history, also since a restore, and for a different state", {
  skip,
}, () => {
  const scenario = (firing: string[], series: string, value: number): object => {
    const exp_samples = firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }));
    const expr = 'count by (alertname) (ALERTS{alertstate="firing"})';
    const promql_expr_test = [{ expr, eval_time: "5m", exp_samples }];
    return { interval: "1m", input_series: [{ series, values: `${value}+0x5` }], promql_expr_test };
  };

  checkWithPromtool([
    scenario(["QuorletHistoryConflict"], "quorlet_history_conflict", 1),
    scenario(["QuorletHistoryDiffers"], 'quorlet_peer_history_difference_index{peer="a"}', 0),
    scenario(["QuorletStateDiffers"], 'quorlet_peer_state_differs{peer="a",part="users"}', 1),
    scenario([], 'quorlet_peer_state_differs{peer="a",part="users"}', 0),
  ]);
});

test("backup alerts fire for a stale, stopped or interrupted backup, but not for an idle cluster", {
  skip,
}, () => {
  /** @param changesAt gives the status in each minute, or undefined if the process does not run. */
  function scenario(firing: string[], changesAt: (nowMs: number) => object | undefined): object {
    const pages = Array.from({ length: 91 }, (_, minute) => {
      const nowMs = (minute + 1) * 60_000;
      const changes = changesAt(nowMs);
      return changes && parseMetrics(metricsPage({ ...idleBackup, ...changes }));
    });
    const input_series = [...(pages.find(Boolean)?.keys() ?? [])].map((name) => ({
      series: `${name}{job="backup",instance="a"}`,
      values: pages.map((page) => page?.get(name)?.samples[0]?.value ?? "stale").join(" "),
    }));
    const exp_samples = firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }));
    const expr = 'group by (alertname) (ALERTS{alertstate="firing"})';
    const promql_expr_test = [{ expr, eval_time: "90m", exp_samples }];
    return { interval: "1m", input_series, promql_expr_test };
  }

  const isLate = (nowMs: number): boolean => nowMs > 70 * 60_000;
  const tests = [
    scenario([], () => ({})),
    scenario([], () => ({ gaps: 1, clockSteps: 1 })),
    scenario(["QuorletBackupStale"], (nowMs) => ({ ageMs: nowMs })),
    // A process that keeps restarting is scraped only sometimes.
    ...[{ ageMs: 3_600_000 }, { revision: 0 }].map((changes) =>
      scenario(["QuorletBackupStale"], (nowMs) => (nowMs % 180_000 === 0 ? changes : undefined)),
    ),
    scenario(["QuorletBackupHoldsState"], () => ({ heldPeriods: 1 })),
    scenario(["QuorletBackupClockStepped"], (nowMs) => ({ clockSteps: +isLate(nowMs) })),
    scenario(["QuorletBackupStopped"], (nowMs) => (isLate(nowMs) ? undefined : {})),
    scenario(["QuorletBackupGap"], (nowMs) => ({ gaps: +isLate(nowMs) })),
    // A gap is usually found at startup, before the first scrape.
    scenario(["QuorletBackupGap"], (nowMs) => (isLate(nowMs) ? { gaps: 1 } : undefined)),
  ];

  checkWithPromtool(tests);
});
