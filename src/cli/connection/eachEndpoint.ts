// Lists the endpoints for commands that call members one by one: the given ones, or all members.

import { advertisedUrls, fetchMemberList } from "../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";

export const clusterFlag = {
  cluster: { kind: "bool", help: "use all members of the cluster as endpoints" },
} as const satisfies FlagTable;

/** Lists the addresses to check. With --cluster, they are the URLs that clients would discover. */
export async function listCheckedEndpoints(
  cluster: ClusterConnection,
  { cluster: isAll }: { readonly cluster: boolean },
): Promise<readonly string[]> {
  if (!isAll) return cluster.endpoints;

  return advertisedUrls(cluster, await fetchMemberList(cluster, { linearizable: true }));
}

/** Lists addresses that reach the members from here, which may include a port forward. */
export async function listMemberEndpoints(
  cluster: ClusterConnection,
  { cluster: isAll }: { readonly cluster: boolean },
): Promise<readonly string[]> {
  if (!isAll) return cluster.endpoints;
  const { MemberEndpoints } = await import("../../admin/connection/memberEndpoints.ts");
  return await new MemberEndpoints(cluster).list();
}
