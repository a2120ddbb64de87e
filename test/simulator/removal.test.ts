// The checkers follow the removal of a member that is committed in unusual circumstances.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { checkProgress } from "../../src/simulator/checkers/progress.ts";
import { SimCluster } from "../../src/simulator/cluster.ts";
import { type Focus, withFocus } from "../../src/simulator/focus.ts";
import { drawConfig } from "../../src/simulator/seedConfig.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { onlyScenario } from "./mutants/failover.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);

/** A cluster without faults or load, in which the first member leads. */
function start(focus: Focus): { readonly cluster: SimCluster; readonly leader: SimMember } {
  const random = new Prng(seed);
  const config = withFocus(drawConfig(random), {
    ...onlyScenario("leaderExits"),
    operator: { gapUs: 1, spares: 0, strict: 0 },
    features: { preferredLeader: 1 },
    load: { afterUs: 0, leaseClients: 0, lockClients: 0, watchClients: 0 },
    ...focus,
  });
  const cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
  cluster.heal();
  cluster.run(20_000_000);
  const [leader] = cluster.members;
  assert.equal(leader?.member?.service.status().role, "leader");
  return { cluster, leader };
}

function removeItself(member: SimMember): void {
  const ignored = { onResult: () => {}, onRejected: () => {} };
  member.withService((service) =>
    service.changeMembership({ kind: "remove", id: member.id }, ignored),
  );
}

test(`a leader whose log has failed commits its own removal (seed ${seed})`, (t) => {
  const { cluster, leader } = start({ members: 2, disk: { log: "pooled" } });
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
  const { cluster, leader } = start({ members: 3 });
  const { network, members, checkers } = cluster;
  // The followers store the removal, but their acknowledgments are lost.
  for (const { id } of members) network.partition(id, leader.id);
  removeItself(leader);
  cluster.run(50_000);
  for (const from of members) for (const to of members) network.partition(from.id, to.id);
  cluster.queue.after(3_000_000, () => network.heal());
  assert.deepEqual(checkers.membership.voters, [1n, 2n, 3n]);
  checkProgress(cluster);
  assert.deepEqual(checkers.membership.voters, [2n, 3n]);
});
