// Withdrawing access from the clients of one member: revocation, deleted users and CA rotation.

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdirSync } from "node:fs";
import { after, test } from "node:test";
import { type ConnectionOptions, connect, type TLSSocket } from "node:tls";
import { credentials } from "@grpc/grpc-js";
import { freePorts } from "../../../bench/harness/ports.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { localAccess } from "../../../src/cli/connection/localAccess.ts";
import { runSetup } from "../../../src/launch/setup/run.ts";
import { computeFingerprint } from "../../../src/pki/pkiDirectory.ts";
import { Phase } from "../../../src/pki/trustState.ts";
import { verifyMember } from "../../../src/setup/enroll.ts";
import { parseToken } from "../../../src/setup/joinToken.ts";
import { LocalMember } from "../../../src/setup/localMember.ts";
import { send } from "../../../src/setup/request.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { encodeMessage } from "../../support/messages.ts";
import {
  fails,
  printedToken,
  ready,
  SetupHost,
  succeeds,
} from "../../support/servers/setupHost.ts";
import { retryTransient } from "../../support/turns.ts";

const host = new SetupHost();
after(() => host.kill());

const [port = 0, peerPort = 0] = await freePorts(2);
const init = `init --advertise 127.0.0.1 --client-port ${port} --peer-port ${peerPort}`;
const token = parseToken(printedToken(await ready(host.quorlet(init.split(" ")))));
const local = new LocalMember(host.dataDir);
const run = (line: string): Promise<string> => succeeds(host.quorlet(line.split(" ")));

/** The member has no record of these credentials, as with those issued before 0.4.0. */
const issue = (name: string) => ({
  ...local.pki.issueClientCertificate(name, 86_400_000),
  ca: local.pki.read("client-ca").cert,
});

type Credentials = ReturnType<typeof issue>;
const serialOf = ({ cert }: Credentials): string => new X509Certificate(cert).serialNumber;

function grpcClient({ ca, key, cert }: Credentials): WireClient {
  const secured = credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(cert));
  const client = new WireClient(`localhost:${port}`, secured);
  after(() => client.close());
  return client;
}

/**
 * @returns the open connection after an HTTP response; undefined if the member closes it instead.
 */
function open(
  tls: ConnectionOptions,
  path = "/version",
  headers = "",
): Promise<TLSSocket | undefined> {
  const socket = connect({ host: "127.0.0.1", port, ...tls });
  after(() => socket.destroy());
  socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n`);
  return new Promise((resolve) => {
    socket.on("data", () => resolve(socket));
    for (const event of ["error", "close"]) socket.on(event, () => resolve(undefined));
  });
}

const closing = (socket: TLSSocket | undefined): Promise<unknown> =>
  new Promise((resolve) => (socket ?? assert.fail("not connected")).once("close", resolve));

test("revoking a name ends its gRPC streams, WebSockets and HTTP connections", async () => {
  const alice = issue("alice");
  const unused = issue("alice");
  const bob = issue("bob");

  const create = encodeMessage("etcdserverpb.WatchRequest", {
    create_request: { key: Buffer.from("k") },
  });
  const watch = grpcClient(alice).open("/etcdserverpb.Watch/Watch", create);
  assert.equal((await watch.next()).kind, "ok");
  const upgrade = `connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: ${"A".repeat(22)}==\r\n`;
  const closed = [closing(await open(alice)), closing(await open(alice, "/v3/watch", upgrade))];
  const other = await open(bob);

  await local.request("credentials-revoke", { target: "alice" });

  await Promise.all(closed);
  assert.equal((await watch.next()).kind, "error");
  assert.equal(await open(unused), undefined);
  assert.equal(other?.destroyed, false);
  assert.ok(await open(issue("alice")), "a later certificate is valid");
});

test("revoking a serial number rejects one certificate, also after a restart", async () => {
  const first = issue("root");
  const second = issue("root");
  assert.match(await run(`credentials revoke ${serialOf(first)}`), /Certificate \w+ is revoked/);

  await host.kill();
  await ready(host.quorlet([]));
  assert.equal(await open(first), undefined);
  assert.ok(await open(second));

  // With --out, the word is a user's name.
  await run(`credentials list --out ${tempDir()}`);
  const list = await run("credentials list");
  for (const row of [
    /alice +revoked/,
    /alice +valid/,
    /root +valid/,
    /list +valid/,
    / - +revoked/,
  ]) {
    assert.match(list, row);
  }
});

test("revoking root disconnects a command that uses the data directory, which is not listed", async () => {
  const before = await local.request("credentials-list");
  const closed = closing(await open((await localAccess(host.dataDir)).tls));
  assert.deepEqual(await local.request("credentials-list"), before);

  await local.request("credentials-revoke", { target: "root" });
  await closed;
  assert.ok(await open((await localAccess(host.dataDir)).tls));
});

test("no certificate is written that a revocation with a wrong clock would make invalid", async () => {
  const copy = new LocalMember(tempDir());
  mkdirSync(copy.pki.path);
  await copy.pki.createAuthorities();
  await copy.update({ localUrl: `https://127.0.0.1:${peerPort}` });
  const names = [{ name: "alice", untilMs: Date.now() + 30 * 86_400_000, generation: 1 }];
  await copy.pki.saveTrust({ certificates: [], names });

  const args = ["alice", `--data-dir=${copy.dataDir}`, `--out=${tempDir()}`];
  await assert.rejects(runSetup("credentials", args), /would not be valid before/);
});

