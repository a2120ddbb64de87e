// Quorum-first replication: what a leader defers during a burst of writes, and when it stops.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Member } from "../../src/member/member.ts";
import { deferMsMax } from "../../src/member/turn/rounds.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { kindOf, put, watchAll } from "./support.ts";

function start(members = 3) {
  const cluster = new LocalCluster(members, 1, { hasTimers: true });
  cluster.tick(100);
  const leader = cluster.leader();
  const followers = [...cluster.members.values()].filter((member) => member !== leader);
  /** Puts at the leader, one after another and without a pause. */
  const burst = (count: number) =>
    Array.from({ length: count }, () => {
      const result = put(leader, "key", "value");
      const { frames } = cluster.settleCounting();
      assert.equal(kindOf(result), "put");
      return frames;
    });
  const lagOf = (member: Member): number =>
    leader.service.status().applied - member.service.status().applied;
  const expire = (): void => {
    cluster.pass(deferMsMax);
    cluster.settleCounting();
  };
  const [near, far] = followers;
  assert.ok(near && far);
  return { cluster, leader, followers, near, far, burst, lagOf, expire };
}

for (const [members, expected] of [
  [3, [6, 2, 2, 2]],
  [5, [12, 4, 4, 4]],
] as const) {
  test(`${members} members: a burst reaches a quorum at once, and the others in one batch`, () => {
    const { cluster, leader, followers, burst, lagOf, expire } = start(members);
    assert.deepEqual(burst(4), expected);
    const lastIndex = cluster.logOf(leader.id).lastIndex();
    const holders = cluster.ids.filter((id) => cluster.logOf(id).lastIndex() === lastIndex);
    assert.equal(holders.length, (members + 1) / 2);
    expire();
    assert.deepEqual(new Set(followers.map(lagOf)), new Set([0]));
  });
}

test("writes with pauses between them are not deferred", () => {
  const { cluster, burst } = start();
  for (let i = 0; i < 3; i++) {
    assert.deepEqual(burst(1), [6]);
    cluster.pass(deferMsMax / 2);
  }
});

test("a follower that stalls delays one write, and is then left out of the quorum", () => {
  const { cluster, leader, near, burst, expire } = start();
  burst(2);
  cluster.cut.add(near.id);
  const result = put(leader, "key", "value");
  cluster.settleCounting();
  assert.equal(kindOf(result), "waiting");
  expire();
  assert.equal(kindOf(result), "put");
  assert.deepEqual(burst(3).slice(1), [2, 2]);
});

test("a request at a follower ends its deferral", () => {
  const requests = [
    (member: Member) => void put(member, "key", "value"),
    (member: Member) => member.service.readIndex({ onReady: () => {}, onRejected: assert.fail }),
  ];
  for (const request of requests) {
    const { cluster, far, burst, lagOf } = start();
    burst(3);
    assert.equal(lagOf(far), 2);
    request(far);
    cluster.settleCounting();
    assert.ok(far.internals.isIdle, "the request has completed");
    assert.deepEqual(burst(2), [3, 3], "the follower with clients forms the quorum");
    assert.equal(lagOf(far), 0);
  }
});

test("the watchers of a follower receive events at once from the next tick on", () => {
  const { cluster, far, burst } = start();
  const { revisions } = watchAll(far, 1);
  burst(3);
  assert.deepEqual(revisions, [2]);
  for (let tick = 0; tick < 30; tick++) {
    cluster.tick(tick === 0 ? 2 : 1);
    burst(3);
    assert.equal(revisions.length, 6 + 3 * tick);
  }
});

test("a leadership transfer does not wait for deferred entries", () => {
  const { cluster, leader, far, burst } = start();
  burst(3);
  leader.service.transferLeadership(far.id, { onResult: () => {}, onRejected: assert.fail });
  cluster.settleCounting();
  assert.equal(cluster.leader(), far);
});
