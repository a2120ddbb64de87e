// When members that have just started may elect a leader without waiting for a timeout.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { defaultTiming } from "../../src/member/events.ts";
import { LocalCluster, type LocalOptions } from "../support/localCluster.ts";

const one = MemberId(1n);
const two = MemberId(2n);
const three = MemberId(3n);
const { electionTicks } = defaultTiming;

function connect(cluster: LocalCluster, a: MemberId, b: MemberId): void {
  cluster.member(a).handle({ kind: "peerConnected", peer: b });
  cluster.member(b).handle({ kind: "peerConnected", peer: a });
  cluster.settle();
}

function connectAll(cluster: LocalCluster): void {
  connect(cluster, one, two);
  connect(cluster, two, three);
  connect(cluster, one, three);
}

function startConnected(options: LocalOptions = {}): LocalCluster {
  const cluster = new LocalCluster(3, 1, options);
  connectAll(cluster);
  return cluster;
}

function restart(cluster: LocalCluster, ...ids: readonly MemberId[]): void {
  for (const id of ids) {
    cluster.crash(id);
    cluster.start(id);
  }
}

function listTerms(cluster: LocalCluster): number[] {
  return [...cluster.members.values()].map((member) => member.service.status().term);
}

function assertWaitsForTimeout(cluster: LocalCluster): void {
  cluster.tick(electionTicks - 1);
  assert.throws(() => cluster.leader(), /no leader/);

  cluster.tick(4 * electionTicks);
  assert.ok(cluster.leader());
}

test("a new cluster has a leader without a tick, and so has one whose members all restart", () => {
  const cluster = startConnected();
  assert.equal(cluster.leader().id, one);
  assert.deepEqual(listTerms(cluster), [1, 1, 1]);

  restart(cluster, one, two, three);
  connectAll(cluster);
  assert.equal(cluster.leader().id, one);
  assert.deepEqual(listTerms(cluster), [2, 2, 2]);
});

test("a majority waits for the timeout while a voter is missing", () => {
  const cluster = new LocalCluster(3);
  cluster.crash(three);
  connect(cluster, one, two);

  assertWaitsForTimeout(cluster);
});

test("members wait for the timeout with lease reads, or if the early election is disabled", () => {
  assertWaitsForTimeout(startConnected({ leaseReads: true }));
  assertWaitsForTimeout(startConnected({ electsEarly: false }));
});

test("the next voter wins within two ticks if the first is an arbiter", () => {
  const cluster = new LocalCluster(3);
  cluster.crash(one);
  cluster.start(one, { placement: { arbiter: true } });
  connectAll(cluster);

  cluster.tick(2);
  assert.equal(cluster.leader().id, two);
});

test("followers that restart and reach each other long before the leader do not depose it", () => {
  const cluster = startConnected();
  restart(cluster, two, three);

  cluster.isLost = ({ from, to }) => from === one || to === one;
  connect(cluster, two, three);
  cluster.tick(electionTicks / 2);
  cluster.isLost = () => false;
  connectAll(cluster);
  cluster.tick(3 * electionTicks);

  assert.equal(cluster.leader().id, one);
  assert.deepEqual(listTerms(cluster), [1, 1, 1]);
});

test("followers that restart and reach the leader before its next heartbeat do not depose it", () => {
  const cluster = startConnected();
  cluster.member(one).service.transferLeadership(three, {
    onResult: () => {},
    onRejected: assert.fail,
  });
  cluster.tick(2);
  assert.equal(cluster.leader().id, three);

  restart(cluster, one, two);
  connectAll(cluster);
  cluster.tick(3 * electionTicks);

  assert.equal(cluster.leader().id, three);
  assert.deepEqual(listTerms(cluster), [2, 2, 2]);
});

test("two empty members do not elect one of them before the member with the data has started", () => {
  const cluster = startConnected();
  for (const id of [one, two, three]) cluster.crash(id);
  for (const id of [one, two]) {
    cluster.wipe(id);
    cluster.start(id);
  }

  connect(cluster, one, two);
  cluster.tick(electionTicks - 1);

  assert.deepEqual(listTerms(cluster), [0, 0]);
});
