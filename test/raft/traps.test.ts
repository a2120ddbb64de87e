// Known traps of other implementations, one named test each; more of them are transcripts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, Term } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { readsForwardedMax, readsPendingMax, termMax } from "../../src/raft/config.ts";
import type { MembershipChange } from "../../src/raft/membership.ts";
import { Progress } from "../../src/raft/progress.ts";
import type { MembershipResult } from "../../src/raft/ready.ts";
import { ManualCluster } from "./manualCluster.ts";

const ids = [1n, 2n, 3n].map(MemberId);
const [one = MemberId(0n), two = MemberId(0n), three = MemberId(0n)] = ids;

function clusterOf(config: Partial<RaftConfig>, count = 3): ManualCluster {
  const cluster = new ManualCluster(config);
  const voters = ids.slice(0, count);
  for (const id of voters) cluster.add(id, { voters });
  return cluster;
}

const four = MemberId(4n);
const five = MemberId(5n);

const modes: readonly Partial<RaftConfig>[] = [
  { preVote: false, checkQuorum: false },
  { preVote: true, checkQuorum: false },
  { preVote: false, checkQuorum: true },
  { preVote: true, checkQuorum: true },
];

/** Ticks all until some member leads and everybody follows it. */
function recover(cluster: ManualCluster, reason: string): void {
  for (let i = 0; i < 100; i++) {
    cluster.tick(cluster.ids, 1);
    cluster.settle();
    const statuses = cluster.ids.map((id) => cluster.member(id).node.status());
    const leader = statuses.find(({ role }) => role === "leader");
    if (leader && statuses.every((one) => one.leader === leader.id && one.term === leader.term)) {
      return;
    }
  }
  assert.fail(`no leader: ${reason}`);
}

test("trap: etcd #8243, #8501, #9586: no mix of pre-vote and check-quorum deadlocks", () => {
  for (const [a, b, c] of mixes()) {
    const reason = JSON.stringify([a, b, c]);
    const cluster = clusterOf({});
    [a, b, c].forEach((mode, i) => {
      cluster.restart(ids[i] ?? one, mode);
    });
    recover(cluster, `${reason} at first`);

    const lost = cluster.ids.find((id) => cluster.member(id).node.role !== "leader") ?? one;
    cluster.isolate([lost]);
    cluster.tick([lost], 70);
    cluster.heal();
    recover(cluster, `${reason} after one was partitioned`);

    const leader = cluster.ids.find((id) => cluster.member(id).node.role === "leader") ?? one;
    cluster.isolate([leader]);
    cluster.tick(cluster.ids, 70);
    cluster.settle();
    cluster.heal();
    recover(cluster, `${reason} after the leader was partitioned`);
  }
});

function* mixes(): Generator<
  readonly [Partial<RaftConfig>, Partial<RaftConfig>, Partial<RaftConfig>]
> {
  for (const a of modes) {
    for (const b of modes) {
      for (const c of modes) yield [a, b, c];
    }
  }
}

test("trap: openraft #1796: pre-vote and check-quorum can be turned on one member at a time", () => {
  for (const target of modes) {
    const cluster = clusterOf({ preVote: false, checkQuorum: false });
    cluster.elect(one);

    // Some member is at a higher term with an older log while the switch happens.
    cluster.isolate([three]);
    cluster.tick([three], 60);
    cluster.propose(one, "a");
    cluster.settle();

    for (const id of ids) {
      cluster.restart(id, target);
      cluster.settle();
    }
    cluster.heal();
    recover(cluster, JSON.stringify(target));
  }
});

test("trap: etcd #11483, #20418: a read is confirmed, reported lost or dropped, and a retry with a new ID succeeds", () => {
  const cluster = clusterOf({});
  cluster.elect(one);

  cluster.act(two, ({ node }) => node.readIndex(1));
  cluster.dropMessages();
  cluster.act(two, ({ node }) => node.readIndex(2));
  cluster.settle();

  assert.deepEqual(
    cluster.confirmedReads(two),
    [{ requestId: 2, index: 1 }],
    "only the retry with a new ID succeeds",
  );
  assert.deepEqual(cluster.lostReads(two), [], "the loss of the first message is not yet known");

  cluster.tick([two], 20);
  assert.ok(cluster.lostReads(two).includes(1), "the read is lost with the leader");
});

