// Near the limit of leases, the leader ends those that were granted for one write and have no key.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import { isDisposableId, toDisposableId } from "../../../src/member/leases/disposableIds.ts";
import { awaitedWriteMs, examinedPerTickMin } from "../../../src/member/leases/leaseReclaimer.ts";
import { Capacity } from "../../../src/member/space/capacity.ts";
import { encodeTxnRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import type { TxnRequest } from "../../../src/protocol/proto/kv.ts";
import { encodeLeaseGrantRequest } from "../../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { putRequest } from "../../../src/simulator/clients/requests.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { LocalServer, message } from "../../api/localServer.ts";
import type { LocalCluster } from "../../support/localCluster.ts";
import {
  changeLeader,
  followerOf,
  grant,
  isAlive,
  pauseFollowers,
  put,
  renew,
  started,
  tickMs,
} from "./support.ts";

const ttlSec = 86_400;
const first = toDisposableId(1n << 24n);
const second = toDisposableId(2n << 24n);

/** Returns a cluster in which the lease `first` has lost its key to `second`. */
function withRewrittenKey(): LocalCluster {
  const cluster = started();
  for (const id of [first, second]) {
    grant(cluster.leader(), id, ttlSec);
    put(cluster.leader(), "session", id);
  }
  cluster.tick(2);
  return cluster;
}

const nearLimit = (t: test.TestContext): void =>
  void t.mock.getter(Capacity.prototype, "isShortOfLeases", () => true);

test("rewriting a key with a TTL never reaches the limit of leases", async () => {
  const thresholds = { memoryLimits: { indexBytes: 600_000 } };
  const server = new LocalServer({ thresholds });
  const { lessor } = server.cluster.leader().internals.applier;
  const request = encodeLeaseGrantRequest(new Writer(), {
    id: LeaseId(0n),
    ttlSec,
    isDisposable: true,
  });
  const grantPath = "/etcdserverpb.Lease/LeaseGrant";
  server.call("a", grantPath, message(100));
  await server.settle(1);
  const [explicit] = lessor.all();

  for (let round = 1; round <= 30; round++) {
    const grants = Array.from({ length: 100 }, () =>
      server.call("a", grantPath, Buffer.from(request)),
    );
    await server.settle(1);
    assert.ok(grants.every(({ result }) => result === "ok"));
    for (const { id } of [...lessor.all()].slice(-100)) put(server.cluster.leader(), "session", id);
    await server.settle(1);
    if (round === 12) assert.equal(lessor.count, 1_201, "no lease ends before the limit is near");
  }

  assert.ok(lessor.exists(explicit?.id ?? assert.fail()));
  assert.equal(lessor.attachedCount, 1);
});

test("only disposable leases end early, and only when their write has arrived or is overdue", (t) => {
  const cluster = withRewrittenKey();
  const ordinary = LeaseId(7n);
  const awaitingWrite = toDisposableId(3n << 24n);
  for (const id of [ordinary, awaitingWrite]) grant(cluster.leader(), id, ttlSec);
  put(cluster.leader(), "other", ordinary);
  put(cluster.leader(), "other");
  const leases = (): Set<LeaseId> => new Set(followerOf(cluster).service.leases.list());

  nearLimit(t);
  cluster.tick(3);
  assert.deepEqual(leases(), new Set([second, ordinary, awaitingWrite]));

  cluster.tick(awaitedWriteMs / tickMs);
  assert.deepEqual(leases(), new Set([second, ordinary]));
});

test("the leader examines few leases per tick while all are in use, but still finds others", (t) => {
  const cluster = started();
  const leader = cluster.leader();
  const { lessor } = leader.internals.applier;
  const count = 3 * examinedPerTickMin;
  for (let id = 1; id <= count; id++) grant(leader, LeaseId(BigInt(id)), ttlSec);
  cluster.tick(2);
  nearLimit(t);
  cluster.tick(1);

  const hasKeys = t.mock.method(lessor, "hasKeys").mock;
  cluster.tick(1);
  assert.equal(hasKeys.callCount(), examinedPerTickMin);

  grant(leader, first, ttlSec);
  put(leader, "session", first);
  put(leader, "session");
  cluster.settle();
  assert.equal(lessor.count, count + 1);
  cluster.tick(5);
  assert.equal(lessor.count, count);
});

test("a new leader continues to end the leases", (t) => {
  const cluster = withRewrittenKey();
  nearLimit(t);
  cluster.tick(2);
  changeLeader(cluster);
  put(cluster.leader(), "session");
  cluster.tick(3);
  assert.deepEqual(cluster.leader().service.leases.list(), []);
});

for (const kind of ["put", "nested transaction"] as const) {
  test(`a lease stays if a ${kind} in the log attaches a key to it`, (t) => {
    const cluster = withRewrittenKey();
    const leader = cluster.leader();
    pauseFollowers(cluster);
    if (kind === "put") {
      put(leader, "moved", first);
    } else {
      const request = { ...putRequest("moved", "", false), lease: first };
      const inner: TxnRequest = { compare: [], success: [{ kind: "put", request }], failure: [] };
      const outer: TxnRequest = { ...inner, success: [{ kind: "txn", request: inner }] };
      const completion = { onOutcome: () => {}, onRejected: assert.ifError };
      leader.service.propose(CommandKind.txn, encodeTxnRequest(new Writer(), outer), completion);
    }
    cluster.settle();

    nearLimit(t);
    cluster.tick(2);
    cluster.paused.clear();
    cluster.tick(5);
    assert.deepEqual(leader.internals.applier.lessor.listKeys(first), ["moved"]);
  });
}

test("a lease whose early end is in the log takes neither a key nor a renewal", (t) => {
  const cluster = withRewrittenKey();
  const leader = cluster.leader();
  renew(leader, second);
  cluster.settle();
  pauseFollowers(cluster);
  nearLimit(t);
  cluster.tick(1);

  const renewal = renew(leader, first);
  const moved = put(leader, "moved", first);
  cluster.paused.clear();
  cluster.tick(5);
  assert.equal(renewal.ttlSec, 0);
  assert.match(moved.text, /lease not found/);
  assert.equal(isAlive(leader, first), false);
});

test("the form of a disposable ID does not change between releases", () => {
  assert.equal(first, 0x40000000010da36an);
  assert.ok(isDisposableId(first));
  assert.ok(!isDisposableId(LeaseId(first + 1n)));
  assert.ok(!isDisposableId(LeaseId(-first)));
});
