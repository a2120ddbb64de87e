// Clusters with the same flags have the same cluster ID, so only the history ID tells them apart.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterConnection } from "../../../src/admin/connection/clusterConnection.ts";
import {
  ClusterIdentity,
  OtherClusterError,
} from "../../../src/admin/connection/clusterIdentity.ts";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";

type Server = ConstructorParameters<typeof ClusterIdentity>[0];

/**
 * Like release 0.9.1, its Hello has no history ID. Both servers report the same cluster ID there.
 */
function earlierRelease({ endpoints }: Cluster): Server & Disposable {
  const connection = new ClusterConnection({
    endpoints,
    isSecure: false,
    tls: {},
    idleTimeoutMs: 60_000,
    credentials: undefined,
    token: "",
    dialTimeoutMs: 60_000,
    commandTimeoutMs: 60_000,
    hasDetailedErrors: true,
  });

  const server: Server & Disposable = {
    endpoints,
    at: () => server,
    call: async (path, message) =>
      path.endsWith("/Hello") ? utf8Bytes('{"clusterId":"1"}') : connection.call(path, message),
    download: (path, request) => connection.download(path, request),
    close: () => {},
    [Symbol.dispose]: () => connection.close(),
  };
  return server;
}

test("a server whose Hello has no history ID is identified by its status", async () => {
  await using first = await Cluster.start({ members: 1 });
  await using second = await Cluster.start({ members: 1 });
  using named = earlierRelease(first);
  using other = earlierRelease(second);
  const identity = new ClusterIdentity(named);

  await identity.confirm(named, assert.fail);
  await assert.rejects(identity.confirm(other, assert.fail), OtherClusterError);
});
