// Whether followers hold entries, depending on the speed of the leader's disk.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { laggingRoundsMin } from "../../src/raft/deferral.ts";
import { ManualCluster } from "./manualCluster.ts";

const leader = MemberId(1n);

/** A series of writes is in progress, and all followers have clients. */
function newCluster(members: number): ManualCluster {
  const cluster = new ManualCluster({ inflightMax: 1_000 });
  const voters = Array.from({ length: members }, (_, i) => MemberId(BigInt(i + 1)));
  for (const voter of voters) cluster.add(voter, { voters });
  cluster.elect(leader);

  cluster.act(leader, ({ node }) => {
    node.setDeferring(true);
    for (const voter of voters) node.reportClients(voter);
  });
  return cluster;
}

/** @returns whether the round was committed before the leader had written it. */
function runRoundWithLateLeader(cluster: ManualCluster): boolean {
  cluster.hold(leader);
  cluster.propose(leader, "entry");
  cluster.settle();
  const { commit, lastIndex } = cluster.member(leader).node.status();

  cluster.release(leader);
  cluster.act(leader, () => {});
  cluster.settle();
  return commit === lastIndex;
}

/** @returns whether a follower holds the round. */
function runRound(cluster: ManualCluster): boolean {
  cluster.propose(leader, "entry");
  cluster.settle();
  return cluster.ids.some((id) => cluster.member(id).node.isHolding);
}

for (const members of [3, 5]) {
  test(`${members} members: commits do not wait for a leader's disk that is always last`, () => {
    const cluster = newCluster(members);
    for (let i = 0; i < laggingRoundsMin; i++) runRoundWithLateLeader(cluster);
    for (let i = 0; i < 100; i++) assert.equal(runRoundWithLateLeader(cluster), true);
  });

  test(`${members} members: followers hold entries again soon after that disk has recovered`, () => {
    const cluster = newCluster(members);
    for (let i = 0; i < 100; i++) runRoundWithLateLeader(cluster);
    assert.equal(runRound(cluster), false);

    for (let i = 0; i < 2 * laggingRoundsMin; i++) runRound(cluster);
    assert.equal(runRound(cluster), true);
  });

  test(`${members} members: followers hold entries if that disk is last in half of the rounds`, () => {
    const cluster = newCluster(members);
    for (let i = 0; i < 100; i++) {
      runRoundWithLateLeader(cluster);
      assert.equal(runRound(cluster), true);
    }
  });
}
