// Granting, querying and listing leases through any member, also across stops and crashes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errStopped } from "../../../src/base/errors.ts";
import {
  type LeaseTimeToLive,
  listedPerStepMax,
} from "../../../src/member/leases/leaseRequests.ts";
import { frameKind } from "../../../src/member/peer/messageFrame.ts";
import { compact } from "../support.ts";
import {
  electionTicks,
  followerOf,
  grant,
  lease,
  put,
  type Renewal,
  renew,
  revoke,
  secTicks,
  started,
  timeToLive,
} from "./support.ts";

test("a lease can be granted, renewed, queried and listed on every member", () => {
  const cluster = started();
  const granted = grant(followerOf(cluster), lease, 10);
  cluster.settle();
  assert.equal(granted.text, "leaseGrant");

  put(cluster.leader(), "b", lease);
  put(cluster.leader(), "a", lease);
  cluster.tick(25);
  for (const id of cluster.ids) {
    const member = cluster.member(id);
    const left = timeToLive(member);
    cluster.settle();
    assert.equal(left.text, "7 of 10 [a b]");
    assert.deepEqual(member.service.leases.list(), [lease]);
  }

  for (const id of cluster.ids) {
    const renewal = renew(cluster.member(id));
    cluster.settle();
    assert.equal(renewal.ttlSec, 10);
  }

  const left = timeToLive(followerOf(cluster));
  cluster.settle();
  assert.equal(left.text, "10 of 10 [a b]");
  assert.equal(
    cluster.leader().internals.leases.count + followerOf(cluster).internals.leases.count,
    0,
  );
});

test("an unknown lease has a TTL of 0 when renewed and -1 when queried", () => {
  const cluster = started();
  for (const id of cluster.ids) {
    const renewal = renew(cluster.member(id));
    const left = timeToLive(cluster.member(id));
    cluster.settle();
    assert.equal(renewal.ttlSec, 0);
    assert.equal(left.text, "-1 of 0 []");
  }
});

test("the keys of a large lease are listed incrementally and in order, even across a compaction", () => {
  const cluster = started();
  const leader = cluster.leader();
  assert.equal(leader.service.leases.longList(), undefined);

  grant(leader, lease, 60);
  const keys = Array.from({ length: listedPerStepMax + 1 }, (_, i) => `${i}`);
  for (const key of keys.slice(1)) put(leader, key, lease);
  cluster.settle();

  const ask = (): LeaseTimeToLive | undefined => {
    let reported: LeaseTimeToLive | undefined;
    const onResponse = (answer: LeaseTimeToLive): void => {
      reported = answer;
    };
    const onRejected = (): void => assert.fail("nothing is rejected");
    leader.service.leases.timeToLive(lease, { keys: true }, { onResponse, onRejected });
    cluster.settle();
    return reported;
  };

  const few = ask();
  assert.equal(few?.keys.length, listedPerStepMax);
  assert.equal(few?.manyKeys, undefined);

  put(leader, "0", lease);
  cluster.settle();
  const many: string[] = [];
  const list = ask()?.manyKeys?.();

  revoke(leader, lease);
  put(leader, "other");
  cluster.settle();
  compact(leader, leader.service.state.revision);
  cluster.tick(secTicks);
  put(leader, "new");
  cluster.settle();

  for (let some = list?.step(100); some !== undefined; some = list?.step(100)) many.push(...some);
  list?.end();
  assert.deepEqual(many, keys.toSorted());
});

test("a stopping member rejects pending and new lease requests", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  cluster.cut.add(cluster.leader().id);
  const waiting = renew(follower);
  cluster.settle();

  follower.handle({ kind: "stop" });
  assert.equal(waiting.error, errStopped);
  assert.equal(renew(follower).error, errStopped);
  assert.equal(timeToLive(follower).text, errStopped.message);
});

test("leases survive the crash of all members", () => {
  const cluster = started();
  grant(cluster.leader(), lease, 20);
  put(cluster.leader(), "a", lease);
  cluster.tick(3);

  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) cluster.start(id);
  cluster.tick(10);

  const left = timeToLive(followerOf(cluster));
  cluster.settle();
  assert.match(left.text, /^(19|20|21) of 20 \[a\]$/);
});

test("generated lease IDs are positive and unique", () => {
  const { leases } = started().leader().service;
  const picked = new Set(Array.from({ length: 1_000 }, () => leases.pickId()));
  assert.equal(picked.size, 1_000);
  for (const id of picked) assert.ok(id > 0n && id < 2n ** 63n);
});

test("a new leader answers requests that arrive before its first commit, without a tick", () => {
  const cluster = started();
  const old = cluster.leader();
  const successor = followerOf(cluster);
  grant(old, lease, 10);
  cluster.tick(1);

  let results: [Renewal, { text: string }] | undefined;
  cluster.onStep = () => {
    if (old.service.status().leader === successor.id) results ??= [renew(old), timeToLive(old)];
  };

  old.service.transferLeadership(successor.id, { onResult() {}, onRejected: assert.fail });
  cluster.settle();

  assert.deepEqual(results, [{ ttlSec: 10, error: undefined }, { text: "10 of 10 []" }]);
});

test("a lagging follower lists the keys of a lease only after it has caught up", () => {
  const cluster = started();
  const follower = followerOf(cluster);
  grant(follower, lease, 60);
  cluster.settle();

  cluster.isLost = ({ to, bytes }) => to === follower.id && frameKind(bytes) === "raft";
  put(cluster.leader(), "a", lease);
  cluster.settle();

  const left = timeToLive(follower);
  cluster.settle();
  cluster.isLost = () => false;
  cluster.tick(2 * electionTicks);

  assert.equal(left.text, "60 of 60 [a]");
});
