// The cluster that a benchmark measures.

import type { Footprint } from "../../src/admin/check/footprint.ts";
import type { LoadFootprint, PermanentRate } from "../../src/admin/check/permanentRate.ts";
import { callMethod as callMember, headerOf } from "../../src/admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../src/admin/connection/clusterConnection.ts";
import { errorMessage } from "../../src/base/builtins.ts";
import type { Profiler } from "../explain/threadProfiler.ts";
import type { Caller } from "../load/caller.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { callMethod, paths } from "../load/requests.ts";
import type { Scope } from "../load/scope.ts";
import type { ServerUsage } from "../measure/usage.ts";
import type { Variant } from "../options.ts";
import type { PlannedWrites } from "../plannedWrites.ts";
import type { Label } from "../sides.ts";
import { withConnection } from "./advertised.ts";
import type { Setup } from "./setup.ts";

export interface Target extends AsyncDisposable, Label {
  /** This target's values of the flags that were given as lists. */
  readonly variant?: Variant;
  readonly endpoints: readonly string[];
  readonly setup: Setup;
  readonly scope: Scope;

  /** Server processes; empty if unknown. */
  readonly pids: readonly number[];
  /** The block device of the data, if the benchmark started the members; see measure/disk.ts. */
  readonly device?: string | undefined;
  /** Whether the servers are threads of this process, whose CPU time includes the generator's. */
  readonly sharesProcess?: boolean;
  /** Time and usage until all members were ready, if the benchmark started them. */
  readonly startup?: ServerUsage & { readonly ms: number };
  /** The command that loads a target without etcd's API; see load/goClient.ts. */
  readonly generator?: readonly string[];

  /** Announces the writes to an existing cluster, and throws if they exceed its limits. */
  admit?(writes: PlannedWrites): Promise<void>;
  /** Returns how much the benchmark may still write to an existing cluster. */
  free?(): Promise<Footprint>;
  /** Returns the rate at which an existing cluster has space for the load's history. */
  permanentRate?(load: LoadFootprint): PermanentRate | undefined;
  /** Keeps the stores out of the page cache until disposal. Only --uncached provides it. */
  evict?(): Promise<AsyncDisposable & { readonly pid: number }>;
  /** Removes the limit of --cpu-limit until disposal. */
  liftCpuLimit?(): Disposable;

  /** Logs in if the cluster has users. Each run calls it, because tokens expire. */
  access(): Promise<Access>;
  /** Logs in as a user with the role root, if the load runs as another user. */
  adminAccess?(): Promise<Access>;
  /** With --explain, the Quorlet members that the benchmark started have a profiler. */
  readonly profiler?: Profiler;
  /** Connects through message ports, if the cluster runs in this process. */
  embedded?(): Caller;
}

export type Connections = readonly [GrpcConnection, ...GrpcConnection[]] & Disposable;

/** Opens connections to the members, round-robin. */
export async function connectTo(target: Target, count: number): Promise<Connections> {
  const { endpoints } = target;
  const access = await target.access();
  const open = (i: number) => GrpcConnection.open(endpoints[i % endpoints.length] ?? "", access);
  const others = Array.from({ length: count - 1 }, (_, i) => open(i + 1));
  const all = await Promise.all([open(0), ...others]);

  const close = (): void => {
    for (const connection of all) connection.close();
  };
  return Object.assign(all, { [Symbol.dispose]: close });
}

/** Restricts the target to its leader, at the advertised URL if no endpoint is the leader. */
export async function leaderOnly(target: Target): Promise<Target> {
  if (target.generator) throw new Error(`${target.name} does not support --target-leader`);

  const access = await target.access();
  let advertised: readonly string[] | undefined;
  for (const endpoint of target.endpoints) {
    using connection = await GrpcConnection.open(endpoint, access);
    const status = await callMethod(connection, paths.status);
    const leader = status.id("leader");
    if (leader === status.part("header")?.id("member_id")) {
      return { ...target, endpoints: [endpoint] };
    }

    const members = (await callMethod(connection, paths.members)).parts("members");
    advertised ??= members.find((one) => one.id("ID") === leader)?.texts("clientURLs");
  }
  if (advertised === undefined) throw new Error(`${target.name} has no leader`);

  const urls = advertised;
  const url = await withConnection(target.endpoints, access, (cluster) => leaderUrl(cluster, urls));
  return { ...target, endpoints: [url] };
}

async function leaderUrl(cluster: ClusterConnection, urls: readonly string[]): Promise<string> {
  const reasons: string[] = [];
  for (const url of cluster.usableUrls(urls)) {
    const member = cluster.at(url);
    try {
      const { message } = await callMember(member, paths.status);
      if (message.id("leader") === headerOf(message).memberId) return url;
      reasons.push(`${url}: it leads to another member`);
    } catch (error) {
      reasons.push(`${url}: ${errorMessage(error)}`);
    } finally {
      member.close();
    }
  }

  const advice = "--target-leader cannot reach the leader; add its address to --endpoints";
  throw new Error([advice, ...reasons].join("\n"));
}
