// A 50 MiB value through every protocol and every member that allows it.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { after, before, test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { noLease } from "../../../src/base/brand.ts";
import { StatusCode } from "../../../src/base/errors.ts";
import { connect } from "../../../src/client/connect.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { WireClient } from "../../support/clients/wireClient.ts";

const valueBytes = 50 << 20;
const value = Buffer.alloc(valueBytes, "large ");
/** On a busy machine, a member that copies such values is silent for seconds, and responds late. */
const limits = { idleTimeoutMs: 60_000, timeoutMsDefault: 120_000 };
const folder = tempDir();
let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start({
    members: 3,
    dataDir: folder,
    requests: { requestBytesMax: valueBytes + 1_024 },
    // Threads that share few cores copy for seconds.
    timing: { tickMs: 100, electionTicks: 300, heartbeatTicks: 1 },
  });
});

after(async () => {
  await cluster.close();
  rmSync(folder, { recursive: true, force: true });
});

const putOf = (key: string, bytes: Uint8Array): Uint8Array =>
  encodePutRequest(new Writer(), {
    key: Buffer.from(key),
    value: bytes,
    lease: noLease,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  });

function follower(): string {
  const found = cluster.members.find(({ role }) => role === "follower");
  assert.ok(found);
  return found.endpoint;
}

test("a follower accepts a large gRPC request up to the limit, and rejects a larger one", async () => {
  const client = new WireClient(follower());
  const response = await client.call("/etcdserverpb.KV/Put", putOf("grpc", value));
  assert.equal(response.kind, "ok", JSON.stringify(response).slice(0, 500));

  const longer = Buffer.alloc(valueBytes + 2_048);
  assert.deepEqual(await client.call("/etcdserverpb.KV/Put", putOf("grpc", longer)), {
    kind: "error",
    code: StatusCode.invalidArgument,
    text: "etcdserver: request is too large",
  });
  client.close();
});

test("a large JSON value written to one member is readable from another", async () => {
  const client = new GatewayClient(follower());
  const key = Buffer.from("json").toString("base64");
  const body = `{"key":"${key}","value":"${value.toString("base64")}"}`;
  const put = await client.request({ method: "POST", path: "/v3/kv/put", body });
  assert.equal(put.status, 200, put.text.slice(0, 500));
  client.close();

  const reader = connect(
    cluster.endpoints.map((endpoint) => `ws://${endpoint}`),
    { limits },
  );
  assert.ok(value.equals((await reader.get("json"))?.value ?? Buffer.alloc(0)));
  reader.close();
});

test("a large value arrives as a WebSocket event, and an oversized request is rejected", async () => {
  const client = connect(
    cluster.endpoints.map((endpoint) => `ws://${endpoint}`),
    { limits },
  );
  try {
    const watch = client.watch("socket");
    await watch.ready();

    await client.put("socket", value);
    const { value: event } = await watch[Symbol.asyncIterator]().next();
    assert.equal(event?.pair.value.length, valueBytes);

    await assert.rejects(client.put("k", Buffer.alloc(valueBytes + (8 << 20))), /is too large/);
  } finally {
    client.close();
  }
});

test("large values survive a member restart", async () => {
  const member = cluster.members.find(({ role }) => role === "follower");
  assert.ok(member);

  await member.kill();
  await member.restart();

  const client = connect([`ws://${member.endpoint}`], { limits });
  const lengths = ["grpc", "json", "socket"].map(
    async (key) => (await client.get(key))?.value.length,
  );
  assert.deepEqual(await Promise.all(lengths), [valueBytes, valueBytes, valueBytes]);
  client.close();
});
