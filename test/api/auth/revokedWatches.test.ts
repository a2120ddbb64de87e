// A watcher or observer whose user has lost the permission receives no later write.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberId } from "../../../src/base/brand.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { defaultLongDeletes } from "../../../src/state/mvcc/state.ts";
import { followerOf } from "../../member/membership/changeSupport.ts";
import { sendToStream } from "../../support/lentMessages.ts";
import { type RecordedCall, SecuredServer } from "../securedServer.ts";

const kv = "/etcdserverpb.KV";

/** Opens a stream with two watchers. */
function watch(server: SecuredServer, at: MemberId): RecordedCall {
  const request = { create_request: { key: "p/key" } };
  const call = server.send("reader", "/etcdserverpb.Watch/Watch", request, at);
  sendToStream(call.stream, encode("etcdserverpb.WatchRequest", request));
  server.cluster.settle();
  assert.equal(call.result, "ok");
  return call;
}

function revokeAndPut(server: SecuredServer): void {
  server.send("root", "/etcdserverpb.Auth/UserRevokeRole", { name: "reader", role: "reader" });
  server.cluster.settle();
  server.send("root", `${kv}/Put`, { key: "p/key", value: "forbidden" });
}

function assertDenied({ received }: RecordedCall): void {
  assert.deepEqual(received.match(/forbidden|denied/g), ["denied", "denied"]);
}

test("a revocation cancels watchers before a long deletion in the same turn sends their events", () => {
  const server = new SecuredServer(3, {
    thresholds: { longDeletes: { ...defaultLongDeletes, keysMin: 2 } },
  });
  const { cluster } = server;
  const { id } = followerOf(cluster);
  const call = watch(server, id);

  cluster.paused.add(id);
  revokeAndPut(server);
  server.send("root", `${kv}/DeleteRange`, { key: "p/", range_end: "p0" });
  cluster.settle();
  cluster.paused.clear();
  cluster.settle();

  assertDenied(call);
});

test("a revocation that arrives in a member's second snapshot cancels its watchers", () => {
  const server = new SecuredServer(3, { compaction: { snapshotEntries: 4, catchUpEntries: 2 } });
  const { cluster } = server;
  const { id, internals } = followerOf(cluster);
  const call = watch(server, id);

  for (const isRevoked of [false, true]) {
    const { applier } = internals;
    cluster.cut.add(id);
    if (isRevoked) revokeAndPut(server);
    for (let i = 0; i < 30; i++) {
      server.send("root", `${kv}/Put`, { key: "other" });
      cluster.tick(1);
    }

    cluster.cut.clear();
    cluster.tick(10);
    assert.ok(internals.applier !== applier, "a snapshot has replaced the state");
  }

  assertDenied(call);
});

test("a revocation cancels watchers before a new watch in the same turn sends their events", () => {
  const server = new SecuredServer(3);
  const { cluster } = server;
  const { id } = followerOf(cluster);
  const call = watch(server, id);

  cluster.cut.add(id);
  revokeAndPut(server);
  server.send("root", "/etcdserverpb.Auth/UserGrantRole", { user: "writer", role: "reader" });
  cluster.settle();

  cluster.cut.clear();
  // The follower does not know of the grant yet, so this watch waits until it has caught up.
  const request = { create_request: { key: "p/key" } };
  const other = server.send("writer", "/etcdserverpb.Watch/Watch", request, id);
  cluster.tick(20);
  assertDenied(call);

  server.send("root", `${kv}/Put`, { key: "p/key", value: "allowed" });
  cluster.tick(1);
  assert.match(other.received, /allowed/);
});

test("an observer does not follow a leader if a snapshot has just revoked its permission", (t) => {
  const server = new SecuredServer(3, { compaction: { snapshotEntries: 4, catchUpEntries: 2 } });
  const { cluster } = server;
  const { id, internals } = followerOf(cluster);
  const { applier } = internals;
  const put = (value: string): void => {
    server.send("root", `${kv}/Put`, { key: "p/new/1", value });
    cluster.tick(1);
  };

  // The observer changes its watcher in a microtask, which here runs right after the snapshot.
  const tasks: (() => void)[] = [];
  t.mock.method(globalThis, "queueMicrotask", (task: () => void) => void tasks.push(task));
  cluster.onStep = () => {
    if (internals.applier !== applier) {
      for (const task of tasks.splice(0)) task();
    }
  };

  const call = server.send("reader", "/v3electionpb.Election/Observe", { name: "p/new" }, id);
  cluster.tick(1);
  put("allowed");

  cluster.cut.add(id);
  revokeAndPut(server);
  for (let i = 0; i < 30; i++) put("forbidden");
  cluster.cut.clear();
  cluster.tick(10);
  t.mock.restoreAll();

  assert.deepEqual(call.received.match(/allowed|forbidden/g), ["allowed"]);
  assert.match(`${call.result}`, /permission denied/);
});
