// The alert rules read what members report: a rule over a metric or label that is not there never fires.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { Cluster } from "../../../src/quorlet.ts";
import { GatewayClient } from "../../support/gatewayClient.ts";
import { parseMetrics } from "../../support/metricsPage.ts";
import { projectRoot } from "../../support/paths.ts";

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: Readonly<Record<string, string>>;
}

/** Prometheus adds these labels to whatever it scrapes, and `up` to each target. */
const addedLabels = ["instance", "job"];
const operators = new Set(["and", "by", "on", "or", "unless", "without", "ignoring", "bool"]);
const grouping = /\b(?:by|without|on|ignoring)\s*\(([^)]*)\)/g;

const { groups }: { readonly groups: readonly { readonly rules: readonly Rule[] }[] } = parse(
  readFileSync(join(projectRoot, ".deploy/alerts.yml"), "utf8"),
);
const rules = groups.flatMap((group) => group.rules);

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

test("members report each metric and label that the alert rules name", async () => {
  await using cluster = await Cluster.start();
  const client = new GatewayClient(cluster.endpoints[0] ?? "");
  const alarm = { action: "ACTIVATE", alarm: "CORRUPT", memberID: "5" };
  assert.equal((await client.post("/v3/maintenance/alarm", alarm)).status, 200);
  const { text } = await client.request({ method: "GET", path: "/metrics" });
  client.close();
  const samples = [...parseMetrics(text).values()].flatMap((family) => family.samples);
  const reported = new Map(samples.map(({ name, labels }) => [name, Object.keys(labels)]));
  reported.set("up", []);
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
