// The page that Prometheus scrapes: etcd's names where etcd has the same metric, quorlet_ for our
// own. The member's thread renders it from numbers that are already there.

import { type MemberId, noMember } from "../../base/brand.ts";
import { withoutPatch } from "../../base/etcdVersion.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import type { ClientMemory } from "../../protocol/memory/clientMemory.ts";
import { byMember, MetricsText, type Series } from "../../telemetry/metricsText.ts";
import type { ExpiringClient } from "../enrollment/expiringClients.ts";
import type { GrpcStats } from "../grpc/stats.ts";
import type { PeerInstance } from "../peers/instances.ts";
import type { ServerSettings } from "../settings.ts";
import { writeAgreement } from "./agreementFamilies.ts";
import { writeConstants } from "./constantFamilies.ts";
import type { CountedLink, PeerCounters } from "./countedLink.ts";
import type { DiskCounters } from "./diskCounters.ts";
import { type DirectoryUsage, writeDiskUsage } from "./diskUsage.ts";
import {
  writeAcceptingPeers,
  writeExpiringClients,
  writeInstances,
  writeOperations,
  writeRecovery,
  writeSettings,
} from "./doctorFamilies.ts";
import { writeFeatures } from "./features.ts";
import { writeClients, writeGrpc } from "./grpcFamilies.ts";
import type { HealthCounters } from "./healthCounters.ts";
import { writeHost } from "./hostFamilies.ts";
import { LoopDelay } from "./loopDelay.ts";
import { writeDefrag, writeLeader, writeLeases, writeSnapshots } from "./memberFamilies.ts";
import { writeMemory } from "./memoryFamilies.ts";
import { readProcess, writeProcess } from "./process.ts";
import { writeQuotas } from "./quotaFamilies.ts";
import { writeApply, writeRequests } from "./requestFamilies.ts";
import { writeFrames, writeRoutes } from "./routeFamilies.ts";
import { Runtime } from "./runtime.ts";
import { writeSpace } from "./spaceFamilies.ts";

export interface MetricsSources {
  /** All other members of the cluster. */
  readonly peers: () => readonly MemberId[];
  readonly numbers: () => MemberNumbers;
  readonly grpc: GrpcStats;
  readonly disk: DiskCounters;
  readonly diskUsage?: () => readonly DirectoryUsage[];
  readonly link: CountedLink;
  readonly health: HealthCounters;
  readonly alarms: () => readonly { readonly memberId: bigint; readonly kind: number }[];

  readonly settings: ServerSettings;
  readonly peerInstances: () => readonly PeerInstance[];
  readonly clientMemory?: ClientMemory;
  readonly peerCertFile: string | undefined;
  readonly expiringClients?: () => readonly ExpiringClient[];
  readonly isDrill?: boolean;
  readonly isInMemory?: boolean;
  readonly id: MemberId;
}

export class MetricsPage {
  readonly #sources: MetricsSources;
  readonly #loop = new LoopDelay();
  readonly #runtime = new Runtime();
  #scrapes = 0;

  constructor(sources: MetricsSources) {
    this.#sources = sources;
  }

  close(): void {
    this.#loop.stop();
    this.#runtime.close();
  }