test("deleting a user ends its streams, and every method rejects a certificate without a user", async () => {
  const root = grpcClient(issue("root"));
  const leaver = grpcClient(issue("leaver"));
  const call = async (
    client: WireClient,
    path: string,
    type: string,
    fields = {},
  ): Promise<string> => {
    const response = await client.call(
      `/etcdserverpb.${path}`,
      encodeMessage(`etcdserverpb.${type}Request`, fields),
    );
    return response.kind === "ok" ? "ok" : response.text;
  };

  for (const name of ["root", "leaver"]) {
    await call(root, "Auth/UserAdd", "AuthUserAdd", { name, options: { no_password: true } });
  }
  await call(root, "Auth/UserGrantRole", "AuthUserGrantRole", { user: "root", role: "root" });
  assert.equal(await call(root, "Auth/AuthEnable", "AuthEnable"), "ok");
  assert.equal(await call(leaver, "Lease/LeaseGrant", "LeaseGrant", { ID: 7, TTL: 600 }), "ok");

  const renewal = encodeMessage("etcdserverpb.LeaseKeepAliveRequest", { ID: 7 });
  const keepAlive = leaver.open("/etcdserverpb.Lease/LeaseKeepAlive", renewal);
  assert.equal((await keepAlive.next()).kind, "ok");

  await call(root, "Auth/UserDelete", "AuthUserDelete", { name: "leaver" });
  assert.equal((await keepAlive.next()).kind, "error");

  const nobody = grpcClient(issue("leaver"));
  for (const [path, type, fields] of [
    ["KV/Range", "Range", { key: Buffer.from("k") }],
    ["KV/Txn", "Txn", {}],
    ["Lease/LeaseGrant", "LeaseGrant", { TTL: 600 }],
    ["Lease/LeaseRevoke", "LeaseRevoke", { ID: 7 }],
    ["Lease/LeaseTimeToLive", "LeaseTimeToLive", { ID: 7 }],
    ["Lease/LeaseLeases", "LeaseLeases", {}],
    ["Cluster/MemberList", "MemberList", {}],
    ["Maintenance/Status", "Status", {}],
    ["Maintenance/Alarm", "Alarm", {}],
    ["Auth/AuthStatus", "AuthStatus", {}],
  ] as const) {
    assert.equal(await call(nobody, path, type, fields), "etcdserver: permission denied", path);
  }
});

test("member remove with --data-dir advises a CA rotation", async () => {
  const [unused] = await freePorts(1);
  const added = await run(`member add gone --learner --peer-urls https://127.0.0.1:${unused}`);
  const id = /Member +(\w+) added/.exec(added)?.[1];
  assert.match(await run(`member remove ${id}`), /quorlet ca rotate/);
});

test("a rotation rejects old peer keys and tokens at once, and old clients after the overlap", async () => {
  const url = `https://127.0.0.1:${peerPort}`;
  const old = issue("root");
  const oldPeer = local.pki.read("peer");
  const out = tempDir();
  await run(`credentials root --out ${out}`);

  assert.match(await run("ca rotate --overlap 1h"), /old client CA is accepted until/);

  const ca = local.pki.read("peer-ca").cert;
  await assert.rejects(send({ url, ca, ...oldPeer }, "members"));
  await assert.rejects(verifyMember(url, token.fingerprint), /predates a CA rotation/);
  const joiner = await verifyMember(url, computeFingerprint(ca));
  await assert.rejects(send(joiner, "resolve", { secret: token.secret, name: "x" }), /revoked/);

  const renewed = issue("root");
  const closed = closing(await open(old));
  const kept = await open(renewed);
  assert.match(await run("credentials list"), /root +old-ca/);
  await fails(host.quorlet(["ca", "rotate", "--overlap", "0"]), /last rotation is not finished/);

  assert.match(await run("ca finish"), /accepts only CA generation 2/);
  await closed;
  assert.equal(kept?.destroyed, false);
  assert.equal(await open({ ...old, ca: renewed.ca }), undefined);

  await run(`credentials root --out ${out}`);
});

test("the overlap ends without a command", async () => {
  const old = issue("root");
  await local.request("ca-rotate", { overlapMs: 200 });

  await retryTransient(
    async () => assert.equal((await local.request("ca-status")).phase, Phase.complete),
    "the end",
  );
  assert.equal(await open({ ...old, ca: issue("root").ca }), undefined);
});
