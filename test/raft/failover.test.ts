// The order of the first election after a leader is lost, and the limits of evidence that it
// exited.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { ManualCluster } from "./manualCluster.ts";

const id = (n: number): MemberId => MemberId(BigInt(n));

/** Member 1 leads in term 1. */
function newCluster(count: number, config: Partial<RaftConfig> = {}): ManualCluster {
  const cluster = new ManualCluster({
    preVote: true,
    checkQuorum: true,
    electionTicksMin: 10,
    ...config,
  });
  const voters = Array.from({ length: count }, (_, i) => id(i + 1));
  for (const voter of voters) cluster.add(voter, { voters });
  cluster.elect(id(1));
  return cluster;
}

function reportExit(cluster: ManualCluster, ...observers: readonly number[]): void {
  for (const n of observers) {
    cluster.act(id(n), ({ node }) => node.reportExited(id(1)));
    cluster.settle();
  }
}

function run(cluster: ManualCluster, ticks: number): void {
  for (let i = 0; i < ticks; i++) {
    cluster.tick(cluster.ids, 1);
    cluster.settle();
  }
}

/** As seen by member 3. */
function leaderAndTerm(cluster: ManualCluster): { leader: number; term: number } {
  const { leader, term } = cluster.member(id(3)).node;
  return { leader: Number(leader), term };
}

test("a leader that has exited is replaced without a tick, whichever voter notices first", () => {
  for (const order of [
    [2, 3],
    [3, 2],
  ]) {
    const cluster = newCluster(3);
    cluster.isolate([id(1)]);

    reportExit(cluster, ...order);
    assert.deepEqual(leaderAndTerm(cluster), { leader: 2, term: 2 });
  }
});

test("the second voter campaigns after one tick if the first has an older log", () => {
  const cluster = newCluster(3);
  cluster.isolate([id(2)]);
  cluster.propose(id(1), "a");
  cluster.settle();
  cluster.heal();

  cluster.isolate([id(1)]);
  reportExit(cluster, 2, 3);
  run(cluster, 1);

  assert.deepEqual(leaderAndTerm(cluster), { leader: 3, term: 2 });
});

test("the second voter campaigns after two ticks if the first is down", () => {
  const cluster = newCluster(5);
  cluster.isolate([id(1), id(2)]);
  reportExit(cluster, 3, 4, 5);
  run(cluster, 2);
  assert.deepEqual(leaderAndTerm(cluster), { leader: 3, term: 2 });
});

test("simultaneous pre-candidates do not split the vote", () => {
  const cluster = newCluster(3);
  cluster.isolate([id(1)]);
  reportExit(cluster, 3);
  cluster.tick([id(3)], 2);
  reportExit(cluster, 2);
  assert.deepEqual(leaderAndTerm(cluster), { leader: 2, term: 2 });
});

test("a silent leader is replaced after exactly one election timeout", () => {
  const cluster = newCluster(3);
  cluster.isolate([id(1)]);
  run(cluster, 9);
  assert.deepEqual(leaderAndTerm(cluster), { leader: 1, term: 1 });

  run(cluster, 1);
  assert.deepEqual(leaderAndTerm(cluster), { leader: 2, term: 2 });
});

test("false exit reports at a minority do not depose the leader and do not accumulate", () => {
  const cluster = newCluster(5);
  for (const observers of [
    [4, 5],
    [2, 3],
    [4, 5],
  ]) {
    reportExit(cluster, ...observers);
    run(cluster, 1);
  }

  run(cluster, 30);
  assert.deepEqual(leaderAndTerm(cluster), { leader: 1, term: 1 });
});

test("exit reports are ignored with lease reads and without pre-vote", () => {
  for (const config of [{ readMode: "lease" }, { preVote: false }] as const) {
    const cluster = newCluster(3, config);
    cluster.isolate([id(1)]);
    reportExit(cluster, 2, 3);
    run(cluster, 9);
    assert.deepEqual(leaderAndTerm(cluster), { leader: 1, term: 1 });
  }
});
