// Commands act only on the cluster that they name, and follow it when a member shuts down.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { withConnection } from "../../../bench/targets/advertised.ts";
import { leaderOnly, type Target } from "../../../bench/targets/target.ts";
import { framed } from "../../../src/client/connection/grpcMessages.ts";
import { healthDetails } from "../../../src/protocol/proto/healthCodec.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { Cluster } from "../../../src/quorlet.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

const denied = { "grpc-status": 7, "grpc-message": "etcdserver: permission denied" };

/** The response to the health check with which a client begins each connection. */
const health = healthDetails
  .encode(new Writer(), {
    status: 1,
    clusterId: 1n,
    memberId: 1n,
    historyId: "",
    lineage: [],
    isDiskFull: false,
  })
  .slice();

/**
 * A gRPC server that records each method and token. If `respond` returns nothing, the call fails.
 */
async function mockMember(
  t: TestContext,
  respond: (method: string, stream: ServerHttp2Stream) => Uint8Array | undefined,
) {
  const calls: string[] = [];
  const server = createServer().on("stream", (stream: ServerHttp2Stream, headers) => {
    const method = headers[":path"]?.split("/")[2] ?? "";
    const isHealthCheck = method === "Check";
    if (!isHealthCheck) calls.push(`${method} ${headers.token ?? ""}`.trim());
    const response = isHealthCheck ? health : respond(method, stream);
    stream.on("error", () => {}).resume();
    stream.respond({ ":status": 200 }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers(response ? { "grpc-status": 0 } : denied));
    stream.end(response && framed(response));
  });

  t.after(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { calls, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test("defrag --cluster skips an advertised URL that leads to another cluster", async (t) => {
  const status = (id: bigint) =>
    encode("etcdserverpb.StatusResponse", { header: { cluster_id: id } });
  const other = await mockMember(t, (method) => ({ Status: status(2n) })[method]);
  const members = encode("etcdserverpb.MemberListResponse", {
    members: [{ clientURLs: [other.url] }],
  });
  const named = await mockMember(
    t,
    (method) => ({ Status: status(1n), MemberList: members })[method],
  );

  const { stderr } = await ownCtl({ args: ["defrag", "--cluster", "--endpoints", named.url] });

  assert.match(stderr, /must lead to cluster 1, but leads to cluster 2/);
  assert.deepEqual(other.calls, ["Hello", "Status"]);
});

/** A member of a cluster whose only member, 7, advertises these URLs. */
function memberSeven(t: TestContext, cluster_id: bigint, clientURLs: readonly string[] = []) {
  const header = { cluster_id, member_id: 7n };
  const responses: Readonly<Record<string, Uint8Array>> = {
    Status: encode("etcdserverpb.StatusResponse", { header, leader: 7n }),
    MemberList: encode("etcdserverpb.MemberListResponse", {
      header,
      members: [{ ID: 7n, name: "m7", clientURLs }],
    }),
    Range: new Uint8Array(),
    Alarm: new Uint8Array(),
    HashKV: new Uint8Array(),
    Defragment: new Uint8Array(),
  };
  return mockMember(t, (method) => responses[method]);
}

const clusterCommands = [
  "top --count=1",
  "endpoint status --cluster",
  "endpoint hashkv --cluster",
  "defrag --cluster",
];

async function outputOf(line: string, url: string): Promise<string> {
  const args = [...line.split(" "), "--endpoints", url, "--command-timeout=1m"];
  const { stdout, stderr } = await ownCtl({ tool: "quorlet", args });
  return stdout + stderr;
}

test("through a port forward, commands use the endpoint instead of the member's own URL", async (t) => {
  const other = await memberSeven(t, 2n);
  const forwarded = await memberSeven(t, 1n, [other.url]);

  for (const line of clusterCommands) {
    const output = await outputOf(line, forwarded.url);
    assert.ok(output.includes(forwarded.url) && !output.includes(other.url), output);
  }
  assert.deepEqual(new Set(other.calls), new Set(["Hello", "Status"]));

  const report = await outputOf("doctor", forwarded.url);
  assert.match(report, /m7 +leader/);
  assert.match(report, /on this host, it leads to\s+another\s+cluster/);
});

test("a check with --cluster fails for an advertised URL that does not lead to its member", async (t) => {
  const other = await memberSeven(t, 2n);
  const named = await memberSeven(t, 1n, [other.url]);

  for (const [tool, check] of [
    ["quorlet", "health"],
    ["etcdctl", "health"],
    ["etcdctl", "status"],
    ["etcdctl", "hashkv"],
  ] as const) {
    const args = ["endpoint", check, "--cluster", "--endpoints", named.url, "--command-timeout=1m"];
    const { code, stderr } = await ownCtl({ tool, args });
    assert.equal(code, 1, `${tool} ${check}`);
    assert.ok(stderr.includes(other.url), stderr);
  }
});

test("get --stream does not let a server sort a stream, which etcd does only within each part", async (t) => {
  const Range = encode("etcdserverpb.RangeResponse", { header: { revision: 1 } });
  const member = await mockMember(t, (method) => ({ Range })[method]);
  assert.equal(await outputOf("get a --prefix --stream --sort-by MODIFY", member.url), "");
  assert.deepEqual(member.calls, ["Range"]);
});

test("txn -w json has the names of 3.5 as etcdctl, and those of 3.4 as quorlet", async (t) => {
  const header = { revision: 2 };
  const Txn = encode("etcdserverpb.TxnResponse", {
    header,
    responses: [{ response_put: { header } }],
  });
  const { url } = await mockMember(t, () => Txn);

  const args = ["txn", "-w", "json", "--endpoints", url, "--command-timeout=1m"];
  const call = { args, input: "\nput a 1\n\n\n" };
  assert.match((await ownCtl({ ...call, tool: "etcdctl" })).stdout, /"Response":\{"response_put"/);
  assert.match((await ownCtl({ ...call, tool: "quorlet" })).stdout, /"Response":\{"ResponsePut"/);
});

test("an advertised URL that leads to its member is preferred, as behind a load balancer", async (t) => {
  const member = await memberSeven(t, 1n);
  const balancer = await memberSeven(t, 1n, [member.url]);
  await outputOf("defrag --cluster", balancer.url);

  assert.equal(member.calls.includes("Defragment"), true);
  assert.equal(balancer.calls.includes("Defragment"), false);
});

test("a server that reports its status only to root is identified before it gets the token", async (t) => {
  const watch = (id: bigint) =>
    encode("etcdserverpb.WatchResponse", { header: { cluster_id: id } });
  const other = await mockMember(t, (method) => ({ Watch: watch(2n) })[method]);
  const own = await mockMember(t, (method) => ({ Watch: watch(1n) })[method]);
  const MemberList = encode("etcdserverpb.MemberListResponse", {
    members: [{ clientURLs: [other.url] }, { clientURLs: [own.url] }],
  });
  const named = await mockMember(t, (method) => ({ Watch: watch(1n), MemberList })[method]);
  const args = ["endpoint", "hashkv", "--cluster", "--auth-jwt-token=secret"];

  await ownCtl({ args: [...args, "--endpoints", named.url] });

  assert.deepEqual(other.calls, ["Hello", "Status", "Watch"]);
  assert.deepEqual(own.calls, ["Hello", "Status", "Watch", "HashKV secret"]);
});

test("a URL is confirmed again for each connection, also by its history ID", async (t) => {
  const hello = (historyId: string) => Buffer.from(JSON.stringify({ clusterId: "1", historyId }));
  const named = await mockMember(t, () => hello("a"));
  let historyId = "a";
  const advertised = await mockMember(t, (method, stream) => {
    if (method === "Hello") return hello(historyId);
    // Another cluster with the same flags takes over the port.
    historyId = "b";
    stream.session?.goaway();
    return new Uint8Array();
  });

  await withConnection([named.url], { token: "secret", timeoutMs: 60_000 }, async (cluster) => {
    const member = cluster.at(advertised.url);
    t.after(() => member.close());
    await member.call("/etcdserverpb.KV/Put", new Uint8Array());
    await retryTransient(() => assert.rejects(member.connect(), /history b$/), "the rejection");
  });

  assert.deepEqual(new Set(advertised.calls), new Set(["Hello", "Put secret"]));
});

test("bench --target-leader rejects a leader's URL that leads to another cluster or member", async (t) => {
  const memberOf = (cluster_id: bigint, member_id: bigint, MemberList?: Uint8Array) => {
    const Status = encode("etcdserverpb.StatusResponse", {
      header: { cluster_id, member_id },
      leader: 2n,
    });
    return mockMember(t, (method) => ({ Status, MemberList })[method]);
  };

  const other = await memberOf(9n, 2n);
  const follower = await memberOf(1n, 3n);
  const leader = await memberOf(1n, 2n);
  const leaderAmong = async (...clientURLs: readonly string[]): Promise<readonly string[]> => {
    const list = encode("etcdserverpb.MemberListResponse", { members: [{ ID: 2n, clientURLs }] });
    const { url } = await memberOf(1n, 1n, list);
    const target: Partial<Target> = { endpoints: [url], access: async () => ({}) };
    return (await leaderOnly(target as Target)).endpoints;
  };

  await assert.rejects(leaderAmong(other.url), /leads to cluster 9/);
  assert.deepEqual(await leaderAmong(other.url, follower.url, leader.url), [leader.url]);
});

test("the program of lock does not search for the host's member if lock has its own target", async () => {
  await using cluster = await Cluster.start({ members: 1 });
  const markers: (string | undefined)[] = [];

  for (const flags of [[`--endpoints=${cluster.endpoints}`], []]) {
    await ownCtl({
      tool: "quorlet",
      args: ["lock", ...flags, "a", "program"],
      environment: { ETCDCTL_ENDPOINTS: cluster.endpoints.join() },
      onExecute: async (_, variables) => void markers.push(variables.QUORLET_NO_HOST_MEMBER),
    });
  }

  assert.deepEqual(markers, ["1", undefined]);
});

test("make-mirror does not send the source's token to the destination", async (t) => {
  const source = await mockMember(t, () =>
    encode("etcdserverpb.RangeResponse", { kvs: [{ key: "a" }] }),
  );
  const destination = await mockMember(t, () => undefined);

  await ownCtl({
    args: ["make-mirror", destination.url, "--endpoints", source.url, "--auth-jwt-token=secret"],
  });

  assert.deepEqual(source.calls, ["Range secret"]);
  assert.deepEqual(destination.calls, ["LeaseGrant", "Txn"]);
});

test("after GOAWAY, the pending call completes and the next one uses a new connection", async (t) => {
  const member = await mockMember(t, (_, stream) => {
    stream.session?.goaway();
    return encode("etcdserverpb.AlarmResponse", { alarms: [{ alarm: 1 }] });
  });

  const { stderr } = await ownCtl({ args: ["alarm", "disarm", "--endpoints", member.url] });

  assert.equal(stderr, "");
  assert.deepEqual(member.calls, ["Alarm", "Alarm"]);
});
