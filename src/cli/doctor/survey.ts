// Collects the state of each member from the Status call, /metrics and /readyz, of Quorlet or etcd.
import { EtcdError } from "../../base/errors.ts";
import { decodeStatusResponse } from "../../protocol/proto/maintenanceCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { StoreSize } from "../../protocol/usage/advice.ts";
import { callMethod, headerOf } from "../callMethod.ts";
import type { ClusterConnection } from "../clusterConnection.ts";
import { Failure } from "../failure.ts";
import type { Message } from "../message.ts";
import { type MetricValues, metricValues } from "../metricValues.ts";
import { type OperationState, operationsOf } from "../operations.ts";
import type { Page } from "../page.ts";
import { type SlowedClient, slowedClientsOf } from "../slowedClients.ts";
import { releaseOf } from "../top/samples.ts";

const linkStates = ["direct", "relayed", "down"] as const;
const writeObstacles = ["disk stalled", "disk full", "commit stalled"] as const;
const syncHistogram = "etcd_disk_wal_fsync_duration_seconds";

export type Link = {
  readonly state: (typeof linkStates)[number];
  readonly roundTripMs?: number | undefined;
};

/** Values that the member does not expose are undefined. */
export type Status = {
  /** The ID of its leader; "0" if it has none. */
  readonly leader: string;
  readonly version: string;
  readonly historyId?: string | undefined;
  /** How the history began, if not with an empty cluster: "restore" or "force-new-cluster". */
  readonly recoveryMethod?: string | undefined;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly errors: readonly string[];
  /** The current revision; undefined if all history before it is already compacted. */
  readonly compactableRevision?: number | undefined;
  /** The values of the flags that all members should share. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Identifies this start of the member, which happened before `latestMs` by the local clock. */
  readonly instance?: { readonly id: string; readonly latestMs: number } | undefined;
  /** The instances of peers that dialled this member recently, after `earliestMs`. */
  readonly peerInstances?: readonly {
    readonly peer: string;
    readonly id: string;
    readonly earliestMs: number;
  }[];
  readonly slowedClients?: readonly SlowedClient[];
  /** Long operations in progress. */
  readonly operations?: readonly OperationState[];
  /** Why writes through this member make no progress. */
  readonly writeObstacle?: (typeof writeObstacles)[number] | undefined;
  /** By the peer's ID. */
  readonly links: Readonly<Record<string, Link | undefined>>;
  /** Mean duration of a log sync since the member started. */
  readonly syncMs?: number | undefined;
  /** The duration of all those syncs, and how many of them took at most 64 ms. */
  readonly syncTotalMs?: number | undefined;
  readonly fastSyncs?: number | undefined;
  readonly quotaPercent?: number | undefined;
  /** Undefined without a quota. */
  readonly store?: Pick<StoreSize, "usedBytes" | "quotaBytes"> | undefined;
  /** The endpoint that has responded. */
  readonly url?: string;
  /** The member's clock is ahead of the local one by an amount within these bounds. */
  readonly clockOffsetMs?: readonly [min: number, max: number] | undefined;
  /** Days until the earliest expiry in the client listener's chain, and of the peer certificate. */
  readonly clientCertificateDays?: number | undefined;
  readonly peerCertificateDays?: number | undefined;
};

export type MemberState = {
  readonly id: string;
  readonly name: string;
  readonly isLearner: boolean;
  readonly status?: Status;
  /** Set if several instances of this member respond: one URL of each. */
  readonly copyUrls?: readonly string[];
  /** Why there is no status. */
  readonly error?: string;
};

