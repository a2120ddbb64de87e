// The checkers follow the removal of a member that is committed in unusual circumstances.
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkProgress } from "../../src/simulator/checkers/progress.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { seed, startIdleCluster } from "./idleCluster.ts";

function removeItself(member: SimMember): void {
  const ignored = { onResult: () => {}, onRejected: () => {} };
  member.withService((service) =>
    service.changeMembership({ kind: "remove", id: member.id }, ignored),
  );
}

test(`a leader whose log has failed commits its own removal (seed ${seed})`, (t) => {
  const { cluster, leader } = startIdleCluster({ members: 2, disk: { log: "pooled" } });
  // The operator stops a removed member after a random delay, possibly before it stops itself.
  t.mock.method(leader, "retire", () => {});

  // The leader does not learn of the failure while an earlier sync is in progress.
  leader.disk.hang(10_000_000);
  cluster.workload.probe(leader, () => {});
  cluster.run(10_000);
  leader.disk.fill();
  // These entries need a new segment.
  for (let i = 0; i < 20; i++) cluster.workload.probe(leader, () => {}, { isLarge: true });
  cluster.run(10_000);

  // The follower acknowledges the removal, but does not learn that it is committed.
  const [, follower] = cluster.members;
  assert.ok(follower);
  follower.disk.delaySyncs(50_000);
  removeItself(leader);
  cluster.run(10_000);
  cluster.network.partition(leader.id, follower.id);
  cluster.run(200_000);

  assert.equal(cluster.sites.counts.get("member.removed"), 1);
  assert.deepEqual(cluster.checkers.membership.voters, [2n]);
});

test(`the final checks wait for a removal that the next leader commits (seed ${seed})`, () => {
  const { cluster, leader } = startIdleCluster({ members: 3 });
  const { network, members, checkers } = cluster;

  // The followers store the removal, but their acknowledgments are lost.
  for (const { id } of members) network.partition(id, leader.id);
  removeItself(leader);
  cluster.run(50_000);

  for (const from of members) {
    for (const to of members) network.partition(from.id, to.id);
  }
  cluster.queue.after(3_000_000, () => network.heal());
  assert.deepEqual(checkers.membership.voters, [1n, 2n, 3n]);

  checkProgress(cluster);
  assert.deepEqual(checkers.membership.voters, [2n, 3n]);
});
