// Families about leases, snapshots and the leader's work.
import type { MemberId } from "../../base/brand.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import type { MetricsText } from "./text.ts";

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

/** Snapshots between members. */
export function writeSnapshots(text: MetricsText, { counters, ...numbers }: MemberNumbers): void {
  const { snapshots } = counters;
  const isReceiving = numbers.receivingFrom !== undefined;
  const inProgress = "etcd_server_snapshot_apply_in_progress_total";
  text.gauge(
    inProgress,
    "1 while a snapshot from another member is being installed.",
    isReceiving ? 1 : 0,
  );
  const families = [
    ["send_success", "To", "Snapshots that another member has installed.", snapshots.sent],
    [
      "send_failures",
      "To",
      "Snapshots that another member did not install.",
      snapshots.sendFailures,
    ],
    ["receive_success", "From", "Snapshots installed from another member.", snapshots.received],
    [
      "receive_failures",
      "From",
      "Snapshots from another member that failed.",
      snapshots.receiveFailures,
    ],
  ] as const;
  for (const [what, label, help, counts] of families) {
    writeByPeer(text, {
      name: `etcd_network_snapshot_${what}`,
      type: "counter",
      label,
      help,
      counts,
    });
  }
  const inflights = [
    ["send", "To", "Snapshots that are being sent.", numbers.sendingTo],
    [
      "receive",
      "From",
      "Snapshots that are being received.",
      isReceiving ? [numbers.receivingFrom] : [],
    ],
  ] as const;
  for (const [what, label, help, peers] of inflights) {
    const name = `etcd_network_snapshot_${what}_inflights_total`;
    // Keep reporting 0 for every peer that was ever involved.
    const known = what === "send" ? snapshots.sendSec : snapshots.receiveSec;
    const counts = new Map([...known.keys()].map((peer) => [peer, 0]));
    for (const peer of peers) if (peer !== undefined) counts.set(peer, 1);
    writeByPeer(text, { name, type: "gauge", label, help, counts });
  }
  const times = [
    ["send", "To", "Seconds to send a snapshot.", snapshots.sendSec],
    ["receive", "From", "Seconds to receive a snapshot.", snapshots.receiveSec],
  ] as const;
  for (const [what, label, help, histograms] of times) {
    if (histograms.size === 0) continue;
    const name = `etcd_network_snapshot_${what}_total_duration_seconds`;
    text.family(name, "histogram", help);
    for (const [peer, histogram] of histograms) {
      text.buckets(name, [[label, peer.toString(16)]], histogram);
    }
  }
  const backend = "etcd_disk_backend_snapshot_duration_seconds";
  text.histogram(
    backend,
    "Seconds for which a snapshot held the state of the store.",
    snapshots.pinSec,
  );
  const saved = "etcd_snap_db_save_total_duration_seconds";
  text.histogram(saved, "Seconds to build a store from a received snapshot.", snapshots.saveSec);
  text.histogram(
    "etcd_snap_db_fsync_duration_seconds",
    "Duration of the final sync of a received snapshot in seconds.",
    snapshots.syncSec,
  );
  text.gauge(
    "etcd_mvcc_db_open_read_transactions",
    "Open read transactions.",
    numbers.sendingTo.length + numbers.openDownloads,
  );
}

/** Defragmentation of the store. */
export function writeDefrag(text: MetricsText, { counters, isDefragmenting }: MemberNumbers): void {
  const took = "etcd_disk_backend_defrag_duration_seconds";
  text.histogram(took, "Duration of defragmentations in seconds.", counters.defragSec);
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
  if (counters.promoteFailures.size > 0) {
    text.family(
      `${promote}_failures`,
      "counter",
      "Learners that could not be promoted, by reason.",
    );
    for (const [reason, count] of counters.promoteFailures) {
      text.sample(`${promote}_failures`, [["Reason", reason]], count);
    }
  }
  const late = "etcd_server_heartbeat_send_failures_total";
  text.counter(late, "Heartbeats that the leader sent too late.", counters.lateHeartbeats);
}

export function writeByPeer(
  text: MetricsText,
  family: {
    readonly name: string;
    readonly type: "counter" | "gauge";
    readonly label: string;
    readonly help: string;
    readonly counts: ReadonlyMap<MemberId, number>;
  },
): void {
  const { name, type, label, help, counts } = family;
  if (counts.size === 0) return;
  text.family(name, type, help);
  for (const [peer, count] of counts) text.sample(name, [[label, peer.toString(16)]], count);
}
