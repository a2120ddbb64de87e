// A user needs only the permissions for the prefix of a queue or a semaphore.
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, op, StatusCode } from "../../../src/quorlet.ts";
import { makeUsers, User } from "../../support/clients/user.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { startCluster } from "../../support/servers/pooledCluster.ts";

const binary = findEtcd();
const long = { ttl: 3_600 };

async function useAsUser([endpoint = ""]: readonly string[]): Promise<void> {
  const wire = new WireClient(endpoint);
  await makeUsers(wire);
  const root = await new User(wire).logIn("root");
  for (const name of ["q", "s"]) {
    const perm = { permType: 2, key: Buffer.from(`${name}/`), range_end: Buffer.from(`${name}0`) };
    const grant = { name: "r", perm };
    await root.requestOk("Auth/RoleGrantPermission", "AuthRoleGrantPermissionRequest", grant);
  }
  wire.close();

  using client = connect(endpoint, { user: "ann", password: "ann" });
  const denied = { code: StatusCode.permissionDenied, maybeApplied: false };
  const queue = client.queue("q");
  await assert.rejects(queue.take({ ...long, timeoutMs: 200 }), { reason: "deadline" });
  const [job] = await Promise.all([queue.take(long), queue.push("job")]);
  await assert.rejects(job.done(op.put("secret", "")), denied);
  await job.done(op.put("a", job.value));
  assert.equal((await client.get("a"))?.text(), "job");
  await assert.rejects(client.queue("secret").push("job"), denied);

  const semaphore = client.semaphore("s", 1);
  const results = [1, 2, 3].map((number) => semaphore.run(() => number, long));
  assert.deepEqual(await Promise.all(results), [1, 2, 3]);
}

test("a user of Quorlet with permissions for their prefixes can use both", async () => {
  await using cluster = await startCluster({ members: 1, auth: { bcryptCost: 4 } });
  await useAsUser(cluster.endpoints);
});

test("a user of etcd can do the same", { skip: !binary && noEtcdReason }, async () => {
  assert.ok(binary);
  await using etcd = await Etcd.start({ binary, flags: ["--bcrypt-cost", "4"] });
  await useAsUser(etcd.endpoints);
});
