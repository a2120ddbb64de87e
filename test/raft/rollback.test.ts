// A member whose disk returns to an earlier state, and the promises that reads rely on.
//
// The repair floor is the last entry that a member may have acknowledged before it lost a part of
// its log. While a member has one, it neither votes nor campaigns.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, Term } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { ManualCluster, preloadedText, type StartState } from "./manualCluster.ts";

const a = MemberId(1n);
const b = MemberId(2n);
const c = MemberId(3n);
const requestId = 7;

interface ClusterOptions {
  readonly config?: Partial<RaftConfig>;
  readonly startOfAAndB?: StartState;
  readonly startOfC?: StartState;
}

function newCluster({ config, startOfAAndB, startOfC }: ClusterOptions = {}): ManualCluster {
  const cluster = new ManualCluster(config);
  const voters = [a, b, c];
  cluster.add(a, { voters }, startOfAAndB);
  cluster.add(b, { voters }, startOfAAndB);
  cluster.add(c, { voters }, startOfC);
  return cluster;
}

function commit(cluster: ManualCluster, leader: MemberId, ...texts: readonly string[]): void {
  cluster.propose(leader, ...texts);
  cluster.settle();
}

/** Member c returns without the entries "x" and "y", which only a and c had. */
function afterRollback(): ManualCluster {
  const cluster = newCluster();
  cluster.elect(a);
  const restore = cluster.member(c).log.saveImage();

  cluster.isolate([b]);
  commit(cluster, a, "x", "y");
  cluster.heal();

  restore();
  cluster.restart(c);
  return cluster;
}

function deliverHeartbeatToC(cluster: ManualCluster, from: MemberId): void {
  cluster.tick([from], 1);
  cluster.deliver(({ to }) => to === c);
}

test("a rolled-back follower stores a repair floor at the first heartbeat, and catches up without a write", () => {
  const cluster = afterRollback();
  deliverHeartbeatToC(cluster, a);
  assert.deepEqual(cluster.member(c).log.durableRepair, { index: 3, term: 1 });

  cluster.settle();
  assert.deepEqual(cluster.applied(c), ["x", "y"]);
  assert.equal(cluster.member(c).log.durableRepair, undefined);
});

test("a rolled-back follower elects no leader that lacks its lost entries, even after a restart", () => {
  const cluster = afterRollback();
  deliverHeartbeatToC(cluster, a);
  cluster.dropMessages();
  cluster.isolate([a]);

  cluster.restart(c);
  cluster.act(b, ({ node }) => node.campaign());
  cluster.settle();

  assert.notEqual(cluster.member(b).node.role, "leader");
  assert.equal(cluster.member(c).node.mayCampaign, false);
});

test("a rollback is detected if an append reaches the follower before any heartbeat", () => {
  const cluster = afterRollback();
  cluster.propose(a, "z");
  for (let i = 0; i < 2; i++) cluster.deliver();
  cluster.deliver(({ kind }) => kind === "heartbeat");
  assert.equal(cluster.member(c).node.isRepairing, true);

  cluster.settle();
  assert.deepEqual(cluster.applied(c), ["x", "y", "z"]);
});

test("a follower that is rolled back after a change of leader catches up as a lagging member", () => {
  const cluster = afterRollback();
  cluster.isolate([c]);
  cluster.restart(a);
  cluster.elect(a);
  cluster.heal();

  deliverHeartbeatToC(cluster, a);
  cluster.settle();
  assert.deepEqual(cluster.applied(c), ["x", "y"]);
});

for (const term of [1, 2]) {
  test(`a follower that is rolled back to a longer, replaced log in term ${term} commits none of it`, () => {
    const cluster = newCluster({
      startOfAAndB: { terms: [1] },
      startOfC: { terms: [1, 1, 1, 1, 1], term },
    });
    const restore = cluster.member(c).log.saveImage();
    cluster.elect(a);
    commit(cluster, a, "x");

    restore();
    cluster.restart(c);
    deliverHeartbeatToC(cluster, a);

    assert.equal(cluster.member(c).node.status().commit, 0);
    // Only a forgotten term proves the rollback of a log that is long enough.
    assert.equal(cluster.member(c).node.isRepairing, term === 1);

    cluster.settle();
    assert.deepEqual(cluster.applied(c), [preloadedText, "x"]);
  });
}