test("reads beyond the limit are reported as lost, on the leader and on a follower", () => {
  const cluster = clusterOf({});
  cluster.elect(one);
  cluster.isolate([one]);

  for (let i = 0; i <= readsPendingMax; i++) cluster.member(one).node.readIndex(i);
  cluster.act(one, () => {});
  assert.ok(cluster.lostReads(one).includes(readsPendingMax), "the read beyond the limit is lost");

  for (let i = 0; i <= readsForwardedMax; i++) cluster.member(two).node.readIndex(i);
  cluster.act(two, () => {});
  assert.ok(cluster.lostReads(two).includes(0), "the oldest read is evicted");
});

test("a large probe that may still be in transit is retried without its entries", () => {
  const bounds = { inflightMax: 1, inflightBytesMax: 1 };
  for (const { bytes, isRepeated } of [
    { bytes: 100, isRepeated: true },
    { bytes: 1 << 20, isRepeated: false },
  ]) {
    const peer = new Progress(two, { next: LogIndex(5), bounds });
    peer.sent({ count: 1, bytes, commit: LogIndex(4) });
    peer.allowRetry();
    assert.equal(peer.onHeartbeatReply(1), true);
    assert.equal(peer.mayAppend, isRepeated, `${bytes} bytes`);

    // The retry has no entries, and the probe still counts as large.
    peer.sent({ count: 0, bytes: 0, commit: LogIndex(4) });
    peer.allowRetry();
    peer.onHeartbeatReply(2);
    assert.equal(peer.mayAppend, isRepeated, `${bytes} bytes, after the retry`);

    peer.accepted(LogIndex(4), LogIndex(1));
    assert.equal(peer.mayAppend, true, "entries are sent after the reply");
  }
});

test("proposals are rejected at the uncommitted byte limit, but one oversized proposal is accepted", () => {
  const cluster = clusterOf({ uncommittedBytesMax: 10 });
  assert.equal(cluster.propose(one, "x"), "noLeader");

  cluster.elect(one);
  assert.equal(cluster.propose(one, "12345678901234567890"), "accepted");
  assert.equal(cluster.propose(one, "x"), "overloaded");

  cluster.settle();
  assert.equal(cluster.propose(one, "12345"), "accepted");
  assert.equal(cluster.propose(one, "12345"), "accepted");
  assert.equal(cluster.propose(one, "1"), "overloaded");

  cluster.settle();
  assert.equal(cluster.propose(one, "123456789"), "accepted");
  assert.equal(
    cluster.propose(one, "12345678901234567890"),
    "accepted",
    "the last proposal may exceed the limit",
  );

  cluster.settle();
  assert.equal(cluster.applied(three).length, 5);
});

test("committed entries are returned in batches of limited size", () => {
  const cluster = clusterOf({ committedBytesMax: 4 }, 1);
  cluster.elect(one);
  cluster.propose(one, "aaa", "bbb", "cccccccc", "d");
  assert.deepEqual(cluster.applied(one), ["aaa", "bbb", "cccccccc", "d"]);
  const batches = cluster.takeEvents().filter((line) => line.includes("applies"));
  assert.equal(batches.length, 4);
});

test("an invalid or excessive term is ignored, and a member never exceeds termMax", () => {
  const cluster = clusterOf({});
  const heartbeat = (term: number) =>
    cluster.act(one, ({ node }) =>
      node.step({
        kind: "heartbeat",
        from: two,
        to: one,
        term: Term(term),
        commit: LogIndex(0),
        readId: 0,
      }),
    );

  for (const term of [2 ** 53, termMax + 1, Number.NaN, -1, 1.5, Number.POSITIVE_INFINITY]) {
    heartbeat(term);
    assert.equal(cluster.member(one).node.term, 0, `term ${term}`);
  }

  heartbeat(termMax);
  cluster.tick([one], 30);
  assert.equal(cluster.member(one).node.term, termMax);
});

