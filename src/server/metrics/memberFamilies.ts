// Families about leases, snapshots and the leader's work.
import type { MemberNumbers } from "../../member/numbers.ts";
import { byMember, type MetricsText, type Series } from "../../telemetry/metricsText.ts";

export function writeLeases(text: MetricsText, { counters, renewedLeases }: MemberNumbers): void {
  const { apply } = counters;
  const lease = "etcd_debugging_lease";
  text.counter(`${lease}_granted_total`, "Leases granted.", apply.leasesGranted);
  text.counter(`${lease}_revoked_total`, "Leases revoked or expired.", apply.leasesRevoked);
  text.counter(
    `${lease}_renewed_total`,
    "Leases that this member renewed as leader.",
    renewedLeases,
  );
  text.histogram(`${lease}_ttl_total`, "TTLs of granted leases in seconds.", apply.leaseTtlSec);
  const expired = "etcd_debugging_server_lease_expired_total";
  text.counter(expired, "Leases that expired.", apply.leasesExpired);
}

const snapshotCounts = [
  ["send_success", "To", "Snapshots that another member has installed.", "sent"],
  ["send_failures", "To", "Snapshots that another member did not install.", "sendFailures"],
  ["receive_success", "From", "Snapshots installed from another member.", "received"],
  ["receive_failures", "From", "Snapshots from another member that failed.", "receiveFailures"],
] as const;

/** Snapshots between members. */
export function writeSnapshots(text: MetricsText, { counters, ...numbers }: MemberNumbers): void {
  const { snapshots } = counters;
  const { sendingTo, receivingFrom } = numbers;
  const receiving = receivingFrom === undefined ? [] : [receivingFrom];
  text.gauge(
    "etcd_server_snapshot_apply_in_progress_total",
    "1 while a snapshot from another member is being installed.",
    receiving.length,
  );

  const network = "etcd_network_snapshot";
  for (const [name, label, help, field] of snapshotCounts) {
    text.counters(`${network}_${name}`, help, byMember(label, snapshots[field]));
  }

  const directions = [
    ["send", "To", "sent", sendingTo, snapshots.sendSec],
    ["receive", "From", "received", receiving, snapshots.receiveSec],
  ] as const;
  for (const [verb, label, participle, peers, durations] of directions) {
    // Keep reporting 0 for every peer that was ever involved.
    const counts = new Map([...durations.keys()].map((peer) => [peer, 0]));
    for (const peer of peers) counts.set(peer, 1);
    const help = `Snapshots that are being ${participle}.`;
    text.gauges(`${network}_${verb}_inflights_total`, help, byMember(label, counts));
  }
  for (const [verb, label, , , durations] of directions) {
    const name = `${network}_${verb}_total_duration_seconds`;
    text.histograms(name, `Seconds to ${verb} a snapshot.`, byMember(label, durations));
  }

  const backend = "etcd_disk_backend_snapshot_duration_seconds";
  text.histogram(
    backend,
    "Seconds for which a snapshot held the state of the store.",
    snapshots.pinSec,
  );
  const saveName = "etcd_snap_db_save_total_duration_seconds";
  text.histogram(saveName, "Seconds to build a store from a received snapshot.", snapshots.saveSec);
  text.histogram(
    "etcd_snap_db_fsync_duration_seconds",
    "Duration of the final sync of a received snapshot in seconds.",
    snapshots.syncSec,
  );
  text.gauge(
    "etcd_mvcc_db_open_read_transactions",
    "Open read transactions.",
    sendingTo.length + numbers.openDownloads,
  );
}

/** Defragmentation of the store. */
export function writeDefrag(text: MetricsText, { counters, isDefragmenting }: MemberNumbers): void {
  const durationName = "etcd_disk_backend_defrag_duration_seconds";
  text.histogram(durationName, "Duration of defragmentations in seconds.", counters.defragSec);
  text.gauge(
    "etcd_disk_defrag_inflight",
    "1 while the store is being defragmented.",
    isDefragmenting ? 1 : 0,
  );
}

/** The leader's counters of learners and heartbeats. */
export function writeLeader(text: MetricsText, { counters }: MemberNumbers): void {
  const promote = "etcd_server_learner_promote";
  text.counter(`${promote}_successes`, "Learners that this leader promoted.", counters.promotions);
  const failures = [...counters.promoteFailures].map(
    ([Reason, count]): Series => [{ Reason }, count],
  );
  text.counters(`${promote}_failures`, "Learners that could not be promoted, by reason.", failures);
  const lateName = "etcd_server_heartbeat_send_failures_total";
  text.counter(lateName, "Heartbeats that the leader sent too late.", counters.lateHeartbeats);
}
