// Lists the endpoints for commands that call members one by one: the given ones, or all members.

import type { FlagTable } from "../flags/clientSyntax.ts";
import type { Message } from "../message.ts";
import { callMethod } from "./callMethod.ts";
import type { ClusterConnection } from "./clusterConnection.ts";

export const clusterFlag = {
  cluster: { kind: "bool", help: "use all members of the cluster as endpoints" },
} as const satisfies FlagTable;

/** Lists the addresses to check. With --cluster, they are the URLs that clients would discover. */
export async function listCheckedEndpoints(
  cluster: ClusterConnection,
  { cluster: isAll }: { readonly cluster: boolean },
): Promise<readonly string[]> {
  if (!isAll) return cluster.endpoints;

  const path = "/etcdserverpb.Cluster/MemberList";
  const { message } = await callMethod(cluster, path, { linearizable: true });
  return advertisedUrls(cluster, message);
}

/** Lists addresses that reach the members from here, which may include a port forward. */
export async function listMemberEndpoints(
  cluster: ClusterConnection,
  { cluster: isAll }: { readonly cluster: boolean },
): Promise<readonly string[]> {
  if (!isAll) return cluster.endpoints;
  const { MemberEndpoints } = await import("./memberEndpoints.ts");
  return await new MemberEndpoints(cluster).list();
}

/** @param list a response to MemberList. */
export const advertisedUrls = (cluster: ClusterConnection, list: Message): readonly string[] =>
  list.parts("members").flatMap((member) => cluster.usableUrls(member.texts("clientURLs")));
