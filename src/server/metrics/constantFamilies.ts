// Histograms of etcd that stay empty here. They exist for dashboards that refer to them;
// each one states the reason.
import { exponentialBounds, Histogram } from "../../base/collections/histogram.ts";
import type { MetricsText } from "../../telemetry/metricsText.ts";

export interface ConstantFamily {
  readonly name: string;
  readonly bounds: readonly number[];
  readonly reason: string;
}

const latencyBoundsSec = exponentialBounds(0.001, 2, 14);

export const constantFamilies: readonly ConstantFamily[] = [
  {
    name: "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
    bounds: latencyBoundsSec,
    reason: "LMDB keeps its trees in balance while it writes; a commit has no such step",
  },
  {
    name: "etcd_debugging_disk_backend_commit_spill_duration_seconds",
    bounds: latencyBoundsSec,
    reason: "LMDB has no separate spill phase",
  },
  {
    name: "etcd_debugging_snap_save_marshalling_duration_seconds",
    bounds: latencyBoundsSec,
    reason: "the store is the snapshot: none is marshalled beside it",
  },
  {
    name: "etcd_debugging_snap_save_total_duration_seconds",
    bounds: latencyBoundsSec,
    reason: "the store is the snapshot: no file is saved beside it",
  },
  {
    name: "etcd_snap_fsync_duration_seconds",
    bounds: latencyBoundsSec,
    reason: "the store is the snapshot: no file is synced beside it",
  },
  {
    name: "etcd_mvcc_hash_duration_seconds",
    bounds: exponentialBounds(0.01, 2, 15),
    reason: "the Hash RPC counts towards etcd_mvcc_hash_rev_duration_seconds",
  },
];

export function writeConstants(text: MetricsText): void {
  for (const { name, bounds, reason } of constantFamilies) {
    text.histogram(name, `Constant: ${reason}.`, new Histogram(bounds));
  }
}