test("a follower that is rolled back to a repair of an earlier term finishes it without a write", () => {
  const cluster = newCluster({
    startOfAAndB: { terms: [1] },
    startOfC: { terms: [1, 1, 1, 1, 1] },
  });
  const { log } = cluster.member(c);
  log.damage([1]);
  const restore = log.saveImage();
  cluster.restart(c);
  cluster.elect(a);
  commit(cluster, a, "x");

  restore();
  cluster.restart(c);
  deliverHeartbeatToC(cluster, a);
  assert.equal(cluster.member(c).node.isRepairing, true);

  cluster.settle();
  assert.equal(cluster.member(c).node.isRepairing, false);
});

test("the floor of an earlier term does not hide a rollback", () => {
  const cluster = newCluster({
    startOfAAndB: { terms: [1] },
    startOfC: { terms: [1, 1, 1, 1, 1], term: 2 },
  });
  const { log } = cluster.member(c);
  log.damage([1]);
  const restore = log.saveImage();
  cluster.restart(c);
  cluster.elect(a);
  commit(cluster, a, "x", "y");

  restore();
  cluster.restart(c);
  deliverHeartbeatToC(cluster, a);

  // With the old floor, entry 2 would end the repair, and c could elect a leader without x and y.
  assert.deepEqual(log.durableRepair, { index: 4, term: 2 });
});

test("a repaired follower does not vote again in the term whose vote it forgot", () => {
  const cluster = newCluster({ startOfAAndB: { terms: [1], commit: 1 }, startOfC: { terms: [1] } });
  const restore = cluster.member(c).log.saveImage();
  cluster.act(b, ({ node }) => node.campaign());
  const request = cluster.take().find(({ to }) => to === c);
  assert.ok(request);

  cluster.isolate([b]);
  // The leader's disk is slow, so it has committed nothing in its own term yet.
  cluster.act(a, ({ node }) => node.campaign());
  cluster.deliver();
  cluster.hold(a);
  cluster.settle();

  restore();
  cluster.restart(c);
  deliverHeartbeatToC(cluster, a);
  cluster.dropMessages();
  cluster.restart(c);

  cluster.act(c, ({ node }) => node.step(request));
  assert.equal(cluster.member(c).node.status().vote, 0n);
});

test("a member under log repair does not confirm reads for a deposed leader", () => {
  const cluster = newCluster();
  cluster.elect(a);
  const restore = cluster.member(c).log.saveImage();
  commit(cluster, a, "old");

  cluster.isolate([a]);
  cluster.elect(b);
  commit(cluster, b, "new");

  restore();
  cluster.restart(c);
  cluster.heal();
  cluster.isolate([b]);

  cluster.act(a, ({ node }) => node.readIndex(requestId));
  cluster.deliver();
  cluster.deliver();

  assert.equal(cluster.member(c).node.isRepairing, true);
  assert.deepEqual(cluster.confirmedReads(a), []);
});

for (const reply of [
  { kind: "voteReply", pre: true, granted: false },
  { kind: "heartbeatReply", readId: 0 },
] as const) {
  test(`with lease reads, a delayed ${reply.kind} of a higher term does not let a follower vote early`, () => {
    const cluster = newCluster({ config: { readMode: "lease", checkQuorum: true } });
    cluster.elect(a);
    cluster.tick([a], 1);
    cluster.settle();

    cluster.isolate([a]);
    cluster.act(c, ({ node }) => node.campaign());
    cluster.act(b, ({ node }) => node.step({ ...reply, from: c, to: b, term: Term(2) }));
    cluster.settle();

    cluster.act(a, ({ node }) => node.readIndex(requestId));
    assert.deepEqual(cluster.confirmedReads(a), [{ requestId, index: 1 }], "the lease still holds");
    assert.notEqual(cluster.member(c).node.role, "leader");
  });
}
