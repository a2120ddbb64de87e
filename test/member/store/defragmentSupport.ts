// Clusters, requests and metrics for the tests of defragmentation.
import assert from "node:assert/strict";
import type { EtcdError } from "../../../src/base/errors.ts";
import type { Member } from "../../../src/member/member.ts";
import { writeDefrag } from "../../../src/server/metrics/memberFamilies.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { numberOf, parseMetrics } from "../../support/metricsPage.ts";
import { kindOf, put } from "../support.ts";

export interface ReceivedChange {
  done: number;
  error: EtcdError | undefined;
}

export function ask(member: Member): ReceivedChange {
  const requested: ReceivedChange = { done: 0, error: undefined };
  member.service.defragment({
    onResult: () => void requested.done++,
    onRejected: (error) => {
      requested.error = error;
    },
  });
  return requested;
}

export function started(seed: number, options = {}): LocalCluster {
  // Rows are read from the store, not from memory.
  const cluster = new LocalCluster(3, seed, { thresholds: { recentBytesMax: 0 }, ...options });
  cluster.tick(30);
  return cluster;
}

export function putMany(cluster: LocalCluster, count: number, value = "v"): void {
  const results = Array.from({ length: count }, (_, i) =>
    put(cluster.leader(), `key${i % 50}`, value),
  );
  cluster.tick(5);
  for (const result of results) assert.equal(kindOf(result), "put");
}

export function defragMetrics(
  member: Member,
): Record<"inFlight" | "completed", number | undefined> {
  const text = new MetricsText();
  writeDefrag(text, member.internals.numbers());
  const page = parseMetrics(text.take());
  return {
    inFlight: numberOf(page, "etcd_disk_defrag_inflight"),
    completed: numberOf(page, "etcd_disk_backend_defrag_duration_seconds_count"),
  };
}
