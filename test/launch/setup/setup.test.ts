// The setup commands against one member: what they accept, reject and store.
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import { type ConnectionOptions, connect } from "node:tls";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { supportedLevel } from "../../../src/base/features.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { joinProtocol, listOf } from "../../../src/pki/protocol.ts";
import { attemptsMax } from "../../../src/server/enrollment/attemptLimiter.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";
import { enroll, verifyMember } from "../../../src/setup/enroll.ts";
import { newSecret, parseToken } from "../../../src/setup/joinToken.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { send } from "../../../src/setup/request.ts";
import { printedToken, ready, SetupHost, succeeds } from "../../support/servers/setupHost.ts";

const host = new SetupHost();
after(() => host.kill());

const [clientPort = 0, peerPort = 0, unusedPort] = await freePorts(3);
const init = `init --advertise 127.0.0.1 --name one --client-port ${clientPort} --peer-port ${peerPort}`;
const server = await ready(host.quorlet(init.split(" ")));

const token = printedToken(server);
const { secret, fingerprint } = parseToken(token);
const local = new LocalMember(host.dataDir);
const joiner = await verifyMember(`https://127.0.0.1:${peerPort}`, fingerprint);

const out = tempDir();
writeFileSync(join(out, "client.key.tmp"), "", { mode: 0o644 });
await succeeds(host.quorlet(["credentials", "alice", "--out", out]));
const alice = {
  cert: readFileSync(join(out, "client.crt")),
  key: readFileSync(join(out, "client.key")),
};

/** @returns the HTTP status, or "" if the connection is closed without one. */
function statusOf(
  port: number,
  path: string,
  tls: ConnectionOptions,
  headers = "",
): Promise<string> {
  const ca = local.pki.read(port === peerPort ? "peer-ca" : "client-ca").cert;
  const socket = connect({ host: "127.0.0.1", port, ca, ...tls });
  socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n`);
  return new Promise<string>((resolve) => {
    socket.on("data", (bytes) => resolve(`${bytes}`.slice(9, 12)));
    for (const event of ["error", "close"]) socket.on(event, () => resolve(""));
  }).finally(() => socket.destroy());
}

test("each port accepts only its own kind of certificate", async () => {
  const peer = local.pki.read("peer");
  const ownServer = local.pki.read("server");
  const statuses = async (port: number, path: string): Promise<object> => {
    const [asClient, asPeer, asServer, anonymous] = await Promise.all(
      [alice, peer, ownServer, {}].map((tls) => statusOf(port, path, tls)),
    );
    return { asClient, asPeer, asServer, anonymous };
  };
  const closed = { asClient: "", asPeer: "", asServer: "", anonymous: "" };

  assert.deepEqual(await statuses(clientPort, "/version"), { ...closed, asClient: "200" });
  assert.deepEqual(await statuses(peerPort, "/quorlet/members"), { ...closed, asPeer: "200" });
});

test("a joiner's connection cannot act as a peer or an administrator", async () => {
  const tls = { ALPNProtocols: [joinProtocol] };
  const upgrade = "connection: upgrade\r\nupgrade: websocket\r\n";

  assert.equal(await statusOf(peerPort, "/quorlet/members", tls), "");
  assert.equal(await statusOf(peerPort, "/quorlet/peer", tls, upgrade), "");

  for (const operation of [
    "members",
    "leave",
    "ca-rotate",
    "credentials-revoke",
    "token-create",
    "token-list",
    "token-revoke",
  ] as const) {
    await assert.rejects(send(joiner, operation, { secret }), /requires a peer certificate/);
  }
});

test("the secret is not sent to a server without a certificate from the token's CA", async (t) => {
  const own = makeCertificate(["127.0.0.1"], Date.now());
  let cert = own.cert;
  const paths = new Set<string | undefined>();
  const mock = createServer({ ...own, ALPNProtocols: [joinProtocol] }, (request, response) => {
    paths.add(request.url);
    response.end(JSON.stringify({ cert }));
  }).listen(0, "127.0.0.1");
  t.after(() => mock.close());
  await once(mock, "listening");
  const url = `https://127.0.0.1:${(mock.address() as AddressInfo).port}`;

  await assert.rejects(verifyMember(url, fingerprint), /does not match the token's fingerprint/);

  cert = local.pki.read("peer-ca").cert + own.cert;
  await assert.rejects(
    send(await verifyMember(url, fingerprint), "join", { secret }),
    /self.signed/,
  );
  assert.deepEqual([...paths], ["/quorlet/enroll/v1/ca"]);
});

test("a client key is private even if a readable temporary file existed", () => {
  assert.equal(statSync(join(out, "client.key")).mode & 0o777, 0o600);
});