test("an append reply with an index beyond the leader's log is ignored", () => {
  const cluster = clusterOf({});
  cluster.elect(one);
  cluster.propose(one, "a");

  cluster.act(one, ({ node }) =>
    node.step({
      kind: "appendReply",
      from: two,
      to: one,
      term: Term(1),
      rejected: false,
      index: LogIndex(99),
      hintIndex: LogIndex(0),
      hintTerm: Term(0),
    }),
  );

  assert.equal(cluster.member(one).node.status().commit, 1);
});

test("a follower ignores a second leader of one term, and never overwrites a committed entry", () => {
  const cluster = clusterOf({});
  cluster.elect(one);
  cluster.propose(one, "a");
  cluster.settle();

  const forged = (from: MemberId, term: number) => ({
    kind: "append" as const,
    from,
    to: two,
    term: Term(term),
    prevIndex: LogIndex(1),
    prevTerm: Term(1),
    commit: LogIndex(2),
    entries: [{ index: LogIndex(2), term: Term(term), kind: 0 as const, data: Buffer.from("b") }],
  });

  cluster.tick([one], 1);
  cluster.settle();
  cluster.act(two, ({ node }) => node.step(forged(three, 1)));
  cluster.act(two, ({ node }) => node.step(forged(three, 7)));

  assert.deepEqual(cluster.terms(two), [1, 1]);
  assert.deepEqual(cluster.applied(two), ["a"]);
});

test("installing a snapshot discards a longer conflicting log and its durable index", () => {
  const cluster = new ManualCluster();
  // 4 entries of an old leader are on disk; the snapshot covers 2, of another history.
  cluster.add(one, { voters: ids }, { terms: [1, 1, 1, 1] });
  const from = { from: two, to: one, term: Term(3) };
  const membership = { voters: ids, outgoing: [], learners: [] };
  const meta = { index: LogIndex(2), term: Term(2), membership };

  cluster.act(one, ({ node }) => node.step({ kind: "snapshot", ...from, meta }));
  cluster.hold(one);
  cluster.act(one, ({ node }) =>
    node.step({
      kind: "append",
      ...from,
      prevIndex: LogIndex(2),
      prevTerm: Term(2),
      commit: LogIndex(3),
      entries: [{ index: LogIndex(3), term: Term(3), kind: 0, data: Buffer.from("new") }],
    }),
  );

  assert.deepEqual(cluster.applied(one), [], "its entry is not on disk yet");

  cluster.act(one, (member) => member.persist());
  assert.deepEqual(cluster.applied(one), ["new"]);
});

test("trap: a member sees its own removal only in a snapshot (etcd #21610)", () => {
  const cluster = new ManualCluster({ preVote: true, checkQuorum: true });
  cluster.add(one, { voters: ids });
  const from = { from: two, to: one, term: Term(3) };
  const membership = { voters: [two, three], outgoing: [], learners: [] };
  const meta = { index: LogIndex(9), term: Term(2), membership };

  cluster.act(one, ({ node }) => node.step({ kind: "snapshot", ...from, meta }));
  const { node } = cluster.member(one);
  assert.equal(node.status().commit, 9);
  assert.deepEqual(node.membership, membership);

  cluster.tick([one], 100);
  cluster.settle();
  assert.equal(node.role, "follower", "a removed member does not campaign");
});

