// A gateway that follows real members: their faults, their users, and its own pages.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { type TestContext, test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { EndpointObserver } from "../../../src/gateway/follow/endpointObserver.ts";
import type { Observation } from "../../../src/gateway/follow/observations.ts";
import { startGateway } from "../../../src/gateway/start.ts";
import { parseUpstream } from "../../../src/gateway/upstreams.ts";
import { readAccess } from "../../../src/launch/gateway/access.ts";
import { parseGatewayLine } from "../../../src/launch/gateway/command.ts";
import { findUpstreams } from "../../../src/launch/gateway/findUpstreams.ts";
import { connect as connectClient } from "../../../src/quorlet.ts";
import { testCluster } from "../../../src/testing.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { startCluster } from "../../support/servers/pooledCluster.ts";
import { retryTransient } from "../../support/turns.ts";

const anyPort = { host: "127.0.0.1", port: 0 };

async function follow(t: TestContext, flags: readonly string[]) {
  const settings = parseGatewayLine(["start", "--follow", ...flags]);
  const log: string[] = [];
  const { port, metricsPorts, close } = await startGateway({
    address: anyPort,
    metricsAddresses: [anyPort],
    upstreams: await findUpstreams(settings),
    retryDelayMs: 60_000,
    follow: readAccess(settings, {}),
    log: (message) => log.push(message),
  });
  t.after(close);

  const fetchPage = (path: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${metricsPorts[0]}${path}`);
  const fetchMetrics = async (): Promise<string> => await (await fetchPage("/metrics")).text();
  const untilServing = (count: number): Promise<void> =>
    retryTransient(async () => {
      const serving = (await fetchMetrics()).match(/state="serving"\} 1/g) ?? [];
      assert.equal(serving.length, count, log.join("\n"));
    }, `${count} members serve`);
  const untilLogged = (pattern: RegExp): Promise<void> =>
    retryTransient(() => assert.match(log.join("\n"), pattern), "the message");
  const untilReadyz = (status: number): Promise<void> =>
    retryTransient(async () => {
      assert.equal((await fetchPage("/readyz")).status, status);
    }, `/readyz has the status ${status}`);

  return { port, log, fetchPage, fetchMetrics, untilServing, untilLogged, untilReadyz };
}

async function openConnection(t: TestContext, port: number): Promise<Socket> {
  const socket = connect(port, "127.0.0.1").on("error", () => {});
  t.after(() => socket.destroy());
  socket.write("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n");
  await once(socket, "data");
  return socket;
}

test("it learns the members, and closes the connection to one that is cut off", async (t) => {
  await using cluster = await startCluster({ members: 3 });
  const gateway = await follow(t, [`--endpoints=${cluster.endpoints[0]}`]);
  await gateway.untilServing(3);
  const connected = `quorlet_gateway_connections{endpoint="${cluster.endpoints[0]}"} 1`;
  await retryTransient(async () => {
    await openConnection(t, gateway.port);
    assert.ok((await gateway.fetchMetrics()).includes(connected));
  }, "a connection to the first member");

  cluster.faults.partition(0, 1);
  cluster.faults.partition(0, 2);

  await gateway.untilLogged(/cannot serve, while another can: .*; closing 1 connection/);
  await gateway.untilServing(2);
  await gateway.untilReadyz(200);
  assert.ok(!(await gateway.fetchMetrics()).includes(connected));

  await cluster.faults.kill(1);

  await gateway.untilReadyz(503);
  assert.equal((await gateway.fetchPage("/livez")).status, 200);
});

test("it learns local members through a Unix socket that they do not advertise", async (t) => {
  await using cluster = await startCluster({ members: 3 });
  const path = join(tempDir(), "member.sock");
  const { port } = new URL(`http://${cluster.endpoints[0]}`);
  const relay = createServer((caller) => {
    pipeline(caller, connect(Number(port), "127.0.0.1"), caller, () => {});
  });
  await once(relay.listen(path), "listening");
  t.after(() => relay.close());
  const gateway = await follow(t, [`--endpoints=unix://${path}`]);
  await gateway.untilServing(3);

  await cluster.faults.kill(0);

  using client = connectClient(`127.0.0.1:${gateway.port}`);
  await client.put("key", "value", { retryForMs: 60_000, repeatable: true });
});

