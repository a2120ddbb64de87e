// How much a leader sends to a follower that takes no entries, and how soon it resumes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId } from "../../src/base/brand.ts";
import type { Message } from "../../src/raft/message.ts";
import { ManualCluster } from "./manualCluster.ts";

const leader = MemberId(1n);
const healthy = MemberId(2n);
const follower = MemberId(3n);
const megabyte = 1 << 20;

type Filter = (message: Message) => boolean;
const nothing: Filter = () => false;
const entries: Filter = (message) => message.kind === "append" && message.entries.length > 0;
const appends: Filter = ({ kind }) => kind === "append";

/** The leader has eight entries of this size, which it has just sent for the first time. */
function newCluster(entryBytes: number): ManualCluster {
  const cluster = new ManualCluster({ electionTicksMin: 10, maxAppendBytes: megabyte });
  const voters = [leader, healthy, follower];
  for (const voter of voters) cluster.add(voter, { voters });
  cluster.elect(leader);
  cluster.propose(leader, ...Array.from({ length: 8 }, () => "x".repeat(entryBytes)));
  return cluster;
}

/** @returns the messages that the follower has dropped. */
function run(cluster: ManualCluster, ticks: number, drops: Filter): readonly Message[] {
  const dropped: Message[] = [];
  for (let tick = 0; tick < ticks; tick++) {
    cluster.tick(cluster.ids, 1);
    do dropped.push(...cluster.take((message) => message.to === follower && drops(message)));
    while (cluster.deliver() > 0);
  }
  return dropped;
}

const entryBytesOf = (messages: readonly Message[]): number =>
  messages
    .flatMap((message) => (message.kind === "append" ? message.entries : []))
    .reduce((sum, { data }) => sum + data.length, 0);

const hasCaughtUp = (cluster: ManualCluster): boolean =>
  cluster.terms(follower).length === cluster.terms(leader).length;

for (const [what, drops] of [
  ["entries", entries],
  ["all appends", appends],
] as const) {
  for (const { entryBytes, resumeTicksMax } of [
    { entryBytes: 100, resumeTicksMax: 5 },
    { entryBytes: megabyte, resumeTicksMax: 32 },
  ]) {
    test(`a follower that drops ${what} gets few repeats of ${entryBytes}-byte entries, and catches up later`, () => {
      const cluster = newCluster(entryBytes);
      run(cluster, 50, drops);

      const repeated = run(cluster, 320, drops);
      assert.ok(repeated.filter(entries).length <= 320 / 5);
      assert.ok(entryBytesOf(repeated) <= 10 * megabyte);

      run(cluster, resumeTicksMax, nothing);
      assert.ok(hasCaughtUp(cluster));
    });
  }
}

test("a pause is short while a commit needs the follower", () => {
  const cluster = newCluster(megabyte);
  run(cluster, 50, entries);
  while (run(cluster, 1, entries).length === 0);

  cluster.isolate([healthy]);
  assert.equal(run(cluster, 20, entries).length, 0, "nothing is uncommitted");

  cluster.propose(leader, "x");
  assert.equal(run(cluster, 1, entries).length, 1);
  assert.equal(run(cluster, 50, entries).length, 10);

  run(cluster, 5, nothing);
  assert.ok(hasCaughtUp(cluster));
});

test("a pause stays long while the other voters commit", () => {
  const cluster = newCluster(megabyte);
  run(cluster, 50, entries);
  while (run(cluster, 1, entries).length === 0);

  for (let tick = 0; tick < 20; tick++) {
    cluster.propose(leader, "x");
    assert.equal(run(cluster, 1, entries).length, 0);
  }
});

test("a pause ends when the follower requests entries, has reconnected, or is to lead", () => {
  for (const recover of [
    (cluster: ManualCluster) =>
      cluster.act(leader, ({ node }) => node.transferLeadership(follower)),
    (cluster: ManualCluster) => cluster.act(follower, ({ node }) => node.requestEntries()),
    (cluster: ManualCluster) => cluster.act(leader, ({ node }) => node.reportUnreachable(follower)),
  ]) {
    const cluster = newCluster(megabyte);
    run(cluster, 50, entries);
    while (run(cluster, 1, entries).length === 0);

    run(cluster, 2, nothing);
    assert.ok(!hasCaughtUp(cluster));

    recover(cluster);
    run(cluster, 1, nothing);
    assert.ok(hasCaughtUp(cluster));
  }
});

test("a follower counts as accepting entries unless it is stuck, is silent or reports its disk", () => {
  const cluster = newCluster(100);
  const { node } = cluster.member(leader);
  const acceptsAfter = (ticks: number, drops: Filter): boolean | undefined => {
    run(cluster, ticks, drops);
    assert.equal(node.acceptingPeers().get(healthy), true);
    return node.acceptingPeers().get(follower);
  };

  assert.equal(acceptsAfter(19, entries), true);
  assert.equal(acceptsAfter(1, entries), false);
  assert.equal(acceptsAfter(5, nothing), true);

  node.reportDiskFault(follower);
  assert.equal(acceptsAfter(19, nothing), false);
  assert.equal(acceptsAfter(1, nothing), true);

  cluster.isolate([follower]);
  assert.equal(acceptsAfter(20, nothing), false);
});

test("entries that were lost twice are repeated without a pause", () => {
  const cluster = newCluster(100);
  assert.equal(run(cluster, 1, entries).length, 2);
  run(cluster, 1, nothing);
  assert.ok(hasCaughtUp(cluster));
});

test("the pause after a failed snapshot grows with the bytes that were sent in vain", () => {
  for (const { sentBytes, expected } of [
    { sentBytes: 0, expected: 20 },
    { sentBytes: 100 * megabyte, expected: 2 },
  ]) {
    const cluster = newCluster(100);
    run(cluster, 2, entries);
    const { log, node } = cluster.member(leader);
    log.compact(LogIndex(log.lastIndex()), node.membership);

    const countSnapshots = (ticks: number): number => {
      let count = 0;
      for (let tick = 0; tick < ticks; tick++) {
        if (run(cluster, 1, ({ kind }) => kind === "snapshot").length === 0) continue;
        count++;
        node.reportSnapshot(follower, false, sentBytes);
      }
      return count;
    };

    countSnapshots(600);
    assert.equal(countSnapshots(640), expected);

    run(cluster, 300, nothing);
    assert.equal(cluster.member(follower).log.lastIndex(), log.lastIndex());
  }
});
