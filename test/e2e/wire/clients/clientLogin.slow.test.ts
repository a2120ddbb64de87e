// The typed client logs in, and logs in again automatically, on every transport.
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Client } from "../../../../src/client/client.ts";
import { connect } from "../../../../src/client/connect.ts";
import type { Credentials } from "../../../../src/client/connection/channel.ts";
import { makeUsers, User } from "../../../support/clients/user.ts";
import { WireClient } from "../../../support/clients/wireClient.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { startCluster } from "../../../support/servers/pooledCluster.ts";
import { serveMember } from "../../../support/servers/servedMember.ts";

const binary = findEtcd();
const ann = { user: "ann", password: "ann" };
const auth = { bcryptCost: 4 };

interface Server {
  readonly endpoint: string;
  client(user: Credentials): Client;
}

async function onCluster(
  { isEmbedded }: { isEmbedded: boolean },
  use: (server: Server) => Promise<void>,
) {
  await using cluster = await startCluster({ members: 1, auth });
  const [endpoint = ""] = cluster.endpoints;
  const client = (user: Credentials): Client =>
    isEmbedded ? cluster.client(user) : connect(cluster.endpoints, user);
  await use({ endpoint, client });
}

async function onEtcd(use: (server: Server) => Promise<void>) {
  assert.ok(binary);
  await using etcd = await Etcd.start({ binary, flags: ["--bcrypt-cost", "4"] });
  const [endpoint = ""] = etcd.endpoints;
  await use({ endpoint, client: (user) => connect(endpoint, user) });
}

const ways = [
  { name: "embedded", skip: false, on: onCluster.bind(undefined, { isEmbedded: true }) },
  { name: "over WebSockets", skip: false, on: onCluster.bind(undefined, { isEmbedded: false }) },
  { name: "with a real etcd", skip: binary ? false : noEtcdReason, on: onEtcd },
] as const;

const rejectedWith = (code: number, message: string) => (error: unknown) => {
  assert.ok(error instanceof CallError, `${error}`);
  const { reason, maybeApplied } = error;
  const output = { code: error.code, message: error.message, reason, maybeApplied };
  assert.deepEqual(output, { code, message, reason: "refused", maybeApplied: false });
  return true;
};

for (const { name, skip, on } of ways) {
  test(`a client logs in automatically, ${name}`, { skip }, async () => {
    await on(async ({ endpoint, client: clientOf }) => {
      const wire = new WireClient(endpoint);
      const client = clientOf(ann);
      await client.put("a", "before users are on");
      const watch = client.watch("a");
      await watch.ready();

      await makeUsers(wire);
      await client.put("a", "1");
      const denied = rejectedWith(7, "etcdserver: permission denied");
      await assert.rejects(client.put("secret", "x"), denied);

      const root = await new User(wire).logIn("root");
      // Changing a password invalidates the user's tokens.
      const change = { name: "ann", password: "ann" };
      await root.requestOk("Auth/UserChangePassword", "AuthUserChangePasswordRequest", change);
      await Promise.all([client.put("a", "2"), client.get("a"), client.put("w", "2")]);

      const late = client.watch("a", { from: 1 });
      for (const events of [watch, late]) {
        const values: string[] = [];
        for await (const { pair } of events) {
          values.push(pair.text());
          if (pair.text() === "2") break;
        }
        assert.deepEqual(values.slice(-2), ["1", "2"]);
      }

      const outsider = clientOf({ user: "ann", password: "wrong" });
      const text = "etcdserver: authentication failed, invalid user ID or password";
      await assert.rejects(outsider.put("a", "3"), rejectedWith(3, text));
      await assert.rejects(outsider.watch("a").ready(), /authentication failed/);

      for (const one of [client, outsider, wire]) one.close();
    });
  });
}

test("a client with a signed token follows every change of users and roles", async () => {
  const folder = tempDir();
  const secret = join(folder, "secret");
  writeFileSync(secret, "of this test");
  const jwt = `jwt,sign-method=HS256,priv-key=${secret}`;
  await using member = await serveMember(["--bcrypt-cost", "4", "--auth-token", jwt]);
  const wire = new WireClient(member.endpoint);
  await makeUsers(wire);

  const client = connect(member.endpoint, ann);
  const watch = client.watch("a");
  await watch.ready();
  const lease = await client.lease({ ttl: 2 });
  await client.put("w", "here", { lease: lease.id });

  for (let round = 0; round < 5; round++) {
    const root = await new User(wire).logIn("root");
    await root.requestOk("Auth/RoleAdd", "AuthRoleAddRequest", { name: `more${round}` });
    await client.put("a", `${round}`);
  }

  const values: string[] = [];
  for await (const { pair } of watch) {
    if (values.push(pair.text()) === 5) break;
  }
  assert.deepEqual(values, ["0", "1", "2", "3", "4"]);
  assert.equal(lease.lost.aborted, false);

  client.close();
  wire.close();
  rmSync(folder, { recursive: true });
});

test("a cluster with auth enabled restarts, and its handle can add and remove members", async () => {
  const dataDir = tempDir();
  {
    await using cluster = await startCluster({ members: 1, dataDir, auth });
    const wire = new WireClient(cluster.endpoints[0] ?? "");
    await makeUsers(wire);
    wire.close();
  }

  await using cluster = await startCluster({ members: 1, dataDir, auth });
  const added = await cluster.addMember();
  await cluster.removeMember(added.id);

  await assert.rejects(cluster.client().put("a", "1"), /user name is empty/);
  await cluster.client(ann).put("a", "1");
});

test("a user option without a password is rejected as a usage error", () => {
  for (const options of [{ user: "ann" }, { password: "x" }, { user: "", password: "x" }]) {
    assert.throws(() => connect("127.0.0.1:1", options), /must both be strings/);
  }
});
