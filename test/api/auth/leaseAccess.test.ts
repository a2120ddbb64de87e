// Lease requests that wait, stream or take several steps are checked against the current keys.

import assert from "node:assert/strict";
import { test } from "node:test";
import { listedPerStepMax } from "../../../src/member/leases/leaseRequests.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { followerOf } from "../../member/membership/changeSupport.ts";
import { sendToStream } from "../../support/lentMessages.ts";
import { type Fields, leases } from "../methodCases.ts";
import { SecuredServer } from "../securedServer.ts";

const service = "/etcdserverpb.Lease";
const denied = "etcdserver: permission denied";
const ID = leases.empty;

/** Attaches a key that only root may read or write. */
function attachForeignKey(server: SecuredServer): void {
  server.send("root", "/etcdserverpb.KV/Put", { key: "zone", lease: ID });
  server.cluster.settle();
}

function assertDeniedWithForeignKey(server: SecuredServer, method: string, fields: Fields): void {
  server.cluster.settle();
  const before = server.send("reader", `${service}/${method}`, fields);
  server.cluster.settle();

  attachForeignKey(server);
  const after = server.send("reader", `${service}/${method}`, fields);
  server.cluster.settle();

  assert.deepEqual(
    { before: before.result, after: after.result, received: after.received },
    { before: "ok", after: denied, received: "" },
  );
}

test("LeaseTimeToLive does not reveal a key that its member applies while the request waits", () => {
  const server = new SecuredServer(3);
  const { cluster } = server;
  const { id } = followerOf(cluster);
  cluster.paused.add(id);
  attachForeignKey(server);

  const call = server.send("reader", `${service}/LeaseTimeToLive`, { ID, keys: true }, id);
  cluster.paused.clear();
  cluster.settle();

  assert.equal(call.result, denied);
  assert.equal(call.received, "");
});

test("every renewal of a stream needs the permission for the keys of its lease", () => {
  const server = new SecuredServer();

  const call = server.send("writer", `${service}/LeaseKeepAlive`, { ID });
  server.cluster.settle();
  assert.equal(call.result, "ok");

  attachForeignKey(server);
  sendToStream(call.stream, encode("etcdserverpb.LeaseKeepAliveRequest", { ID }));
  server.cluster.settle();
  assert.equal(call.result, denied);
});

test("a denied renewal ends its stream only after the responses to earlier renewals", () => {
  const server = new SecuredServer(3);
  attachForeignKey(server);
  const { id } = followerOf(server.cluster);

  const call = server.send("writer", `${service}/LeaseKeepAlive`, { ID: 404 }, id);
  for (const lease of [ID, 404]) {
    sendToStream(call.stream, encode("etcdserverpb.LeaseKeepAliveRequest", { ID: lease }));
  }
  server.cluster.settle();

  assert.equal(call.result, denied);
  assert.notEqual(call.received, "");
});

test("listing the keys of a large lease needs the permission for each of them", () => {
  const server = new SecuredServer();
  for (let i = 0; i <= listedPerStepMax; i++) {
    server.send("root", "/etcdserverpb.KV/Put", { key: `p/${i}`, lease: ID });
  }

  assertDeniedWithForeignKey(server, "LeaseTimeToLive", { ID, keys: true });
});

test("listing many leases needs the permission for all their keys", () => {
  const server = new SecuredServer();
  for (let i = 0; i < listedPerStepMax; i++) {
    server.send("root", `${service}/LeaseGrant`, { TTL: 60 });
  }

  assertDeniedWithForeignKey(server, "LeaseLeases", {});
});
