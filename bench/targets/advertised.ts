// The command line's connection to a target, through which the benchmark reaches advertised URLs.
import { ClusterConnection } from "../../src/admin/connection/clusterConnection.ts";
import { currentTls } from "../load/currentTls.ts";
import type { Access } from "../load/grpcConnection.ts";

const timeoutMsDefault = 15_000;

export async function withConnection<T>(
  endpoints: readonly string[],
  access: Access,
  use: (cluster: ClusterConnection) => Promise<T>,
): Promise<T> {
  const cluster = new ClusterConnection({
    endpoints,
    isSecure: access.isSecure ?? false,
    tls: await currentTls(access),
    proxy: access.proxy,
    idleTimeoutMs: Number.POSITIVE_INFINITY,
    credentials: undefined,
    token: access.token ?? "",
    dialTimeoutMs: access.dialTimeoutMs ?? 0,
    commandTimeoutMs: access.timeoutMs || timeoutMsDefault,
    hasDetailedErrors: true,
  });
  return await use(cluster).finally(() => cluster.close());
}
