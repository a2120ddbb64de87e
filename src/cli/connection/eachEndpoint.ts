// For commands that call members one by one: the given endpoints, or all members of the cluster.

import type { FlagTable } from "../flags/clientSyntax.ts";
import { callMethod } from "./callMethod.ts";
import type { ClusterConnection } from "./clusterConnection.ts";

export const clusterFlag = {
  cluster: { kind: "bool", help: "use all members of the cluster as endpoints" },
} as const satisfies FlagTable;

export async function endpointsOf(
  cluster: ClusterConnection,
  { cluster: isAll }: { readonly cluster: boolean },
): Promise<readonly string[]> {
  if (!isAll) return cluster.endpoints;
  const path = "/etcdserverpb.Cluster/MemberList";
  const { message } = await callMethod(cluster, path, { linearizable: true });
  return message.parts("members").flatMap((member) => member.texts("clientURLs"));
}