test("trap: a learner is added again with an empty directory (etcd #21178)", () => {
  // The leader's match index is 4, but the log is empty: the leader accepts the rejection and
  // resends everything.
  const cluster = clusterOf({}, 2);
  cluster.elect(one);
  const { node } = cluster.member(one);
  cluster.act(one, () => node.propose(["a", "b", "c"].map((text) => Buffer.from(text))));
  cluster.settle();
  assert.equal(node.peers()[0]?.match, 4);

  const reply = { kind: "appendReply", from: two, to: one, term: node.term } as const;
  const hint = { hintIndex: LogIndex(0), hintTerm: Term(0) };
  cluster.act(one, (member) =>
    member.node.step({ ...reply, rejected: true, index: LogIndex(4), ...hint }),
  );
  assert.equal(node.peers()[0]?.match, 0);

  cluster.settle();
  assert.equal(node.peers()[0]?.match, 4, "it has everything again");
});

test("replies from non-members do not depose the leader", () => {
  const cluster = clusterOf({});
  cluster.elect(one);

  for (const kind of ["heartbeatReply", "timeoutNow"] as const) {
    cluster.act(one, ({ node }) =>
      node.step({ kind, from: MemberId(77n), to: one, term: Term(50), readId: 0 }),
    );
  }

  assert.equal(cluster.member(one).node.role, "leader");
});

const membersOf = (cluster: ManualCluster, id: MemberId) =>
  cluster.member(id).node.latestMembership;

function change(cluster: ManualCluster, id: MemberId, action: MembershipChange): MembershipResult {
  let result: MembershipResult = "invalid";
  cluster.act(id, ({ node }) => {
    result = node.proposeMembership(action);
  });
  return result;
}

test("trap: Ongaro 2015: a membership change waits for a committed entry of the leader's term", () => {
  // The scenario of the note: S1 leads four, appends a change alone and is cut off; S2 leads and
  // changes something else. If both could begin at once, their majorities would not meet.
  const cluster = new ManualCluster();
  const voters = [...ids, four];
  for (const id of voters) cluster.add(id, { voters });
  cluster.elect(one);

  cluster.isolate([one]);
  assert.equal(change(cluster, one, { kind: "addVoter", id: five }), "accepted");
  assert.deepEqual(membersOf(cluster, one).voters.length, 5, "in the log of one alone");

  cluster.tick([two], 20);
  cluster.deliver(({ kind }) => kind === "vote" || kind === "voteReply");
  cluster.deliver(({ kind }) => kind === "vote" || kind === "voteReply");
  assert.equal(cluster.member(two).node.role, "leader");
  assert.equal(cluster.member(two).node.status().commit, 1, "its barrier is on its way");
  assert.equal(change(cluster, two, { kind: "remove", id: one }), "busy");

  cluster.settle();
  assert.equal(change(cluster, two, { kind: "remove", id: one }), "accepted");
  assert.equal(change(cluster, two, { kind: "remove", id: three }), "busy", "one at a time");

  cluster.settle();
  cluster.heal();
  cluster.tick([one], 60);
  cluster.tick([two], 1);
  cluster.settle();
  for (const id of [two, three, four]) {
    assert.deepEqual(membersOf(cluster, id).voters, [two, three, four]);
  }
});

test("trap: etcd #7280, #11284, #12359, #7625: a membership change takes effect when it is appended", () => {
  const cluster = clusterOf({});
  cluster.elect(one);
  cluster.propose(one, "a");
  cluster.settle();

  cluster.isolate([three]);
  change(cluster, one, { kind: "addVoter", id: four });
  // Two holds the change, and does not know that it is committed: it is not applied there.
  cluster.deliver(({ kind, to }) => kind === "append" && to === two);
  cluster.dropMessages();
  assert.deepEqual(cluster.member(two).node.membership.voters, ids, "applied");
  assert.deepEqual(membersOf(cluster, two).voters, [...ids, four], "in force");

  cluster.heal();
  cluster.isolate([one]);
  cluster.add(four, { voters: [] });
  cluster.act(two, ({ node }) => node.campaign());
  cluster.deliver(({ to }) => to === three);
  cluster.deliver(({ to }) => to === two);
  assert.equal(cluster.member(two).node.role, "candidate", "two of four are no quorum");

  cluster.settle();
  assert.equal(cluster.member(two).node.role, "leader", "with the new member's vote they are");
});

