// Commands whose member has no leader.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { ClusterConnection } from "../../../src/admin/connection/clusterConnection.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { type EtcdError, errNoLeader, errPermissionDenied } from "../../../src/base/errors.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";

const putPath = "/etcdserverpb.KV/Put";
const watchPath = "/etcdserverpb.Watch/Watch";

/** Starts a gRPC server that fails every request. */
async function startMember(t: TestContext, selectError: (path: string) => EtcdError) {
  const server = createServer();
  t.after(() => void server.close());

  const member = { endpoint: "", connectionCount: 0 };
  server.on("session", () => {
    member.connectionCount++;
  });
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    const { code, message } = selectError(headers[":path"] ?? "");
    const status = { "grpc-status": code, "grpc-message": message };
    stream.on("error", () => {});
    stream.respond({ "content-type": "application/grpc", ...status }, { endStream: true });
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  member.endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return member;
}

test("watch tries its only endpoint again after it has found no leader", async (t) => {
  const watchErrors = [errNoLeader, errPermissionDenied];
  const { endpoint } = await startMember(t, (path) =>
    path === watchPath ? (watchErrors.shift() ?? errNoLeader) : errNoLeader,
  );

  const { stderr } = await ownCtl({ args: ["watch", "key", "--endpoints", endpoint] });

  assert.equal(stderr.split("\n")[0], `watch was canceled (${errPermissionDenied.message})`);
});

test("a command looks for another member, except on a connection to one member", async (t) => {
  const balancer = await startMember(t, () => errNoLeader);
  const member = await startMember(t, () => errNoLeader);
  const connect = ({ endpoint }: { readonly endpoint: string }): ClusterConnection =>
    new ClusterConnection({
      endpoints: [endpoint],
      isSecure: false,
      tls: {},
      idleTimeoutMs: 60_000,
      credentials: undefined,
      token: "",
      dialTimeoutMs: 60_000,
      commandTimeoutMs: 60_000,
      hasDetailedErrors: true,
    });
  const pinned = connect(member).at(member.endpoint);
  const ordinary = connect(balancer);
  t.after(() => pinned.close());
  t.after(() => ordinary.close());

  // The pinned connection meets the fault first, so it would also dial first.
  const write = (connection: ClusterConnection): Promise<void> =>
    assert.rejects(connection.call(putPath, emptyBytes), { message: errNoLeader.message });
  await write(pinned);
  while (balancer.connectionCount < 3) await Promise.all([write(ordinary), pause(20)]);

  assert.equal(member.connectionCount, 1);
});
