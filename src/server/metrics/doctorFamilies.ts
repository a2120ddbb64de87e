// Metrics for `quorlet doctor`: the settings, instances and long operations of a member.
import { remainingMsOf } from "../../base/remainingTime.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import type { Operation } from "../../member/store/operations.ts";
import type { ExpiringClient } from "../enrollment/expiringClients.ts";
import type { ServerSettings } from "../host/settings.ts";
import { ownInstance, type PeerInstance } from "../transport/instances.ts";
import type { MetricsText } from "./text.ts";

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
  own: ServerSettings,
  numbers: MemberNumbers,
): void {
  // Where the member has no flag, the setting of the cluster is in force.
  const quota = { ...own.quota, bytes: numbers.quota.bytes };
  const settings = { ...own, quota, autoCompaction: numbers.autoCompaction };
  const name = "quorlet_setting_info";
  text.family(name, "gauge", "Settings that should be the same on all members.");
  for (const [flag, value] of Object.entries(sharedSettings(settings)))
    text.sample(name, Object.entries({ flag, value: `${value}` }), 1);
}

export function writeAcceptingPeers(text: MetricsText, { acceptingPeers }: MemberNumbers): void {
  if (acceptingPeers.size === 0) return;
  const name = "quorlet_peer_accepts_entries";
  const help =
    "On the leader: 0 if a peer has a full or stalled disk, or has not responded or acknowledged missing entries for two election timeouts.";
  text.family(name, "gauge", help);
  for (const [id, accepts] of acceptingPeers)
    text.sample(name, [["peer", id.toString(16)]], Number(accepts));
}

export function writeRecovery(text: MetricsText, { recoveryMethod }: MemberNumbers): void {
  if (recoveryMethod === undefined) return;
  const name = "quorlet_recovery_info";
  text.family(name, "gauge", "Present if the history began with a restore or --force-new-cluster.");
  text.sample(name, [["method", recoveryMethod]], 1);
}

export function writeExpiringClients(text: MetricsText, clients: readonly ExpiringClient[]): void {
  if (clients.length === 0) return;
  const name = "quorlet_client_certificate_expiry_seconds";
  text.family(
    name,
    "gauge",
    "Unix time at which a user's certificate expires or its CA is retired, if that is soon.",
  );
  for (const client of clients)
    text.sample(name, [["user", client.name]], client.expiresMs / 1_000);
}

/** Prometheus reserves the label `instance`. */
export function writeInstances(text: MetricsText, peers: readonly PeerInstance[]): void {
  const ageSec = (atMs: number): number => (performance.now() - atMs) / 1_000;
  const own = "quorlet_instance_age_seconds";
  text.family(own, "gauge", "Time since this member started. Each start has a random ID.");
  text.sample(own, [["id", ownInstance.id]], ageSec(ownInstance.startMs));
  if (peers.length === 0) return;
  const name = "quorlet_peer_handshake_age_seconds";
  text.family(name, "gauge", "Time since an instance of a peer dialled this member, if recently.");
  for (const { peer, instance: id, atMs } of peers)
    text.sample(name, Object.entries({ peer, id }), ageSec(atMs));
}

export function writeOperations(text: MetricsText, { operations, nowMs }: MemberNumbers): void {
  const write = (name: string, help: string, of: (one: Operation) => number | undefined): void => {
    const known = operations.filter((one) => one.total > 0 && of(one) !== undefined);
    if (known.length > 0) text.family(name, "gauge", help);
    for (const one of known) {
      const labels = { operation: one.kind, peer: one.peer?.toString(16) ?? "" };
      text.sample(name, Object.entries(labels), of(one) ?? 0);
    }
  };
  write("quorlet_operation_progress_ratio", "Completed share of a long operation.", (one) =>
    Math.min(1, one.done / one.total),
  );
  write(
    "quorlet_operation_remaining_seconds",
    "Estimated time left of a long operation.",
    (one) => {
      const ms = remainingMsOf(one, nowMs - one.startMs);
      return ms && ms / 1_000;
    },
  );
}
