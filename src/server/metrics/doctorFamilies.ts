// Metrics for `quorlet doctor`: the settings, instances and long operations of a member.
import { estimateRemainingMs } from "../../base/time/remainingTime.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import { byMember, type MetricsText, type Series } from "../../telemetry/metricsText.ts";
import type { ExpiringClient } from "../enrollment/expiringClients.ts";
import { ownInstance, type PeerInstance } from "../peers/instances.ts";
import type { ServerSettings } from "../settings.ts";

/**
 * The settings that make a cluster's behavior depend on which member is the leader or receives a
 * request, by flag. Logging, placement and file paths may differ between members.
 */
export function sharedSettings(
  settings: ServerSettings,
): Record<string, string | number | boolean> {
  const { timing, requests, quota, autoCompaction: history, changePolicy, auth } = settings;
  const retention =
    history?.mode === "periodic" ? `${history.periodMs / 1_000}s` : history?.revisions;

  return {
    "heartbeat-interval": timing.tickMs * timing.heartbeatTicks,
    "election-timeout": timing.tickMs * timing.electionTicks,
    "lease-reads": settings.leaseReads,
    "history-check": settings.historyCheck,
    "max-request-bytes": requests.requestBytesMax,
    "max-txn-ops": requests.txnOpsMax,
    "quota-backend-bytes": Number.isFinite(quota.bytes) ? quota.bytes : 0,
    "quota-alarm": quota.isManual ? "manual" : "auto",
    "auto-compaction-mode": history?.mode ?? "periodic",
    "auto-compaction-retention": retention ?? 0,
    "strict-reconfig-check": changePolicy.strict,
    "max-learners": changePolicy.learnersMax,
    "promote-learners": changePolicy.promoteLearners,
    "auth-token": auth.jwt ? `jwt,sign-method=${auth.jwt.method}` : "simple",
  };
}

export function writeSettings(
  text: MetricsText,
  ownSettings: ServerSettings,
  numbers: MemberNumbers,
): void {
  // Where the member has no flag, the setting of the cluster is in force.
  const quota = { ...ownSettings.quota, bytes: numbers.quota.bytes };
  const settings = { ...ownSettings, quota, autoCompaction: numbers.autoCompaction };
  const values = Object.entries(sharedSettings(settings));
  const series = values.map(([flag, value]): Series => [{ flag, value: `${value}` }, 1]);
  text.gauges("quorlet_setting_info", "Settings that should be the same on all members.", series);
}

export function writeAcceptingPeers(text: MetricsText, { acceptingPeers }: MemberNumbers): void {
  text.gauges(
    "quorlet_peer_accepts_entries",
    "On the leader: 0 if a peer has a full or stalled disk, or has not responded or acknowledged missing entries for two election timeouts.",
    byMember("peer", acceptingPeers).map(([labels, accepts]) => [labels, Number(accepts)]),
  );
}

export function writeRecovery(text: MetricsText, { recoveryMethod }: MemberNumbers): void {
  if (recoveryMethod === undefined) return;
  const help = "Present if the history began with a restore or --force-new-cluster.";
  text.gauge("quorlet_recovery_info", help, 1, { method: recoveryMethod });
}

export function writeExpiringClients(text: MetricsText, clients: readonly ExpiringClient[]): void {
  text.gauges(
    "quorlet_client_certificate_expiry_seconds",
    "Unix time at which a user's certificate expires or its CA is retired, if that is soon.",
    clients.map(({ name, expiresMs }) => [{ user: name }, expiresMs / 1_000]),
  );
}

/** The label is named `id`, because Prometheus reserves `instance`. */
export function writeInstances(text: MetricsText, peers: readonly PeerInstance[]): void {
  const ageSec = (atMs: number): number => (performance.now() - atMs) / 1_000;
  const help = "Time since this member started. Each start has a random ID.";
  const { id, startMs } = ownInstance;
  text.gauge("quorlet_instance_age_seconds", help, ageSec(startMs), { id });

  text.gauges(
    "quorlet_peer_handshake_age_seconds",
    "Time since an instance of a peer dialled this member, if recently.",
    peers.map(({ peer, instance, atMs }) => [{ peer, id: instance }, ageSec(atMs)]),
  );
}

export function writeOperations(text: MetricsText, { operations, nowMs }: MemberNumbers): void {
  const shares: Series[] = [];
  const remaining: Series[] = [];
  for (const operation of operations.filter(({ total }) => total > 0)) {
    const labels = { operation: operation.kind, peer: operation.peer?.toString(16) ?? "" };
    const remainingMs = estimateRemainingMs(operation, nowMs - operation.startMs);
    shares.push([labels, Math.min(1, operation.done / operation.total)]);
    if (remainingMs !== undefined) remaining.push([labels, remainingMs / 1_000]);
  }

  text.gauges("quorlet_operation_progress_ratio", "Completed share of a long operation.", shares);
  text.gauges(
    "quorlet_operation_remaining_seconds",
    "Estimated time left of a long operation.",
    remaining,
  );
}
