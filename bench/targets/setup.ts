// What a result says about the cluster that it measured.
import { type Access, type GrpcConnection, resolveAddress } from "../load/grpcConnection.ts";
import { callMethod, paths } from "../load/requests.ts";
import { metricsPage } from "../measure/counters.ts";
import type { ClusterOptions } from "../options.ts";

export interface Setup {
  /** The server and its version, such as "etcd 3.7.4". */
  readonly version: string;
  readonly topology: string;
  readonly settings: string;
  /** The ID is recorded only for an existing cluster. */
  readonly clusterId?: string;
  readonly isInMemory?: true;
}

export const counted = (count: number, noun: string): string =>
  `${count} ${noun}${count === 1 ? "" : "s"}`;

export const setupText = ({ version, topology, settings }: Setup): string =>
  `${version}; ${topology}; ${settings}`;

/** This cannot rely on `clusterId`, which a user without permissions may be unable to read. */
export const isExistingCluster = ({ topology }: Setup): boolean => topology.startsWith("existing");

export function startedSetup(
  version: string,
  options: ClusterOptions,
  form:
    | "processes"
    | "threads"
    | "threads with WebSockets"
    | "embedded"
    | `pipeline over ${"MessagePorts" | "WebSockets"}`,
): Setup {
  const { members, memory, tls, auth, rtt, syncDelay, cpuLimit, uncached, readIops, readMbps } =
    options;
  const topology = {
    processes: members === 1 ? "in its own process" : "as separate processes",
    threads: members === 1 ? "as a thread" : "as threads of one process, without peer sockets",
    "threads with WebSockets":
      members === 1 ? "as a thread" : "as threads of one process, with WebSockets",
    embedded: "embedded in the benchmark, without sockets",
    "pipeline over MessagePorts": "as threads with MessagePorts, without client connections",
    "pipeline over WebSockets": "as threads with WebSockets, without client connections",
  }[form];

  const settings = [
    memory ? "in memory" : "on disk with fsync",
    ...describeSecurity(tls, auth ? "authentication" : undefined),
  ];
  if (rtt) settings.push(`${rtt} ms between members`);
  if (syncDelay) settings.push(`${syncDelay} ms added to each sync`);
  if (cpuLimit) settings.push(`${counted(cpuLimit, "core")} per member`);
  if (options.memoryLimit) settings.push(`${options.memoryLimit} MiB per member`);
  if (uncached) settings.push("stores not in the page cache");
  if (readIops) settings.push(`${readIops} disk reads per second`);
  if (readMbps) settings.push(`disk reads of ${readMbps} MB per second`);
  if (options.writeMbps) settings.push(`disk writes of ${options.writeMbps} MB per second`);

  return {
    version,
    topology: `${counted(members, "member")} ${topology}`,
    settings: settings.join(", "),
    ...(memory && { isInMemory: true }),
  };
}

/** The user may lack the permission for either request. */
export async function existingSetup(
  connection: GrpcConnection,
  endpoints: readonly string[],
  access: Access,
): Promise<Setup> {
  const [status, list] = await Promise.all(
    [paths.status, paths.members].map((path) => callMethod(connection, path).catch(() => {})),
  );

  const members = list ? counted(list.parts("members").length, "member") : "unknown members";
  const [first = ""] = endpoints;
  const usesTls = resolveAddress(first, access).url.protocol === "https:";
  const fallback = status ? `etcd API ${status.text("version")}` : "unknown";
  const clusterId = (status ?? list)?.part("header")?.id("cluster_id").toString(16);
  const page = (await metricsPage(first, access)) ?? "";

  return {
    version: parseVersion(page) ?? fallback,
    topology: `existing cluster of ${members}, ${counted(endpoints.length, "endpoint")}`,
    settings: describeSecurity(usesTls, await detectAuthentication(connection, access)).join(", "),
    ...(clusterId && { clusterId }),
    ...(/^quorlet_in_memory_info /m.test(page) && { isInMemory: true }),
  };
}

/** Quorlet's status has the version of etcd's API, so only the metrics identify the server. */
export async function fetchServerVersion(
  endpoint: string,
  access: Access,
): Promise<string | undefined> {
  return parseVersion((await metricsPage(endpoint, access)) ?? "");
}

function parseVersion(page: string): string | undefined {
  const [, quorlet] = /^quorlet_build_info\{version="([^"]+)"/m.exec(page) ?? [];
  if (/^quorlet_/m.test(page)) return `Quorlet ${quorlet ?? "(unknown version)"}`;
  const [, etcd] = /^etcd_server_version\{server_version="([^"]+)"/m.exec(page) ?? [];
  return etcd && `etcd ${etcd}`;
}

/** A client certificate names a user only while the cluster has authentication enabled. */
async function detectAuthentication(
  connection: GrpcConnection,
  { token, tls }: Access,
): Promise<string | undefined> {
  if (token) return "authentication";
  if (tls?.cert === undefined) return undefined;

  const hasUsers = await callMethod(connection, "/etcdserverpb.Auth/AuthStatus").then(
    (status) => status.flag("enabled"),
    ({ message }: Error) => message.includes("permission denied"),
  );
  return hasUsers ? "authentication by certificate" : "client certificate";
}

const describeSecurity = (tls = false, authentication = "no authentication"): readonly string[] => [
  tls ? "TLS" : "no TLS",
  authentication,
];
