// Serves the commands that call members one by one: lists their endpoints, and recognizes the errors
// after which they continue with the others.

import { advertisedUrls, fetchMemberList } from "../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import { Failure } from "../../admin/failure.ts";
import { EtcdError, errAuthFailed } from "../../base/errors.ts";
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

/**
 * Returns the error of a call to one member. With a user, an unreachable member fails the login.
 *
 * @param options.isOnly there is no other endpoint, so a failed login keeps its own exit code.
 * @throws the error if it ends the command, as a wrong password does.
 */
export function toMemberError(error: unknown, { isOnly = false } = {}): EtcdError {
  if (error instanceof EtcdError) return error;

  const cause = error instanceof Failure && !isOnly ? error.cause : undefined;
  if (cause instanceof EtcdError && cause.message !== errAuthFailed.message) return cause;
  throw error;
}
