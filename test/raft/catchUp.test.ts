// How a leader divides the backlog of a follower into portions.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { ManualCluster } from "./manualCluster.ts";

const leader = MemberId(1n);
const healthy = MemberId(2n);
const lagging = MemberId(3n);
const entry = "x".repeat(100);
const entriesPerPortion = 2;

/** One follower has missed 40 entries, and has just been connected again. */
function newCluster(): ManualCluster {
  const cluster = new ManualCluster({
    maxAppendBytes: 4 * entry.length,
    catchUpBytes: entriesPerPortion * entry.length,
  });
  const voters = [leader, healthy, lagging];
  for (const voter of voters) cluster.add(voter, { voters });
  cluster.elect(leader);

  cluster.isolate([lagging]);
  cluster.propose(leader, ...Array.from({ length: 40 }, () => entry));
  cluster.settle();

  cluster.heal();
  cluster.tick([leader], 1);
  cluster.settle();
  return cluster;
}

const lagOf = (cluster: ManualCluster): number =>
  cluster.terms(leader).length - cluster.terms(lagging).length;

const isCatchUpDue = (cluster: ManualCluster): boolean => cluster.member(leader).node.isCatchUpDue;

function allowCatchUp(cluster: ManualCluster): void {
  cluster.act(leader, ({ node }) => node.allowCatchUp());
  cluster.settle();
}

test("a follower receives one portion of its backlog each time that the owner allows it", () => {
  const cluster = newCluster();
  const lag = lagOf(cluster);
  assert.ok(lag >= 30, `the follower lacks only ${lag} entries`);

  allowCatchUp(cluster);
  assert.equal(lagOf(cluster), lag - entriesPerPortion);

  while (isCatchUpDue(cluster)) allowCatchUp(cluster);
  assert.equal(lagOf(cluster), 0);
});

test("a follower falls no further behind if the owner never allows a portion", () => {
  const cluster = newCluster();
  const lag = lagOf(cluster);

  for (let i = 0; i < 100; i++) {
    cluster.propose(leader, entry, entry, entry);
    cluster.settle();
  }

  assert.ok(lagOf(cluster) <= lag, `it lacks ${lagOf(cluster)} entries, after ${lag}`);
});

test("a follower that has caught up needs no further portions", () => {
  const cluster = newCluster();
  while (isCatchUpDue(cluster)) allowCatchUp(cluster);

  cluster.propose(leader, ...Array.from({ length: 40 }, () => entry));
  cluster.settle();

  assert.equal(lagOf(cluster), 0);
  assert.equal(isCatchUpDue(cluster), false);
});
