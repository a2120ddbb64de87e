// Renewals through any member, and the proof of leadership that they require.
import assert from "node:assert/strict";
import { test } from "node:test";
import { frameKind } from "../../../src/member/peer/messageFrame.ts";
import type { Frame } from "../../support/localCluster.ts";
import {
  changeLeader,
  confirmLeader,
  electionTicks,
  followerOf,
  graceTicks,
  grant,
  isAlive,
  lease,
  put,
  renew,
  revoke,
  secTicks,
  started,
  tickMs,
  ticksUntilDeleted,
  timeToLive,
} from "./support.ts";

test("renewals keep a lease alive without writing to the log", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  cluster.settle();
  const applied = cluster.appliedOf(cluster.leader().id);

  for (let i = 0; i < 10; i++) {
    cluster.tick(3 * secTicks);
    const renewal = renew(i % 2 === 0 ? cluster.leader() : followerOf(cluster));
    cluster.settle();
    assert.equal(renewal.ttlSec, 5);
  }

  assert.equal(cluster.appliedOf(cluster.leader().id), applied);
  assert.equal(ticksUntilDeleted(cluster, 100), 5 * secTicks + graceTicks);
});

test("a renewal completes immediately while leadership is still confirmed", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 5);
  cluster.settle();

  const first = renew(cluster.leader());
  assert.equal(first.ttlSec, undefined, "leadership is not proven yet");

  cluster.settle();
  assert.equal(first.ttlSec, 5);
  assert.equal(renew(cluster.leader()).ttlSec, 5);

  cluster.tick(graceTicks + 1);
  assert.equal(renew(cluster.leader()).ttlSec, undefined, "the proof is too old");
});

test("steady renewals complete immediately because leadership is reconfirmed in advance", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  renew(cluster.leader());
  cluster.settle();

  for (let i = 0; i < 50; i++) {
    assert.equal(renew(cluster.leader()).ttlSec, 60);
    cluster.tick(1);
  }
});

test("a partitioned leader renews no leases", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 60);
  cluster.settle();
  const old = cluster.leader();
  renew(old);
  cluster.settle();

  changeLeader(cluster);
  // A leader that receives no responses steps down; until then it can only send requests.
  const renewal = renew(old);
  cluster.tick(5);
  assert.equal(renewal.ttlSec, undefined);

  cluster.cut.clear();
  cluster.tick(20);
  assert.equal(renewal.ttlSec, 60, "the new leader answers it in the end");
});

test("trap: a paused leader neither renews nor revokes leases when it resumes (etcd #15247)", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 4);
  put(cluster.leader(), "a", lease);
  cluster.settle();
  const old = cluster.leader();
  renew(old);
  cluster.settle();

  cluster.paused.add(old.id);
  cluster.tick(40);
  const next = cluster.leader();
  assert.notEqual(next.id, old.id);

  const kept = renew(next);
  cluster.settle();
  assert.equal(kept.ttlSec, 4);

  cluster.tick(3 * secTicks);
  // By its own count the lease ended long ago, and its proof of leadership with it.
  cluster.paused.clear();
  const late = renew(old);
  old.handle({ kind: "tick" });
  assert.equal(late.ttlSec, undefined, "its proof is too old");
  cluster.settle();
  assert.ok(isAlive(next), "what it proposed in its own term did nothing");
  assert.ok(isAlive(old));
});

test("a follower's renewal waits for the next leader", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 10);
  cluster.settle();
  const follower = followerOf(cluster);

  cluster.cut.add(cluster.leader().id);
  const renewal = renew(follower);
  const left = timeToLive(follower);
  cluster.settle();
  assert.equal(renewal.ttlSec, undefined);

  cluster.tick(50);
  assert.equal(renewal.ttlSec, 10);
  assert.match(left.text, /^\d+ of 10 \[\]$/);
});

test("a renewal times out without a leader", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  for (const id of cluster.ids) cluster.cut.add(id);

  const renewal = renew(follower);
  const left = timeToLive(follower);
  cluster.tick(100);

  assert.equal(renewal.error?.message, "etcdserver: no leader");
  assert.equal(left.text, "etcdserver: no leader");
  assert.equal(follower.internals.leases.count, 0);
});

test("a follower repeats a renewal whose response is too late to guarantee the TTL", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  grant(follower, lease, 2);
  cluster.settle();

  const renewal = renew(follower);
  follower.turn();
  cluster.paused.add(follower.id);
  cluster.tick(secTicks);
  cluster.paused.clear();
  cluster.settle();

  assert.equal(renewal.ttlSec, 2);
  assert.equal(ticksUntilDeleted(cluster, 100), 2 * secTicks + graceTicks);
});

test("a leader does not renew a lease with a confirmation that has taken too long", () => {
  const cluster = started();
  const old = cluster.leader();
  grant(old, lease, 60);
  cluster.settle();

  const renewal = renew(old);
  old.turn();
  cluster.paused.add(old.id);
  cluster.settle();

  // The confirmations are on their way, and the others have had time for an election since.
  cluster.pass(2 * electionTicks * tickMs);
  cluster.isLost = ({ from }) => from === old.id;
  cluster.paused.clear();
  cluster.settle();

  assert.deepEqual(renewal, { ttlSec: undefined, error: undefined });
});

test("a restarted follower ignores the response to a renewal from before its restart", () => {
  const cluster = started();
  const { id } = followerOf(cluster);
  grant(cluster.leader(), lease, 60);
  cluster.settle();

  const responses: Frame[] = [];
  cluster.isLost = (frame) =>
    frame.to === id && frameKind(frame.bytes) === "leaseReplies" && responses.push(frame) > 0;
  renew(cluster.member(id));
  cluster.settle();

  revoke(cluster.leader(), lease);
  cluster.crash(id);
  const follower = cluster.start(id);
  cluster.tick(3);

  const renewal = renew(follower);
  cluster.settle();
  assert.equal(responses.length, 2);

  for (const frame of responses) follower.handle({ kind: "frame", ...frame });
  assert.equal(renewal.ttlSec, 0);
});

test("a replaced leader does not report a lease of its successor as expired", () => {
  const cluster = started();
  const old = cluster.leader();
  const successor = followerOf(cluster);
  confirmLeader(cluster);

  cluster.isLost = ({ to }) => to === old.id && successor.service.term > old.service.term;
  old.service.transferLeadership(successor.id, { onResult() {}, onRejected() {} });
  cluster.settle();
  const granted = grant(successor, lease, 60);
  cluster.settle();
  assert.equal(granted.text, "leaseGrant");
  assert.equal(old.service.status().role, "leader");

  const renewal = renew(old);
  cluster.isLost = () => false;
  cluster.tick(electionTicks);
  assert.equal(renewal.ttlSec, 60);
});

test("a renewal that reaches a restarted leader is repeated at the next leader", () => {
  const cluster = started();
  const { id } = cluster.leader();
  const follower = followerOf(cluster);
  grant(follower, lease, 60);
  cluster.settle();

  cluster.crash(id);
  cluster.start(id);
  const renewal = renew(follower);
  cluster.tick(3 * electionTicks);

  assert.equal(renewal.ttlSec, 60);
});
