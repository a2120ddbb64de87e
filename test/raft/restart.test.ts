// Leaders with stalled disks, and the state that a restart restores.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId } from "../../src/base/brand.ts";
import { ManualCluster } from "./manualCluster.ts";

const ids = [1n, 2n, 3n].map(MemberId);
const [one = MemberId(0n), two = MemberId(0n)] = ids;

test("a leader whose disk stalls transfers leadership within an election timeout", () => {
  const cluster = new ManualCluster({ preVote: true, checkQuorum: true });
  for (const id of ids) cluster.add(id, { voters: ids });
  cluster.elect(one);

  cluster.hold(one);
  cluster.propose(one, "a");
  cluster.settle();
  for (let i = 0; i < 10; i++) {
    cluster.tick(cluster.ids, 1);
    cluster.settle();
  }

  assert.notEqual(cluster.member(one).node.role, "leader");
  const leaders = ids.filter((id) => cluster.member(id).node.role === "leader");
  assert.equal(leaders.length, 1, "another leads at once");
  assert.ok(!leaders.includes(one), "not the stalled one");

  cluster.tick([one], 100);
  assert.equal(cluster.member(one).node.role, "follower", "it does not campaign");
});

test("an applied membership change is restored at restart, from the log or from the state machine", () => {
  const cluster = new ManualCluster({});
  for (const id of ids) cluster.add(id, { voters: ids });
  cluster.elect(one);
  cluster.settle();

  cluster.act(one, ({ node }) =>
    assert.equal(node.proposeMembership({ kind: "addLearner", id: MemberId(9n) }), "accepted"),
  );
  cluster.settle();
  cluster.propose(one, "x");
  cluster.settle();

  const index = cluster.member(two).node.latestMembershipIndex;
  const membership = cluster.member(two).node.membership;
  assert.deepEqual(membership.learners, [9n]);
  assert.deepEqual(
    cluster.member(two).node.membershipAt(LogIndex(index - 1))?.learners,
    [],
    "the membership before the change",
  );

  const applied = LogIndex(index + 1);
  cluster.restart(two, { applied });
  assert.deepEqual(cluster.member(two).node.membership.learners, [9n]);

  cluster.restart(two, { applied, configurations: [{ index, membership }] });
  assert.deepEqual(cluster.member(two).node.membership.learners, [9n]);
});

test("after all disks have paused, the leader steps down only if its own stays behind", () => {
  const cluster = new ManualCluster({ preVote: true, checkQuorum: true });
  const roleAfter = (ticks: number): string => {
    for (let i = 0; i < ticks; i++) {
      cluster.settle();
      cluster.tick(cluster.ids, 1);
    }
    return cluster.member(one).node.role;
  };
  for (const id of ids) cluster.add(id, { voters: ids });
  cluster.elect(one);

  for (const id of ids) cluster.hold(id);
  cluster.propose(one, "a");
  assert.equal(roleAfter(100), "leader");

  for (const id of ids.slice(1)) cluster.release(id);
  assert.equal(roleAfter(20), "leader");
  assert.equal(roleAfter(15), "follower");
});
