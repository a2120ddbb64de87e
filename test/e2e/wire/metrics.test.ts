// The page of /metrics beside that of a real etcd: names, types, labels and bounds.

import assert from "node:assert/strict";
import { test } from "node:test";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { type Family, parseMetrics } from "../../support/metricsPage.ts";
import { noProc } from "../../support/needs.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { Server } from "../../support/servers/server.ts";

/** Parts that are not here, and that etcd's boards do not read. */
const omittedFamilies: readonly { readonly names: RegExp; readonly reason: string }[] = [
  { names: /^etcd_grpc_proxy_/, reason: "counts of the proxy, which a server never moves either" },
  { names: /^etcd_debugging_store_/, reason: "the store of version 2, which etcd itself gave up" },
  { names: /^go_(memstats_|gc_go|sched_)/, reason: "how Go's runtime keeps its memory" },
];

/** etcd 3.7 lacks these, but dashboards for 3.5 may read them. */
const keptFamilies = ["etcd_debugging_mvcc_range_total"];

test("metric families shared with etcd have the same type, labels and buckets", {
  skip: findEtcd() === undefined ? noEtcdReason : noProc,
}, async () => {
  const binary = findEtcd();
  assert.ok(binary);
  await using etcd = await Etcd.start({ binary });
  await using server = await Server.start({ members: 1 });

  const [wanted, got] = await Promise.all(
    [etcd, server].map(async ({ endpoints }) => {
      const client = new GatewayClient(endpoints[0] ?? "");
      await client.post("/v3/kv/put", { key: "YQ==" });
      for (const path of ["/health", "/readyz", "/livez"]) {
        await client.request({ method: "GET", path });
      }
      const { text } = await client.request({ method: "GET", path: "/metrics" });
      client.close();
      return parseMetrics(text);
    }),
  );
  assert.ok(wanted && got);

  const shared = [...got.keys()].filter((name) => wanted.has(name));
  assert.ok(shared.length > 40, shared.join());
  for (const name of shared) {
    assert.equal(got.get(name)?.type, wanted.get(name)?.type, `type of ${name}`);
    assert.deepEqual(shapeOf(got.get(name)), shapeOf(wanted.get(name)), `labels of ${name}`);
  }

  const lacking = [...wanted.keys()].filter(
    (name) => !got.has(name) && !omittedFamilies.some(({ names }) => names.test(name)),
  );
  assert.deepEqual(lacking, []);

  const ours = [...got.keys()].filter((name) => !wanted.has(name) && !name.startsWith("quorlet_"));
  // Neither has peers. Every other family without the Quorlet prefix must exist in etcd.
  assert.deepEqual(ours, keptFamilies);
});

/** Names of labels, and bounds of buckets. */
function shapeOf(family: Family | undefined): readonly string[] {
  const samples = family?.samples ?? [];
  return [
    ...new Set(
      samples.map(({ name, labels }) => {
        const { le, ...rest } = labels;
        return `${name} ${Object.keys(rest).sort().join()} ${le === undefined ? "" : Number(le)}`;
      }),
    ),
  ].sort();
}
