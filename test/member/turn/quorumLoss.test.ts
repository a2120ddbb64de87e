// A member rejects requests immediately without a quorum, and serves them when it is restored.
import assert from "node:assert/strict";
import { test } from "node:test";
import { noMember } from "../../../src/base/brand.ts";
import type { Member } from "../../../src/member/member.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { kindOf, put } from "../support.ts";

/** Longer than three election timeouts, shorter than the wait for a response. */
const lossTicks = 45;

function read(member: Member): { text: string } {
  const result = { text: "waiting" };
  member.service.readIndex({
    onReady: () => {
      result.text = "ready";
    },
    onRejected: (error) => {
      result.text = error.message;
    },
  });
  return result;
}

test("requests fail fast without a majority, but wait through a brief loss of it", () => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const away = cluster.leader();

  cluster.cut.add(away.id);
  cluster.tick(15);
  const early = read(away);
  cluster.tick(1);
  assert.equal(early.text, "waiting");

  cluster.tick(lossTicks);
  assert.equal(early.text, "etcdserver: no leader");

  const late = read(away);
  const write = put(away, "k", "v");
  assert.equal(late.text, "etcdserver: no leader");
  assert.equal(kindOf(write), "etcdserver: no leader");

  const other = put(cluster.leader(), "k", "other");
  cluster.tick(1);
  assert.equal(kindOf(other), "put", "the others go on");

  cluster.cut.clear();
  cluster.tick(20);
  const again = read(away);
  cluster.tick(1);
  assert.equal(again.text, "ready");
});

test("requests wait while a reachable majority has not yet elected a leader", () => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const [first = noMember, second = noMember, third = noMember] = cluster.ids;

  // They hear nothing, though the connections stand.
  cluster.isLost = () => true;
  cluster.tick(2 * lossTicks);
  const requested = read(cluster.member(first));
  cluster.tick(1);
  assert.equal(requested.text, "waiting");

  for (const id of [second, third]) cluster.crash(id);
  cluster.tick(1);
  assert.equal(requested.text, "etcdserver: no leader");
});

test("a member knows at once that it cannot reach a quorum, so that its shutdown does not wait", () => {
  const cluster = new LocalCluster(3, 1);
  cluster.tick(30);
  const leader = cluster.leader();
  const followers = cluster.ids.filter((id) => id !== leader.id);

  const results = followers.map((id) => {
    cluster.cut.add(id);
    return { leader: leader.mayReachQuorum, follower: cluster.members.get(id)?.mayReachQuorum };
  });

  assert.deepEqual(results, [
    { leader: true, follower: false },
    { leader: false, follower: false },
  ]);
});
