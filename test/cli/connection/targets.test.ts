// Commands act only on the cluster that they name, and follow it when a member shuts down.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { encode } from "../../../src/cli/message.ts";
import { framed } from "../../../src/client/connection/grpcMessages.ts";
import { ownCtl } from "../testEnvironment.ts";

/** A gRPC server that records each method and token. If `respond` returns nothing, the call fails. */
async function mockMember(
  t: TestContext,
  respond: (method: string, stream: ServerHttp2Stream) => Uint8Array | undefined,
) {
  const calls: string[] = [];
  const server = createServer().on("stream", (stream, headers) => {
    const method = headers[":path"]?.split("/")[2] ?? "";
    calls.push(`${method} ${headers.token ?? ""}`.trim());
    const response = respond(method, stream);
    stream.on("error", () => {}).resume();
    stream.respond({ ":status": 200 }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": response ? 0 : 7 }));
    stream.end(response && framed(response));
  });
  t.after(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { calls, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test("defrag --cluster skips an advertised URL that leads to another cluster", async (t) => {
  const status = (id: bigint) =>
    encode("etcdserverpb.StatusResponse", { header: { cluster_id: id } });
  const other = await mockMember(t, () => status(2n));
  const members = encode("etcdserverpb.MemberListResponse", {
    members: [{ clientURLs: [other.url] }],
  });
  const named = await mockMember(t, (method) => (method === "Status" ? status(1n) : members));
  const { stderr } = await ownCtl({ args: ["defrag", "--cluster", "--endpoints", named.url] });
  assert.match(stderr, /must lead to cluster 1, but leads to cluster 2/);
  assert.deepEqual(other.calls, ["Status"]);
});

test("make-mirror does not send the source's token to the destination", async (t) => {
  const source = await mockMember(t, () =>
    encode("etcdserverpb.RangeResponse", { kvs: [{ key: "a" }] }),
  );
  const destination = await mockMember(t, () => undefined);
  await ownCtl({
    args: ["make-mirror", destination.url, "--endpoints", source.url, "--auth-jwt-token=secret"],
  });
  assert.deepEqual([source.calls, destination.calls], [["Range secret"], ["LeaseGrant", "Txn"]]);
});

test("after GOAWAY, the pending call completes and the next one uses a new connection", async (t) => {
  const member = await mockMember(t, (_, stream) => {
    stream.session?.goaway();
    return encode("etcdserverpb.AlarmResponse", { alarms: [{ alarm: 1 }] });
  });
  const { stderr } = await ownCtl({ args: ["alarm", "disarm", "--endpoints", member.url] });
  assert.deepEqual([stderr, member.calls], ["", ["Alarm", "Alarm"]]);
});