test("it does not use a local server without a history ID in place of a forwarded member", {
  skip: findEtcd() === undefined && noEtcdReason,
}, async (t) => {
  await using etcd = await Etcd.start({ binary: findEtcd() ?? assert.fail() });
  const observations: Observation[] = [];
  const observer = new EndpointObserver(parseUpstream(etcd.endpoints[0] ?? ""), {
    access: {},
    isGiven: false,
    needsHistory: true,
    validate: async () => {},
    report: (observation) => observations.push(observation),
  });
  t.after(() => observer.close());

  await retryTransient(
    () => assert.match(JSON.stringify(observations), /"unobservable".*no history ID/),
    "the server is rejected",
  );
  assert.ok(observations.every(({ event }) => event === "disconnected"));
});

test("it leaves a member whose disk is full, until it has space again", async (t) => {
  await using cluster = await startCluster({ members: 3 });
  const gateway = await follow(t, [`--endpoints=${cluster.endpoints}`]);
  await gateway.untilServing(3);

  cluster.faults.fillDisk(0);

  await gateway.untilLogged(/cannot serve, while another can: its disk is full/);
  await gateway.untilServing(2);

  cluster.faults.heal();

  await gateway.untilServing(3);
});

test("it stays ready while every disk is full and reads succeed", async (t) => {
  await using cluster = await startCluster({ members: 1 });
  const gateway = await follow(t, [`--endpoints=${cluster.endpoints}`]);
  await gateway.untilServing(1);

  cluster.faults.fillDisk(0);
  await gateway.untilServing(0);

  // The gateway may learn of the full disk before its first read has completed.
  const checkReady = async () => assert.equal((await gateway.fetchPage("/readyz")).status, 200);
  await retryTransient(checkReady, "the gateway is ready");
  cluster.faults.heal();
});

test("it observes as its user, which callers do not become, and forwards without one", async (t) => {
  const users = { root: { password: "secret" }, observer: { password: "watching" } };
  const run = await testCluster(t, { members: 1, users });
  const endpoints = `--endpoints=${run.cluster.endpoints.join()}`;

  const known = await follow(t, [endpoints, "--user=observer:watching"]);
  const anonymous = connectClient(`127.0.0.1:${known.port}`);
  t.after(() => anonymous.close());

  await known.untilServing(1);
  await assert.rejects(anonymous.memberList(), /user name is empty/);

  const unknown = await follow(t, [endpoints, "--user=observer:wrong"]);
  const root = connectClient(`127.0.0.1:${unknown.port}`, { user: "root", password: "secret" });
  t.after(() => root.close());

  await unknown.untilLogged(/cannot observe endpoint .* authentication failed/);
  await root.put("key", "value");
});

test("it observes with a token instead of a user", async (t) => {
  const run = await testCluster(t, { members: 1, users: { root: { password: "secret" } } });
  const [endpoint] = run.cluster.endpoints;
  const login = await fetch(`http://${endpoint}/v3/auth/authenticate`, {
    method: "POST",
    body: JSON.stringify({ name: "root", password: "secret" }),
  });
  const { token } = (await login.json()) as { token: string };

  const gateway = await follow(t, [`--endpoints=${endpoint}`, `--auth-jwt-token=${token}`]);

  await gateway.untilServing(1);
});

test("it reads its certificates again until it can observe", async (t) => {
  await using cluster = await startCluster({ members: 1, tls: "self-signed" });
  const caFile = join(tempDir(), "ca.crt");

  const gateway = await follow(t, [`--endpoints=${cluster.endpoints[0]}`, `--cacert=${caFile}`]);
  await gateway.untilLogged(/cannot observe endpoint .* no such file/);
  assert.equal((await gateway.fetchPage("/readyz")).status, 200);

  writeFileSync(caFile, `${cluster.ca}`);

  await gateway.untilServing(1);
});

test("a password may contain colons, wherever it is given", () => {
  for (const flags of ["--user=ann:a:b", "--user=ann --password=a:b", "--user=ann"]) {
    const settings = parseGatewayLine(["start", "--follow", ...flags.split(" ")]);

    const { credentials } = readAccess(settings, { ETCDCTL_PASSWORD: "a:b" });

    assert.deepEqual(credentials, { user: "ann", password: "a:b" }, flags);
  }
});

test("incomplete flags for the observation are rejected", () => {
  for (const [flags, message] of Object.entries({
    "--cert=a": /--cert and --key must be used together/,
    "--password=a": /--password requires --user/,
    "--user=a": /--user requires a password/,
    "--credentials=a --cacert=b": /--cacert cannot be used with --credentials/,
  })) {
    const settings = parseGatewayLine(["start", "--follow", ...flags.split(" ")]);

    assert.throws(() => readAccess(settings, {}), message);
  }
});