  render(): string {
    const text = new MetricsText();
    const numbers = this.#sources.numbers();

    writeServer(text, numbers, this.#sources);
    writeDisk(text, numbers, this.#sources.disk);
    writeDiskUsage(text, this.#sources.diskUsage?.() ?? [], numbers.status.isDiskFull === true);
    writeSpace(text, numbers);
    writeStore(text, numbers);
    writeApply(text, numbers);
    writeRequests(text, numbers);
    writeFeatures(text, this.#sources.settings.dataChecks);
    writeSettings(text, this.#sources.settings, numbers);
    writeInstances(text, this.#sources.peerInstances());

    writeLeases(text, numbers);
    writeSnapshots(text, numbers);
    writeDefrag(text, numbers);
    writeOperations(text, numbers);
    writeRecovery(text, numbers);
    if (this.#sources.isDrill) {
      text.gauge("quorlet_drill_info", "Present if this member was restored with --drill.", 1);
    }
    if (this.#sources.isInMemory) {
      text.gauge(
        "quorlet_in_memory_info",
        "Present if this member keeps its data only in memory.",
        1,
      );
    }

    writeQuotas(text, numbers);
    writeExpiringClients(text, this.#sources.expiringClients?.() ?? []);
    writeLeader(text, numbers);
    writeConstants(text);
    writeHost(text, this.#sources.peerCertFile);

    writePeers(text, this.#sources);
    writeRoutes(text, this.#sources.link, this.#sources.peers());
    writeFrames(text, this.#sources.link);
    writeAcceptingPeers(text, numbers);
    writeAgreement(text, numbers);
    writeAlarms(text, this.#sources.alarms());
    text.counters(
      "etcd_network_peer_received_failures_total",
      "Frames from peers that could not be decoded.",
      byMember("From", numbers.counters.badFrames),
    );

    writeClients(text, this.#sources.grpc);
    writeGrpc(text, this.#sources.grpc);
    writeQuorletFamilies(text, numbers);
    writeMemory(text, numbers, this.#sources.clientMemory);
    this.#loop.write(text);
    writeProcess(text, readProcess());
    this.#runtime.write(text);

    this.#scrapes++;
    // `doctor` recognizes a complete page by this metric, so it stays at the end.
    const scrapes: Series[] = [[{ code: "200" }, this.#scrapes]];
    const total = "promhttp_metric_handler_requests_total";
    text.counters(total, "Scrapes of these metrics, by HTTP status.", scrapes);
    const inFlight = "promhttp_metric_handler_requests_in_flight";
    text.gauge(inFlight, "Scrapes in progress, including this one.", 1);
    return text.take();
  }
}

function writeServer(text: MetricsText, numbers: MemberNumbers, sources: MetricsSources): void {
  const { status, counters } = numbers;
  const server = "etcd_server";
  text.gauge(
    `${server}_has_leader`,
    "1 if the member knows a leader.",
    Number(status.leader !== noMember),
  );
  text.gauge(
    `${server}_is_leader`,
    "1 if the member is the leader.",
    Number(status.role === "leader"),
  );
  text.gauge(`${server}_is_learner`, "1 if the member is a learner.", Number(status.isLearner));
  text.counter(
    `${server}_leader_changes_seen_total`,
    "Changes of leader that the member has seen.",
    counters.leaderChanges,
  );

  text.gauge(
    `${server}_proposals_committed_total`,
    "Index of the last committed entry.",
    status.commit,
  );
  text.gauge(
    `${server}_proposals_applied_total`,
    "Index of the last applied entry.",
    status.applied,
  );
  text.gauge(`${server}_proposals_pending`, "Pending proposals.", numbers.pendingCommands);
  text.counter(
    `${server}_proposals_failed_total`,
    "Proposals that failed or timed out.",
    numbers.failedCommands,
  );

  text.counter(
    `${server}_read_indexes_failed_total`,
    "Linearizable reads that failed or timed out.",
    numbers.failedReads,
  );
  text.counter(
    `${server}_slow_read_indexes_total`,
    "Quorum rounds for reads that had to be repeated.",
    numbers.slowReads,
  );
  text.counter(
    `${server}_slow_apply_total`,
    "Times that applying entries took longer than --warning-apply-duration.",
    counters.slowApplies,
  );

  text.gauge("etcd_debugging_auth_revision", "Revision of users and roles.", numbers.authRevision);
  // With -1 for none, etcd's alert rule about growth would fire at any size.
  text.gauge(
    `${server}_quota_backend_bytes`,
    "Quota of the store in bytes; +Inf for none.",
    numbers.quota.bytes,
  );

  text.counter(`${server}_health_success`, "Successful /health checks.", sources.health.successes);
  text.counter(`${server}_health_failures`, "Failed /health checks.", sources.health.failures);
  writeChecks(text, sources.health);

  const { id, settings } = sources;
  const version = { server_version: settings.reportedVersion };
  text.gauge(`${server}_version`, "Version that the server reports.", 1, version);
  text.gauge(`${server}_id`, "ID of the member.", 1, { server_id: id.toString(16) });
  const clusterVersion = { cluster_version: withoutPatch(settings.reportedVersion) };
  text.gauge("etcd_cluster_version", "Version of the cluster.", 1, clusterVersion);
}

function writeChecks(text: MetricsText, { checks }: HealthCounters): void {
  const results: Series[] = [];
  const runs: Series[] = [];
  for (const [key, { last, successes, errors }] of checks) {
    const [type = "", name = ""] = key.split(" ");
    results.push([{ name, type }, Number(last)]);
    runs.push([{ name, type, status: "success" }, successes]);
    runs.push([{ name, type, status: "error" }, errors]);
  }

  text.gauges("etcd_server_healthcheck", "Result of the last run of each health check.", results);
  text.counters("etcd_server_healthchecks_total", "Runs of each health check, by result.", runs);
}

function writeDisk(text: MetricsText, { counters }: MemberNumbers, disk: DiskCounters): void {
  const prefix = "etcd_disk";
  text.histogram(`${prefix}_wal_fsync_duration_seconds`, "Seconds to sync the log.", disk.syncSec);
  text.histogram(
    `${prefix}_wal_write_duration_seconds`,
    "Seconds to write to the log.",
    disk.writeSec,
  );
  text.gauge(`${prefix}_wal_write_bytes_total`, "Bytes written to the log.", disk.writtenBytes);

  for (const name of [
    `${prefix}_backend_commit_duration_seconds`,
    "etcd_debugging_disk_backend_commit_write_duration_seconds",
    "quorlet_store_flush_seconds",
  ]) {
    text.histogram(name, "Seconds to write a batch to the store.", counters.storeFlushSec);
  }
}

function writeStore(text: MetricsText, numbers: MemberNumbers): void {
  const { store, status, watch, counters } = numbers;
  const mvcc = "etcd_mvcc";
  text.counter(`${mvcc}_range_total`, "Range requests served.", store.ranges);
  text.counter("etcd_debugging_mvcc_range_total", "Range requests served.", store.ranges);
  text.counter(`${mvcc}_put_total`, "Puts.", store.puts);
  text.counter(`${mvcc}_delete_total`, "Delete requests served.", store.deletes);
  text.counter(`${mvcc}_txn_total`, "Transactions that changed more than one key.", store.txns);
  text.gauge(`${mvcc}_db_total_size_in_bytes`, "Size of the store in bytes.", status.dbSizeBytes);
  const inUse = `${mvcc}_db_total_size_in_use_in_bytes`;
  text.gauge(inUse, "Size of the store in bytes without its free pages.", status.dbSizeInUseBytes);

  const debugging = "etcd_debugging_mvcc";
  text.gauge(`${debugging}_keys_total`, "Keys at the current revision.", numbers.keys);
  text.gauge(`${debugging}_current_revision`, "Current revision.", status.revision);
  text.gauge(`${debugging}_compact_revision`, "Compacted revision.", numbers.compactedRevision);
  text.gauge(
    `${debugging}_total_put_size_in_bytes`,
    "Bytes of all keys and values that were put.",
    store.putBytes,
  );

  text.gauge(`${debugging}_watch_stream_total`, "Open watch streams.", watch.streams);
  text.gauge(`${debugging}_watcher_total`, "Watchers.", watch.watchers);
  text.gauge(
    `${debugging}_slow_watcher_total`,
    "Watchers that have not caught up with the current revision.",
    watch.behind,
  );
  text.counter(`${debugging}_events_total`, "Events sent to watchers.", watch.events);
  const pending = "Events waiting to be sent.";
  text.gauge(`${debugging}_pending_events_total`, pending, watch.pendingEvents);

  text.histogram(
    `${debugging}_index_compaction_pause_duration_milliseconds`,
    "Milliseconds of each step of a compaction.",
    counters.compactionIndexPauseMs,
  );
  const compaction = `${debugging}_db_compaction`;
  text.counter(`${compaction}_keys_total`, "Rows that compactions removed.", store.compactedRows);
  text.histogram(
    `${compaction}_pause_duration_milliseconds`,
    "Milliseconds of each step of a compaction.",
    counters.compactionPauseMs,
  );
  text.histogram(
    `${compaction}_total_duration_milliseconds`,
    "Milliseconds from the start of a compaction until its rows have left the store.",
    counters.compactionMs,
  );
  const agoMs = numbers.nowMs - counters.lastCompactionMs;
  const lastSec = counters.lastCompactionMs < 0 ? 0 : (Date.now() - agoMs) / 1000;
  text.gauge(`${compaction}_last`, "Unix time at which the last compaction ended.", lastSec);

  text.histogram(
    "etcd_mvcc_hash_rev_duration_seconds",
    "Seconds to hash the key space.",
    counters.hashSec,
  );
}

/** As in etcd 3.6, an inactive alarm has no series. */
function writeAlarms(text: MetricsText, alarms: ReturnType<MetricsSources["alarms"]>): void {
  const series = alarms.map(
    ({ memberId, kind }): Series => [
      { server_id: memberId.toString(16), alarm_type: alarmTypes[kind] ?? String(kind) },
      1,
    ],
  );
  text.gauges("etcd_debugging_server_alarms", "1 for each active alarm.", series);
}

const alarmTypes: readonly string[] = ["NONE", "NOSPACE", "CORRUPT"];

function writePeers(text: MetricsText, { link, id, peers }: MetricsSources): void {
  const seriesPerPeer = (readValue: (counters: PeerCounters, peer: MemberId) => number): Series[] =>
    Array.from(link.peers, ([peer, counters]) => [
      { Local: id.toString(16), Remote: peer.toString(16) },
      readValue(counters, peer),
    ]);

  const network = "etcd_network";
  const active = seriesPerPeer((_, peer) => Number(link.connected(peer)));
  text.gauges(`${network}_active_peers`, "1 for each peer that is connected.", active);
  const known = [id, ...peers()].map(
    (member): Series => [{ Local: id.toString(16), Remote: member.toString(16) }, 1],
  );
  text.gauges(`${network}_known_peers`, "1 for each member, including this one.", known);
  const lost = seriesPerPeer(({ disconnects }) => disconnects);
  text.counters(
    `${network}_disconnected_peers_total`,
    "Connections to peers that were lost.",
    lost,
  );

  const rows = [
    ["peer_sent_bytes_total", "To", "Bytes sent to peers.", "sentBytes"],
    ["peer_received_bytes_total", "From", "Bytes received from peers.", "receivedBytes"],
    ["peer_sent_failures_total", "To", "Frames dropped for a disconnected peer.", "sendFailures"],
  ] as const;
  for (const [name, label, help, field] of rows) {
    const series = byMember(label, link.peers).map(
      ([labels, counters]): Series => [labels, counters[field]],
    );
    text.counters(`${network}_${name}`, help, series);
  }

  text.histograms(
    `${network}_peer_round_trip_time_seconds`,
    "Round-trip time from the leader to each peer in seconds.",
    byMember("To", link.peers).map(([labels, counters]) => [labels, counters.roundTripSec]),
  );
}

function writeQuorletFamilies(text: MetricsText, numbers: MemberNumbers): void {
  const { counters, watch } = numbers;
  text.histogram(
    "quorlet_batch_commands",
    "Commands in one entry of the log.",
    counters.batchCommands,
  );
  text.gauge("quorlet_pending_commands", "Pending proposals.", numbers.pendingCommands);
  const slow = "quorlet_slow_commands_total";
  text.counter(
    slow,
    "Proposals that took at least --warning-unary-request-duration.",
    counters.slowCommands,
  );
  text.gauges(
    "quorlet_slowed_client",
    "Clients that were delayed or rejected in the last 30 seconds.",
    numbers.slowedClients.map(({ reason, client }) => [{ reason, client }, 1]),
  );
  text.gauge("quorlet_pending_reads", "Pending linearizable reads.", numbers.pendingReads);

  text.gauge(
    "quorlet_unflushed_bytes",
    "Bytes that are applied and not yet in the store.",
    numbers.unflushedBytes,
  );
  text.counter(
    "quorlet_apply_paused_seconds_total",
    "Time for which committed entries waited, because the backlog of the store was full.",
    numbers.pausedSec,
  );

  const { cold, waits, preloadedBytes } = numbers.coldReads;
  text.gauge(
    "quorlet_store_cold",
    "1 while other threads read values from the disk; see --cold-store.",
    cold,
  );
  text.counter(
    "quorlet_store_disk_waits_total",
    "Sampled reads during which the member's thread waited for the disk.",
    waits,
  );
  text.counter(
    "quorlet_store_preloaded_bytes_total",
    "Bytes read to bring a cold store that fits in memory into the page cache.",
    preloadedBytes,
  );

  text.gauge(
    "quorlet_watch_behind",
    "Watchers that have not caught up with the current revision.",
    watch.behind,
  );
}
