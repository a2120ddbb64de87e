// Observers follow the leaders of an election, and a former leader cannot affect its successor.
import assert from "node:assert/strict";
import { test } from "node:test";
import { followerOf } from "../../member/membership/changeSupport.ts";
import { leader } from "../methodCases.ts";
import { SecuredServer } from "../securedServer.ts";

const election = "/v3electionpb.Election";
const put = "/etcdserverpb.KV/Put";
const { name, key, lease } = leader;

async function settle({ cluster }: SecuredServer, ticks = 2): Promise<void> {
  for (let i = 0; i < ticks; i++) {
    cluster.tick(1);
    // Observers change their watchers in a microtask.
    await Promise.resolve();
  }
}

test("a repeated Resign does not end a later leadership with the same lease", async () => {
  const server = new SecuredServer();
  await server.finish([server.send("root", `${election}/Resign`, { leader })]);
  await server.finish([
    server.send("root", `${election}/Campaign`, { name, lease, value: "again" }),
  ]);

  await server.finish([server.send("root", `${election}/Resign`, { leader })]);

  const call = server.send("root", `${election}/Leader`, { name });
  await server.finish([call]);
  assert.match(call.received, /again/);
});

test("an observer sees a value that is proclaimed in the same batch as the campaign", async () => {
  const server = new SecuredServer();
  const call = server.send("reader", `${election}/Observe`, { name: "p/new" });
  await settle(server);

  for (const value of ["first", "second"]) server.send("root", put, { key: "p/new/1", value });
  await settle(server);

  assert.deepEqual(call.received.match(/first|second/g), ["first", "second"]);
});

test("an observer fails when its permission is revoked", async () => {
  const server = new SecuredServer();

  const call = server.send("reader", `${election}/Observe`, { name });
  await settle(server);
  assert.equal(call.result, "ok");

  server.send("root", "/etcdserverpb.Auth/UserRevokeRole", { name: "reader", role: "reader" });
  await settle(server);
  assert.match(`${call.result}`, /permission denied/);
});

test("an observer finds the new leader if the change was compacted during a partition", async () => {
  const server = new SecuredServer(3, { compaction: { snapshotEntries: 4, catchUpEntries: 2 } });
  const { cluster } = server;
  const { id } = followerOf(cluster);
  const call = server.send("reader", `${election}/Observe`, { name }, id);
  await settle(server);

  cluster.cut.add(id);
  server.send("root", "/etcdserverpb.KV/DeleteRange", { key });
  for (let i = 0; i < 30; i++) {
    server.send("root", put, { key: `${name}/1`, value: "successor" });
    const { revision } = cluster.leader().service.status();
    if (i === 3) server.send("root", "/etcdserverpb.KV/Compact", { revision });
    cluster.tick(1);
  }

  cluster.cut.clear();
  await settle(server, 10);

  assert.match(call.received, /successor/);
});