test("a join through a closed port or the client port names the likely cause", async () => {
  const through = (port = 0): Promise<unknown> =>
    verifyMember(`https://127.0.0.1:${port}`, fingerprint);
  await assert.rejects(through(unusedPort), /ECONNREFUSED.*firewall/);
  await assert.rejects(through(clientPort), /\d: tlsv1 alert [a-z ]+ \(.* must be the peer port/);
});

test("a join whose token lists only lost members names the remedy", async () => {
  const joining = enroll(new LocalMember(tempDir()), {
    token: { urls: [`https://127.0.0.1:${unusedPort}`], fingerprint, secret },
    name: "two",
    peerUrls: [],
    replace: "one",
    timeoutMs: 0,
    reporter: { warn: () => {} },
  });

  await assert.rejects(joining, /members are lost, pass --server/);
});

test("a member that rejects a join is not also reported as a faulty tunnel", async () => {
  const joining = enroll(new LocalMember(tempDir()), {
    token: { urls: [joiner.url, `tunnel+${joiner.url}`], fingerprint: "other", secret },
    name: "two",
    peerUrls: [],
    replace: "",
    timeoutMs: 0,
    reporter: { warn: () => {} },
  });

  await assert.rejects(joining, /cannot join: the CA of .* predates a CA rotation$/);
});

test("a repeated join adds one learner, and conflicts remove no member", async () => {
  const peerUrls = [`https://127.0.0.1:${unusedPort}`];
  const request = { secret, id: "a1", name: "two", peerUrls, level: supportedLevel };
  await send(joiner, "join", request);
  await send(joiner, "join", request);

  const { id } = await send(joiner, "resolve", { secret, name: "one" });

  await assert.rejects(send(joiner, "join", { ...request, replaces: id }), /one is still running/);
  await assert.rejects(send(joiner, "join", { ...request, name: "one" }), /--replace one/);
  await assert.rejects(send(joiner, "join", { ...request, id }), /used before/);
  await assert.rejects(send(joiner, "join", { ...request, peerUrls: [] }), /peer URLs must/);
  await assert.rejects(send(joiner, "resolve", { secret, name: "on" }), /no member is named "on"/);
  await assert.rejects(local.request("leave"), /last voting member/);

  assert.equal(listOf((await local.request("members")).members).length, 2);
});

test("invalid tokens are rate limited without blocking a valid one", async () => {
  const attempt = (): Promise<unknown> =>
    send(joiner, "resolve", { secret: newSecret(), name: "one" });

  for (let i = 0; i < attemptsMax; i++) await assert.rejects(attempt(), /token is unknown/);
  await assert.rejects(attempt(), /too many join attempts/);

  await send(joiner, "resolve", { secret, name: "one" });
});

test("the secret is printed once and not stored, and keys are private", () => {
  assert.equal(server.output.split(secret).length, 2);

  for (const name of readdirSync(host.dataDir, { recursive: true, encoding: "utf8" })) {
    const file = join(host.dataDir, name);
    if (!statSync(file).isFile()) continue;
    const bytes = readFileSync(file);
    assert.ok(!bytes.includes(secret), name);
    assert.equal(bytes.includes("PRIVATE KEY"), name.endsWith(".pem"), name);
    if (name.endsWith(".pem")) assert.equal(statSync(file).mode & 0o777, 0o600);
  }
});

test("invalid command lines are rejected before anything is written", async () => {
  const dataDir = join(tempDir(), "data");
  const self = "--advertise 127.0.0.1";

  for (const [name, line, message] of [
    ["init", "--name a", /--advertise is required/],
    ["init", "--advertise 0.0.0.0", /specific IP address/],
    ["init", "--advertise localhost:2380", /without a scheme or port/],
    ["init", `${self} --client-cert-auth=false`, /cannot be used with init or join/],
    ["init", `${self} --listen-peer-urls http://127.0.0.1:1`, /must start with https/],
    ["init", `${self} --cert-ttl 1s`, /from 5s/],
    ["init", `${self} --election-timeout 1`, /election-timeout/],
    ["join", self, /a token is required/],
    ["join", `${self} ${token.slice(0, -1)}`, /malformed or incomplete/],
    ["join", `${self} --token-file ${token}`, /cannot read \[token\]:/],
    ["token", "revoke", /usage: quorlet token/],
    ["token", "list", /must be a directory of quorlet init or join/],
    ["credentials", `bob --out ${out} --data-dir ${host.dataDir}`, /another user or cluster/],
  ] as const) {
    await assert.rejects(runSetup(name, ["--data-dir", dataDir, ...line.split(" ")]), message);
    assert.ok(!existsSync(dataDir), line);
  }
});

test("a token may be wrapped and have a byte order mark", () => {
  assert.equal(parseToken(`\ufeff${token.slice(0, 70)}\r\n${token.slice(70)}\r\n`).secret, secret);
});