test("trap: etcd #10998: a learner votes before it learns of its promotion", () => {
  const cluster = new ManualCluster();
  const voters = [one, two];
  for (const id of ids) cluster.add(id, { voters, learners: [three] });
  cluster.elect(one);

  cluster.isolate([three]);
  change(cluster, one, { kind: "promote", id: three });
  cluster.settle();
  assert.equal(cluster.member(one).node.status().commit, 2, "committed by two of three");

  cluster.heal();
  cluster.isolate([one]);
  cluster.dropMessages();
  assert.deepEqual(
    membersOf(cluster, three).learners,
    [three],
    "it still considers itself a learner",
  );

  cluster.act(two, ({ node }) => node.campaign());
  cluster.settle();
  assert.equal(cluster.member(two).node.role, "leader");
  assert.deepEqual(membersOf(cluster, three).voters, ids, "now it knows");
});

test("trap: etcd #21178: a learner that returns with an empty directory catches up", () => {
  const cluster = new ManualCluster();
  const voters = [one, two];
  for (const id of ids) cluster.add(id, { voters, learners: [three] });
  cluster.elect(one);
  for (const text of ["a", "b", "c"]) cluster.propose(one, text);
  cluster.settle();
  assert.deepEqual(cluster.applied(three), ["a", "b", "c"]);

  cluster.wipe(three);
  // Also while it is removed and added again under the same id, which raft itself does not forbid.
  assert.equal(change(cluster, one, { kind: "remove", id: three }), "accepted");
  cluster.settle();
  assert.equal(change(cluster, one, { kind: "addLearner", id: three }), "accepted");
  for (let i = 0; i < 5; i++) {
    cluster.tick([one], 1);
    cluster.settle();
  }

  assert.deepEqual(cluster.applied(three), ["a", "b", "c"]);
  assert.deepEqual(membersOf(cluster, three).learners, [three]);
});

test("trap: etcd #21610: a member that finds itself removed by a snapshot neither crashes nor campaigns", () => {
  const cluster = clusterOf({});
  cluster.elect(one);
  const membership = { voters: [one, two], outgoing: [], learners: [] };
  const meta = { index: LogIndex(9), term: Term(1), membership };
  const from = { from: one, to: three, term: Term(1) };

  cluster.act(three, ({ node }) => node.step({ kind: "snapshot", ...from, meta }));
  assert.deepEqual(membersOf(cluster, three), membership);

  cluster.act(three, ({ node }) => node.applied(LogIndex(9)));
  cluster.tick([three], 100);
  assert.equal(cluster.member(three).node.role, "follower");
  assert.equal(cluster.member(three).node.term, 1);
});

test("trap: etcd #14370: a single voter acknowledges nothing that is not on its disk", () => {
  const cluster = clusterOf({}, 1);
  cluster.hold(one);
  cluster.act(one, ({ node }) => node.campaign());
  assert.equal(cluster.member(one).node.role, "candidate", "its own vote is not on disk");

  cluster.act(one, (member) => member.persist());
  assert.equal(cluster.member(one).node.role, "leader");

  cluster.act(one, (member) => member.persist());
  cluster.propose(one, "a");
  assert.deepEqual(cluster.applied(one), []);

  cluster.act(one, (member) => member.persist());
  assert.deepEqual(cluster.applied(one), ["a"]);

  // The same holds for the addition of a second voter, which it may commit alone.
  assert.equal(change(cluster, one, { kind: "addVoter", id: two }), "accepted");
  assert.equal(cluster.member(one).node.status().commit, 2);

  cluster.act(one, (member) => member.persist());
  assert.equal(
    cluster.member(one).node.status().commit,
    3,
    "the operator can start the new member now",
  );

  cluster.propose(one, "b");
  cluster.act(one, (member) => member.persist());
  assert.deepEqual(cluster.applied(one), ["a"], "and nothing else without the second");
});
