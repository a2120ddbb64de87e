// Keeps a client with a cluster that serves it. Both servers are asked for each comparison, because
// the cluster behind a proxy's connection can be replaced.
import { differ, idsText } from "../../protocol/clusterIds.ts";
import type { MemberConnection } from "./memberConnection.ts";
import { completesRead, identify } from "./serviceTest.ts";

/** A slow member still serves. At a sign of a fault, the channel stops waiting for the result. */
const patienceMs = 30_000;

/**
 * @param isCandidate the search has chosen the connection, because the current one does not serve.
 * @returns why the client must not use the connection, or "".
 */
export async function findRefusal(
  connection: MemberConnection,
  current: MemberConnection,
  isCandidate: boolean,
): Promise<string> {
  // Without a fault, a proxy must see only etcd's services, since it may close the connection.
  const usesOnlyEtcd = connection.isGrpc || current.isGrpc;
  const options = isCandidate ? {} : { usesOnlyEtcd, timeoutMs: patienceMs };
  const response = identify(connection, options).catch(() => undefined);
  const expected = await identify(current, options).catch(() => undefined);
  if (expected === undefined) return "";

  const found = await response;
  if (found === undefined) return isCandidate ? "it does not report its cluster ID" : "";
  if (!differ(expected, found)) return "";

  const isRefused = isCandidate || (await completesRead(current.probes, patienceMs));
  return isRefused ? `it leads to ${idsText(found)} instead of ${idsText(expected)}` : "";
}
