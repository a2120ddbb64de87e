// When leases expire, and what happens to the requests that race with an expiry.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseId } from "../../../src/base/brand.ts";
import type { SortSteps } from "../../../src/base/collections/sortSteps.ts";
import type { LeaseEnd } from "../../../src/member/leases/leaseRequests.ts";
import { expiryLeasesMax } from "../../../src/member/leases/leaseTerm.ts";
import {
  changeLeader,
  confirmLeader,
  electionTicks,
  graceTicks,
  grant,
  isAlive,
  lease,
  pauseFollowers,
  put,
  renew,
  revoke,
  secTicks,
  started,
  ticksUntilDeleted,
} from "./support.ts";

function allOf(list: SortSteps<LeaseEnd> | undefined): readonly LeaseId[] {
  const ids: LeaseId[] = [];
  for (let some = list?.step(100); some !== undefined; some = list?.step(100)) {
    ids.push(...some.map(({ id }) => id));
  }
  return ids;
}

test("a lease and its keys expire half an election timeout after the TTL, and no earlier", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  put(cluster.leader(), "a", lease);
  cluster.settle();

  cluster.tick(5 * secTicks + graceTicks - 1);
  assert.ok(isAlive(cluster.leader()));

  cluster.tick(1);
  for (const id of cluster.ids) assert.ok(!isAlive(cluster.member(id)), `on member ${id}`);
  const range = cluster.leader().service.state.range({
    key: Buffer.from("a"),
    rangeEnd: new Uint8Array(),
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: true,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  });
  assert.equal(range.count, 0);
});

test("a new leader gives every lease its full TTL plus an election timeout", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  cluster.settle();
  cluster.tick(4 * secTicks);

  changeLeader(cluster);
  // It may have been in office for the tick in progress.
  const ticks = ticksUntilDeleted(cluster, 200);

  const want = 5 * secTicks + electionTicks + graceTicks;
  assert.ok(ticks >= want - 1 && ticks <= want, `${ticks} ticks`);
});

test("no lease expires without a leader", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 2);
  cluster.settle();

  for (const id of cluster.ids) cluster.cut.add(id);
  cluster.tick(200);
  for (const id of cluster.ids) assert.ok(isAlive(cluster.member(id)));

  cluster.cut.clear();
  cluster.tick(30);
  assert.ok(isAlive(cluster.leader()), "the time begins anew");
  ticksUntilDeleted(cluster, 60);
});

test("a renewal of an expiring lease waits until the expiry is applied", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 2);
  cluster.settle();
  const leader = cluster.leader();
  renew(leader);
  cluster.settle();
  cluster.tick(2 * secTicks + graceTicks - 1);
  renew(leader, LeaseId(1n));
  cluster.settle();

  // The entry of the expiry cannot be committed.
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.paused.add(id);
  }
  cluster.tick(1);
  const renewal = renew(leader);
  cluster.settle();
  assert.equal(renewal.ttlSec, undefined);

  cluster.paused.clear();
  cluster.settle();
  assert.equal(renewal.ttlSec, 0);
});

test("no lease of an expiring batch is renewed, until its ID is granted again", () => {
  const cluster = started();
  const leader = cluster.leader();
  const ids = [lease, LeaseId(8n)];
  for (const id of ids) grant(leader, id, 2);
  cluster.settle();
  cluster.tick(2 * secTicks + graceTicks - 1);
  confirmLeader(cluster);

  pauseFollowers(cluster);
  cluster.tick(1);
  const renewals = ids.map((id) => renew(leader, id));

  cluster.paused.clear();
  cluster.settle();
  grant(leader, lease, 5);
  cluster.settle();
  renewals.push(renew(leader));
  cluster.settle();

  assert.deepEqual(
    renewals.map(({ ttlSec }) => ttlSec),
    [0, 0, 5],
  );
});

test("leases expire in batches that are limited by lease count and key count", () => {
  const cluster = started();
  const count = 5 * expiryLeasesMax;
  for (let i = 1; i <= count; i++) {
    grant(cluster.leader(), LeaseId(BigInt(i)), 2);
    for (const n of [0, 1, 2]) put(cluster.leader(), `${i}/${n}`, LeaseId(BigInt(i)));
  }
  cluster.settle();

  const { leases } = cluster.leader().service;
  assert.equal(leases.list().length, count);
  assert.deepEqual(allOf(leases.longList()?.()).toSorted(), leases.list().toSorted());

  const { revision } = cluster.leader().service.state;
  cluster.tick(2 * secTicks + graceTicks);

  assert.equal(cluster.leader().service.leases.list().length, 0);
  assert.equal(cluster.leader().service.state.revision, revision + count, "a revision each");
});

test("a lease that reuses an ID gets its own TTL", () => {
  const cluster = started();
  const leader = cluster.leader();
  grant(leader, lease, 2);
  cluster.settle();
  cluster.tick(2 * secTicks + graceTicks - 1);

  // Revoked and granted in the turn in which it ends.
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.paused.add(id);
  }
  const gone = revoke(leader, lease);
  const again = grant(leader, lease, 30);
  cluster.tick(1);
  cluster.paused.clear();
  cluster.settle();
  assert.equal(gone.text, "leaseRevoke");
  assert.equal(again.text, "leaseGrant");

  cluster.tick(29 * secTicks);
  assert.ok(isAlive(leader));
  ticksUntilDeleted(cluster, 2 * secTicks);
});
