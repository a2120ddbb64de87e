// Users over the wire: what etcd's advisories were about, tokens on all members, names of
// certificates.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { request as httpsRequest } from "node:https";
import { after, before, test } from "node:test";
import { credentials } from "@grpc/grpc-js";
import type { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import {
  CertificateFolder,
  hasOpenssl,
  type Issued,
  noOpensslReason,
} from "../../support/certificates.ts";
import { makeUsers, textOf, User } from "../../support/clients/user.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { serveMember } from "../../support/servers/servedMember.ts";
import { Server } from "../../support/servers/server.ts";

const denied = "7 etcdserver: permission denied";
const nobody = "3 etcdserver: user name is empty";

let member: ProcessCluster;
let anonymous: User;
let root: User;
let ann: User;

before(async () => {
  member = await serveMember(["--bcrypt-cost", "4"]);
  anonymous = new User(new WireClient(member.endpoint));
  await makeUsers(anonymous.client);
  root = await anonymous.logIn("root");
  ann = await anonymous.logIn("ann");

  await root.put("secret", { value: Buffer.from("x") });
  await root.request("Lease/LeaseGrant", "LeaseGrantRequest", { ID: 7, TTL: 9000 });
  await root.put("leased", { lease: 7 });
});

after(async () => {
  anonymous.client.close();
  await member[Symbol.asyncDispose]();
});

test("CVE-2026-33413: member, alarm, lease and compaction requests require a user", async () => {
  const calls: readonly (readonly [string, string, object])[] = [
    ["Cluster/MemberList", "MemberListRequest", {}],
    ["Maintenance/Alarm", "AlarmRequest", {}],
    ["Maintenance/Status", "StatusRequest", {}],
    ["Lease/LeaseGrant", "LeaseGrantRequest", { TTL: 100 }],
    ["Lease/LeaseRevoke", "LeaseRevokeRequest", { ID: 7 }],
    ["Lease/LeaseTimeToLive", "LeaseTimeToLiveRequest", { ID: 7 }],
    ["Lease/LeaseLeases", "LeaseLeasesRequest", {}],
    ["KV/Compact", "CompactionRequest", { revision: 1 }],
  ];

  for (const [method, name, fields] of calls) {
    assert.equal(await anonymous.request(method, name, fields), nobody, method);
  }
});

test("CVE-2026-33343: a txn within a txn needs the same permissions", async () => {
  const key = Buffer.from("secret");
  const inner = { success: [{ request_range: { key } }] };
  const txn = { success: [{ request_txn: { failure: [{ request_txn: inner }] } }] };
  assert.equal(await ann.request("KV/Txn", "TxnRequest", txn), denied);

  const compared = { compare: [{ key, target: 0, version: 1 }] };
  assert.equal(
    await ann.request("KV/Txn", "TxnRequest", compared),
    denied,
    "what is compared is told",
  );
});

test("CVE-2026-44283: prev_kv and leases require extra permissions, also in a txn", async () => {
  for (const [fields, want] of [
    [{}, "ok"],
    [{ prev_kv: true }, denied],
    [{ lease: 7 }, denied],
  ] as const) {
    const request_put = { key: Buffer.from("w"), ...fields };
    assert.equal(await ann.put("w", fields), want, JSON.stringify(fields));
    assert.equal(await ann.request("KV/Txn", "TxnRequest", { success: [{ request_put }] }), want);
  }
});

test("CVE-2023-32082: a lease does not reveal the keys of other users", async () => {
  const timeToLive = ({ keys }: { keys: boolean }): Promise<string> =>
    ann.request("Lease/LeaseTimeToLive", "LeaseTimeToLiveRequest", { ID: 7, keys });

  assert.equal(await timeToLive({ keys: false }), "ok");
  assert.equal(await timeToLive({ keys: true }), denied);
  assert.equal(await ann.request("Lease/LeaseRevoke", "LeaseRevokeRequest", { ID: 7 }), denied);
});

test("GHSA-xg4h-6gfc-h4m8: permission for one key does not allow watching others", async () => {
  for (const end of ["\0", "b"]) {
    const rejected = await ann.watch("a", end).next();
    assert.ok(rejected.kind === "ok");
    const { canceled, cancel_reason } = decodeMessage("WatchResponse", rejected.message);
    const reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    assert.deepEqual({ canceled, cancel_reason }, { canceled: true, cancel_reason: reason });
  }
});

test("permissions are checked while an alarm is active", async () => {
  const alarm = { alarm: 1, memberID: 1 };
  await root.requestOk("Maintenance/Alarm", "AlarmRequest", { action: 1, ...alarm });

  const key = Buffer.from("secret");
  assert.equal(await ann.request("KV/DeleteRange", "DeleteRangeRequest", { key }), denied);
  assert.equal(
    await ann.request("Maintenance/Alarm", "AlarmRequest", { action: 2, ...alarm }),
    denied,
  );

  await root.requestOk("Maintenance/Alarm", "AlarmRequest", { action: 2, ...alarm });
});

test("a watch is cancelled with a reason when its permission is revoked", async () => {
  const stream = ann.watch("a");
  await stream.next();

  const change = { role: "r", key: Buffer.from("a") };
  await root.requestOk("Auth/RoleRevokePermission", "AuthRoleRevokePermissionRequest", change);
  await root.put("a");
  const last = await stream.next();
  stream.cancel();

  assert.ok(last.kind === "ok");
  const { canceled, cancel_reason, events } = decodeMessage("WatchResponse", last.message);
  assert.deepEqual({ canceled, events }, { canceled: true, events: undefined });
  assert.match(`${cancel_reason}`, /permission denied/);
});

test("lock requests use the permissions of the caller", async () => {
  const request = encodeMessage("LockRequest", { name: Buffer.from("secret") });
  const token = await anonymous.token("ann");
  const response = await anonymous.client.call("/v3lockpb.Lock/Lock", request, { token });
  assert.equal(textOf(response), "2 etcdserver: permission denied");
});

test("a token stays valid after a restart, until its user's password changes", async () => {
  await member.restart();
  assert.equal(await ann.put("w"), "ok");

  const change = { name: "ann", password: "other" };
  await root.requestOk("Auth/UserChangePassword", "AuthUserChangePasswordRequest", change);
  assert.equal(await ann.put("w"), "16 etcdserver: invalid auth token");
});

test("a burst of logins does not delay puts", async () => {
  // Each hashes for tens of milliseconds: together they take seconds.
  await using costly = await serveMember(["--bcrypt-cost", "10"]);
  const client = new WireClient(costly.endpoint);
  await makeUsers(client);
  const user = await new User(client).logIn("ann");

  let pending = 120;
  const responses = Array.from({ length: pending }, async (_, number) => {
    const fields = { name: "ann", password: `wrong ${number}` };
    const response = await user.request("Auth/Authenticate", "AuthenticateRequest", fields);
    pending--;
    return response;
  });

  for (let put = 0; put < 20; put++) assert.equal(await user.put("w"), "ok");
  assert.ok(pending > 0, "puts are done before the logins are");

  // Those that wait are given up: a server that is busy otherwise may take long for all of them.
  const first = await Promise.race(responses);
  assert.match(first, /too many requests|authentication failed/);
  client.close();
});

test("a new token is valid on every member at once, even just after auth is enabled", async () => {
  await using server = await Server.start({ members: 3 });
  const clients = server.endpoints.map((endpoint) => new WireClient(endpoint));
  const [first] = clients;
  assert.ok(first);
  await makeUsers(first);

  for (let round = 0; round < 20; round++) {
    const giver = new User(clients[round % clients.length] ?? first);
    // Members that have not yet applied AuthEnable treat every caller as anonymous.
    const root = await giver.logIn("root");
    await root.requestOk("Auth/AuthDisable", "AuthDisableRequest", {});
    await giver.requestOk("Auth/AuthEnable", "AuthEnableRequest", {});

    const token = await giver.token("ann");
    const puts = clients.map((client) => new User(client, token).put("w"));
    assert.deepEqual(await Promise.all(puts), ["ok", "ok", "ok"]);

    const seen = await Promise.all(clients.map((c) => new User(c, token).watch("a").next()));
    for (const response of seen) assert.equal(textOf(response), "ok");
  }

  for (const client of clients) client.close();
});

const skip = hasOpenssl() ? false : noOpensslReason;

test("a client certificate identifies the user over gRPC, but not over JSON", {
  skip,
}, async () => {
  using folder = new CertificateFolder();
  const [own, annsPair, strangers] = ["server", "ann", "eve"].map((name) => folder.issue(name));
  assert.ok(own && annsPair && strangers);
  const files = [
    "--cert-file",
    own.cert,
    "--key-file",
    own.key,
    "--trusted-ca-file",
    folder.ca.cert,
  ];
  const flags = [...files, "--client-cert-auth", "--bcrypt-cost", "4"];
  await using secure = await serveMember(flags, "https");

  const filesOf = ({ cert, key }: Issued) => ({
    ca: readFileSync(folder.ca.cert),
    key: readFileSync(key),
    cert: readFileSync(cert),
  });
  const clientOf = (pair: Issued): WireClient => {
    const { ca, key, cert } = filesOf(pair);
    return new WireClient(secure.endpoint, credentials.createSsl(ca, key, cert));
  };
  const anns = clientOf(annsPair);
  const eves = clientOf(strangers);
  await makeUsers(anns);

  assert.equal(await new User(anns).put("w"), "ok");
  assert.equal(await new User(anns).put("secret"), denied);
  assert.equal(await new User(eves).put("w"), denied, "nobody of that name");

  const token = await new User(eves).token("root");
  assert.equal(await new User(anns, token).put("secret"), "ok", "a token goes first");

  const body = JSON.stringify({ key: Buffer.from("w").toString("base64") });
  const printed = await postJson(`https://${secure.endpoint}/v3/kv/put`, body, filesOf(annsPair));
  assert.match(printed, /user name is empty/);

  for (const client of [anns, eves]) client.close();
});

function postJson(url: string, body: string, files: object): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = httpsRequest(url, { method: "POST", ...files }, (response) => {
      response.setEncoding("utf8");
      let text = "";
      response.on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("end", () => resolve(text));
    });
    request.on("error", reject);
    request.end(body);
  });
}