/** Works without a quorum. @throws {EtcdError | Failure} if no endpoint lists the members. */
export async function survey(cluster: ClusterConnection): Promise<readonly MemberState[]> {
  const { message } = await callMethod(cluster, "/etcdserverpb.Cluster/MemberList");
  const members = message.parts("members");
  const ids = members.map((member) => member.id("ID").toString(16));
  // The given endpoints may be reachable from here when the advertised ones are not.
  const urls = new Set([
    ...cluster.endpoints,
    ...members.flatMap((one) => one.texts("clientURLs")),
  ]);
  const statuses = new Map<string, Status>();
  /** By member, and by instance. */
  const instanceUrls = new Map<string, Map<string, string>>();
  const errors = new Map<string, string>();
  const read = async (url: string): Promise<void> => {
    const member = cluster.at(url);
    try {
      const { message: status, encoded } = await callMethod(
        member,
        "/etcdserverpb.Maintenance/Status",
      );
      const id = headerOf(status).memberId.toString(16);
      const metrics = await member.page("/metrics");
      const readiness = await member.page("/readyz/linearizable_read");
      const writeObstacle = writeObstacles.find((reason) => readiness?.text.includes(reason));
      // Behind a load balancer, the page may be that of another member.
      const isOwnPage = metrics?.text.includes(`etcd_server_id{server_id="${id}"}`);
      const compared = metrics && isOwnPage ? comparedValuesOf(metrics) : {};
      statuses.set(id, {
        ...statusOf(status, metrics, { id, ids }),
        ...compared,
        historyId: historyIdIn(encoded.bytes),
        writeObstacle,
        url,
      });
      if (compared.instance)
        instanceUrls.set(id, (instanceUrls.get(id) ?? new Map()).set(compared.instance.id, url));
    } catch (error) {
      if (!(error instanceof EtcdError || error instanceof Failure)) throw error;
      errors.set(url, error.message);
    } finally {
      member.close();
    }
  };
  await Promise.all([...urls].map(read));
  // With missing permissions, for example, nothing can be said about the quorum.
  if (statuses.size === 0) throw new Failure([...new Set(errors.values())].join("; "));
  const states = members.map((member): MemberState => {
    const id = member.id("ID").toString(16);
    const [status, [url]] = [statuses.get(id), member.texts("clientURLs")];
    const error = url
      ? (errors.get(url) ?? `${url} leads to another member`)
      : "it has never started";
    const name = member.text("name") || id;
    const copyUrls = [...(instanceUrls.get(id)?.values() ?? [])].sort();
    return {
      id,
      name,
      isLearner: member.flag("isLearner"),
      ...(status ? { status } : { error }),
      ...(copyUrls.length > 1 && { copyUrls }),
    };
  });
  return states.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

function statusOf(
  message: Message,
  page: Page | undefined,
  { id, ids }: { readonly id: string; readonly ids: readonly string[] },
): Status {
  const values = metricValues(page?.text);
  const { revision } = headerOf(message);
  const compacted = values.get("etcd_debugging_mvcc_compact_revision") ?? 0;
  const usedBytes = values.get("quorlet_quota_used_bytes") ?? message.number("dbSize");
  const quotaBytes = finite(values.get("etcd_server_quota_backend_bytes") ?? 0) ?? 0;
  const peers = page ? ids.filter((peer) => peer !== id) : [];
  return {
    leader: message.id("leader").toString(16),
    version: releaseOf(page?.text ?? "") ?? message.text("version"),
    commitIndex: message.number("raftIndex"),
    appliedIndex: message.number("raftAppliedIndex"),
    errors: message.texts("errors"),
    recoveryMethod: /^quorlet_recovery_info\{method="([\w-]+)"\} 1$/m.exec(page?.text ?? "")?.[1],
    slowedClients: slowedClientsOf(page?.text ?? ""),
    compactableRevision: revision > compacted ? revision : undefined,
    links: Object.fromEntries(peers.map((peer) => [peer, linkOf(values, id, peer)])),
    syncMs: meanMs(values, syncHistogram),
    syncTotalMs: msOf(values, `${syncHistogram}_sum`),
    fastSyncs: values.get(`${syncHistogram}_bucket{le="0.064"}`),
    quotaPercent: quotaBytes > 0 ? (100 * usedBytes) / quotaBytes : undefined,
    store: quotaBytes > 0 ? { usedBytes, quotaBytes } : undefined,
    clockOffsetMs: page && clockOffsetOf(page, msOf(values, "quorlet_time_seconds")),
    clientCertificateDays: daysUntil(page?.certificateExpiryMs),
    peerCertificateDays: daysUntil(msOf(values, "quorlet_peer_certificate_expiry_seconds")),
  };
}

/** The field is Quorlet's own, so etcd's definition of the message lacks it. */
function historyIdIn(statusResponse: Uint8Array): string | undefined {
  const status = decodeStatusResponse(statusResponse);
  return status instanceof Malformed ? undefined : status.historyId;
}

/** Members report ages, which are converted to the local clock, so that clock skew does not matter. */
function comparedValuesOf({
  text,
  sentMs,
  receivedMs,
}: Page): Pick<Status, "settings" | "instance" | "peerInstances" | "operations"> {
  const settings = text.matchAll(/^quorlet_setting_info\{flag="([\w-]+)",value="(.*)"\} 1$/gm);
  const [, id, age] = /^quorlet_instance_age_seconds\{id="(\w+)"\} (\S+)$/m.exec(text) ?? [];
  const peers = text.matchAll(
    /^quorlet_peer_handshake_age_seconds\{peer="(\w+)",id="(\w+)"\} (\S+)$/gm,
  );
  return {
    operations: operationsOf(text),
    settings: Object.fromEntries([...settings].map(([, flag, value]) => [flag, value])),
    instance: id === undefined ? undefined : { id, latestMs: receivedMs - 1_000 * Number(age) },
    peerInstances: [...peers].map(([, peer = "", id = "", age]) => ({
      peer,
      id,
      earliestMs: sentMs - 1_000 * Number(age),
    })),
  };
}

function linkOf(values: MetricValues, id: string, peer: string): Link {
  const state = linkStates.find((one) =>
    values.get(`quorlet_peer_link_state{peer="${peer}",state="${one}"}`),
  );
  if (state)
    return { state, roundTripMs: msOf(values, `quorlet_peer_round_trip_seconds{peer="${peer}"}`) };
  if (!values.get(`etcd_network_active_peers{Local="${id}",Remote="${peer}"}`))
    return { state: "down" };
  const roundTripMs = meanMs(values, "etcd_network_peer_round_trip_time_seconds", `{To="${peer}"}`);
  return { state: "direct", roundTripMs: roundTripMs || undefined };
}

/** The Date header is rounded down to a second. */
function clockOffsetOf(
  { sentMs, receivedMs, dateMs }: Page,
  exactMs: number | undefined,
): Status["clockOffsetMs"] {
  if (exactMs !== undefined) return [exactMs - receivedMs, exactMs - sentMs];
  return Number.isNaN(dateMs) ? undefined : [dateMs - receivedMs, dateMs + 1_000 - sentMs];
}

const finite = (value: number): number | undefined => (Number.isFinite(value) ? value : undefined);

const msOf = (values: MetricValues, series: string): number | undefined =>
  finite(1_000 * (values.get(series) ?? Number.NaN));

const meanMs = (values: MetricValues, name: string, labels = ""): number | undefined =>
  finite((msOf(values, `${name}_sum${labels}`) ?? 0) / (values.get(`${name}_count${labels}`) ?? 0));

const daysUntil = (timeMs = Number.NaN): number | undefined =>
  finite((timeMs - Date.now()) / 86_400_000);
