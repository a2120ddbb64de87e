// Each rule of the papers, by section. "Paper" is the Raft paper (extended), "thesis" Ongaro's of
// 2014.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, noMember, Term } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import type { Message } from "../../src/raft/message.ts";
import type { Entry } from "../../src/raft/types.ts";
import { describeRead, ManualCluster, type StartState } from "./manualCluster.ts";

const one = MemberId(1n);
const two = MemberId(2n);
const three = MemberId(3n);

function clusterOf(
  count: number,
  starts: readonly StartState[] = [],
  config: Partial<RaftConfig> = {},
): ManualCluster {
  const cluster = new ManualCluster(config);
  const voters = Array.from({ length: count }, (_, i) => MemberId(BigInt(i + 1)));
  voters.forEach((id, i) => {
    cluster.add(id, { voters }, starts[i]);
  });
  return cluster;
}

const step = (cluster: ManualCluster, message: Message): void =>
  cluster.act(message.to, ({ node }) => node.step(message));

/** Reads completed since the last `takeEvents`. */
const readsOf = (cluster: ManualCluster): readonly string[] =>
  cluster.takeEvents().filter((line) => /read \d+ at/.test(line));

const status = (cluster: ManualCluster, id: MemberId) => cluster.member(id).node.status();

const entry = (index: number, term: number): Entry => ({
  index: LogIndex(index),
  term: Term(term),
  kind: 0,
  data: Buffer.from("."),
});

function append(fields: {
  readonly term: number;
  readonly prev?: readonly [index: number, term: number];
  readonly commit?: number;
  readonly entries?: readonly Entry[];
}): Message {
  const [index, term] = fields.prev ?? [0, 0];
  return {
    kind: "append",
    from: two,
    to: one,
    term: Term(fields.term),
    prevIndex: LogIndex(index),
    prevTerm: Term(term),
    commit: LogIndex(fields.commit ?? 0),
    entries: fields.entries ?? [],
  };
}

function vote(fields: {
  term: number;
  from?: MemberId;
  last?: readonly [number, number];
}): Message {
  const [lastIndex, lastTerm] = fields.last ?? [0, 0];
  return {
    kind: "vote",
    from: fields.from ?? two,
    to: one,
    term: Term(fields.term),
    pre: false,
    transfer: false,
    lastIndex: LogIndex(lastIndex),
    lastTerm: Term(lastTerm),
  };
}

test("paper 5.1: a higher term makes a member in any role a follower of that term", () => {
  for (const role of ["follower", "candidate", "leader"]) {
    const cluster = clusterOf(3);
    if (role === "candidate") cluster.act(one, ({ node }) => node.campaign());
    if (role === "leader") cluster.elect(one);

    step(cluster, append({ term: 9 }));

    const { role: now, term, leader } = status(cluster, one);
    assert.deepEqual({ role: now, term, leader }, { role: "follower", term: 9, leader: two }, role);
  }
});

test("paper 5.1: a message with a stale term is rejected, and the sender learns the current term", () => {
  const cluster = clusterOf(3, [{ term: 5 }]);

  step(cluster, append({ term: 4, entries: [entry(1, 4)] }));
  step(cluster, vote({ term: 4 }));

  assert.equal(status(cluster, one).lastIndex, 0);
  assert.deepEqual(
    cluster.network.map(({ kind, term }) => [kind, term]),
    [
      ["appendReply", 5],
      ["voteReply", 5],
    ],
  );
});

test("paper 5.2: every member begins as a follower", () => {
  const cluster = clusterOf(3);
  for (const id of cluster.ids) assert.equal(status(cluster, id).role, "follower");
});

test("paper 5.2: a leader sends heartbeats to all others every heartbeat interval", () => {
  const cluster = clusterOf(3, [], { heartbeatTicks: 3 });
  cluster.elect(one);

  cluster.tick([one], 2);
  assert.equal(cluster.network.length, 0);

  cluster.tick([one], 1);
  assert.deepEqual(
    cluster.network.map(({ kind, to }) => [kind, to]),
    [
      ["heartbeat", two],
      ["heartbeat", three],
    ],
  );
});

test("paper 5.2: after an election timeout, a follower increments its term and requests votes", () => {
  const cluster = clusterOf(3, [{ term: 1 }]);

  cluster.tick([one], 10);

  const { role, term, vote: voted } = status(cluster, one);
  assert.deepEqual({ role, term, voted }, { role: "candidate", term: 2, voted: one });
  assert.deepEqual(
    cluster.network.map(({ to }) => to),
    [two, three],
  );
});

test("paper 5.2: a candidate wins only with a majority of votes", () => {
  const rows = [
    { members: 1, granted: 0, want: "leader", reason: "its own vote is a majority" },
    { members: 3, granted: 1, want: "leader", reason: "two of three" },
    { members: 3, granted: 0, want: "candidate", reason: "one of three" },
    { members: 5, granted: 2, want: "leader", reason: "three of five" },
    { members: 5, granted: 1, want: "candidate", reason: "two of five" },
  ];

  for (const { members, granted, want, reason } of rows) {
    const cluster = clusterOf(members);
    cluster.act(one, ({ node }) => node.campaign());
    for (const id of cluster.ids.slice(1, 1 + granted)) cluster.deliver(({ to }) => to === id);
    cluster.deliver(({ to }) => to === one);
    assert.equal(status(cluster, one).role, want, reason);
  }
});

test("paper 5.2: a majority of rejections ends a candidacy, and duplicate replies count once", () => {
  const reject = (cluster: ManualCluster, from: MemberId): void =>
    step(cluster, {
      kind: "voteReply",
      from,
      to: one,
      term: status(cluster, one).term,
      pre: false,
      granted: false,
    });
  const cluster = clusterOf(3);
  cluster.act(one, ({ node }) => node.campaign());

  reject(cluster, two);
  reject(cluster, two);
  assert.equal(status(cluster, one).role, "candidate");

  reject(cluster, three);
  assert.equal(status(cluster, one).role, "follower");
});

test("paper 5.2: one vote per term, first come first served", () => {
  const cluster = clusterOf(3);

  step(cluster, vote({ term: 1, from: two }));
  step(cluster, vote({ term: 1, from: three }));
  step(cluster, vote({ term: 1, from: two }));

  const granted = cluster.network.map((m) => (m.kind === "voteReply" ? [m.to, m.granted] : []));
  assert.deepEqual(granted, [
    [two, true],
    [three, false],
    [two, true],
  ]);
});

test("paper 5.2: a candidate that hears the leader of its term follows it", () => {
  const cluster = clusterOf(3);
  cluster.act(one, ({ node }) => node.campaign());
  step(cluster, append({ term: 1 }));
  assert.equal(status(cluster, one).role, "follower");
  assert.equal(status(cluster, one).leader, two);
});

test("paper 5.2: each election draws a new timeout from [min, 2 * min)", () => {
  const drawn = new Set<number>();
  for (let id = 1; id <= 10; id++) {
    const cluster = new ManualCluster();
    const self = MemberId(BigInt(id));
    cluster.add(self, { voters: [self, MemberId(99n)] });
    let ticks = 0;
    for (; status(cluster, self).role === "follower"; ticks++) cluster.tick([self], 1);
    drawn.add(ticks);
  }

  assert.deepEqual([...drawn], [10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);
});

test("thesis 3.4: only a granted vote or a message from the leader resets the election timer", () => {
  const cluster = clusterOf(3, [{ terms: [1, 1] }]);
  cluster.tick([one], 9);
  step(cluster, vote({ term: 2, last: [1, 1] }));
  cluster.tick([one], 1);
  assert.equal(status(cluster, one).role, "candidate", "a rejected vote does not reset the timer");

  const other = clusterOf(3, [{ terms: [1, 1] }]);
  other.tick([one], 9);
  step(other, vote({ term: 2, last: [2, 1] }));
  other.tick([one], 9);
  assert.equal(status(other, one).role, "follower", "a granted one does");
});

test("paper 5.3: a leader appends and replicates; an entry on a majority is committed", () => {
  const cluster = clusterOf(3);
  cluster.elect(one);

  cluster.propose(one, "a", "b");
  assert.equal(status(cluster, one).commit, 1);

  cluster.settle();
  for (const id of cluster.ids) assert.deepEqual(cluster.applied(id), ["a", "b"]);
});

test("paper 5.3: committing an entry commits all earlier entries, including those of earlier terms", () => {
  for (const terms of [[], [1], [1, 2], [2, 2, 3]]) {
    const cluster = clusterOf(3, [{ terms, term: 3 }, { term: 3 }, { terms, term: 3 }]);
    cluster.elect(one);
    cluster.propose(one, "x");
    cluster.settle();
    for (const id of cluster.ids) assert.equal(status(cluster, id).commit, terms.length + 2);
  }
});

test("paper 5.3: a follower rejects an append whose previous entry does not match its log", () => {
  const rows = [
    { prev: [3, 2] as const, want: true, hint: { index: 2, term: 2 }, reason: "beyond the end" },
    {
      prev: [2, 1] as const,
      want: true,
      hint: { index: 1, term: 1 },
      reason: "another term there",
    },
    { prev: [2, 2] as const, want: false, hint: { index: 0, term: 0 }, reason: "it matches" },
    {
      prev: [0, 0] as const,
      want: false,
      hint: { index: 0, term: 0 },
      reason: "from the very start",
    },
  ];

  for (const { prev, want, hint, reason } of rows) {
    const cluster = clusterOf(3, [{ terms: [1, 2] }]);
    step(cluster, append({ term: 3, prev }));
    const [reply] = cluster.network;
    assert.ok(reply?.kind === "appendReply", reason);
    assert.equal(reply.rejected, want, reason);
    assert.deepEqual({ index: reply.hintIndex, term: reply.hintTerm }, hint, reason);
  }
});

test("paper 5.3: a follower truncates its log at the first conflict and keeps matching entries", () => {
  const rows = [
    { entries: [entry(2, 3)], want: [1, 3], reason: "a conflict at 2 cuts 3" },
    { entries: [entry(2, 2)], want: [1, 2, 2], reason: "an old message cuts nothing" },
    { entries: [entry(2, 2), entry(3, 3)], want: [1, 2, 3], reason: "a conflict at 3" },
    { entries: [], want: [1, 2, 2], reason: "a heartbeat cuts nothing" },
    { entries: [entry(2, 2), entry(3, 2), entry(4, 3)], want: [1, 2, 2, 3], reason: "longer" },
  ];

  for (const { entries, want, reason } of rows) {
    const cluster = clusterOf(3, [{ terms: [1, 2, 2], term: 3 }]);
    step(cluster, append({ term: 3, prev: [1, 1], entries }));
    assert.deepEqual(cluster.terms(one), want, reason);
  }
});

test("paper 5.3: a follower adopts the leader's commit index, up to the last new entry", () => {
  const rows = [
    { entries: [entry(2, 1)], commit: 1, want: 1, reason: "the leader's" },
    { entries: [entry(2, 1)], commit: 9, want: 2, reason: "last new entry" },
    { entries: [], commit: 9, want: 1, reason: "what follows prev is not known to match" },
  ];

  for (const { entries, commit, want, reason } of rows) {
    const cluster = clusterOf(3, [{ terms: [1, 1, 1] }]);
    step(cluster, append({ term: 1, prev: [1, 1], entries, commit }));
    assert.equal(status(cluster, one).commit, want, reason);
  }
});

test("paper 5.4.1: a member votes only for a candidate whose log is at least as up to date", () => {
  const rows = [
    { own: [1], last: [1, 1] as const, want: true, reason: "equal" },
    { own: [1], last: [1, 2] as const, want: true, reason: "newer term" },
    { own: [1, 1], last: [1, 2] as const, want: true, reason: "newer term though shorter" },
    { own: [1], last: [2, 1] as const, want: true, reason: "longer" },
    { own: [1, 1], last: [1, 1] as const, want: false, reason: "shorter" },
    { own: [2], last: [1, 1] as const, want: false, reason: "older term" },
    { own: [2], last: [9, 1] as const, want: false, reason: "older term though longer" },
    { own: [], last: [0, 0] as const, want: true, reason: "both empty" },
  ];

  for (const { own, last, want, reason } of rows) {
    const cluster = clusterOf(3, [{ terms: own }]);
    step(cluster, vote({ term: 9, last }));
    const [reply] = cluster.network;
    assert.ok(reply?.kind === "voteReply", reason);
    assert.equal(reply.granted, want, reason);
    assert.equal(status(cluster, one).vote, want ? two : noMember, reason);
  }
});

test("paper 5.4.2: only entries of the current term are committed by counting replicas", () => {
  const rows = [
    { index: 1, want: 0, reason: "term 1 on a majority" },
    { index: 2, want: 0, reason: "term 2 on a majority" },
    { index: 3, want: 3, reason: "the barrier of term 3 takes them along" },
  ];

  for (const { index, want, reason } of rows) {
    const cluster = clusterOf(3, [{ terms: [1, 2] }, { term: 2 }, { term: 2 }]);
    cluster.act(one, ({ node }) => node.campaign());
    cluster.deliver();
    cluster.deliver(({ to }) => to === one);

    step(cluster, {
      kind: "appendReply",
      from: two,
      to: one,
      term: Term(3),
      rejected: false,
      index: LogIndex(index),
      hintIndex: LogIndex(0),
      hintTerm: Term(0),
    });

    assert.equal(status(cluster, one).commit, want, reason);
  }
});

test("paper 5.5: repeated requests are idempotent", () => {
  const cluster = clusterOf(3);
  for (let i = 0; i < 2; i++) step(cluster, append({ term: 1, entries: [entry(1, 1)], commit: 1 }));
  assert.deepEqual(cluster.terms(one), [1]);
  assert.equal(cluster.applied(one).length, 1);
});

test("thesis 3.8: term, vote and log survive a crash, and nothing else is needed", () => {
  const cluster = clusterOf(3);
  cluster.elect(one);
  cluster.propose(one, "a");
  cluster.settle();

  for (const id of cluster.ids) cluster.restart(id);
  assert.equal(status(cluster, two).term, 1);
  assert.equal(status(cluster, two).vote, one);

  cluster.elect(two);
  for (const id of cluster.ids) assert.deepEqual(cluster.applied(id), ["a"]);
});

test("thesis 6.2: with checkQuorum, a leader steps down only when partitioned from the quorum", () => {
  for (const { cut, want } of [
    { cut: [one], want: "follower" },
    { cut: [three], want: "leader" },
  ]) {
    const cluster = clusterOf(3, [], { checkQuorum: true });
    cluster.elect(one);

    cluster.isolate(cut);
    for (let i = 0; i < 20; i++) {
      cluster.tick([one], 1);
      cluster.settle();
    }

    assert.equal(status(cluster, one).role, want);
  }
});

test("thesis 6.4.1: a lease serves reads without a quorum round, and expires without heartbeat replies", () => {
  const cluster = clusterOf(3, [], { checkQuorum: true, readMode: "lease" });
  cluster.elect(one);
  cluster.tick([one], 1);
  cluster.settle();
  cluster.takeEvents();

  cluster.act(one, ({ node }) => node.readIndex(1));
  assert.deepEqual(cluster.takeEvents(), [describeRead(one, { requestId: 1, index: 1 })]);

  cluster.isolate([one]);
  // Sent at tick 1, trusted for min - 2 = 8 more.
  cluster.tick([one], 8);
  cluster.takeEvents();
  cluster.act(one, ({ node }) => node.readIndex(2));
  assert.deepEqual(cluster.takeEvents(), [describeRead(one, { requestId: 2, index: 1 })]);

  cluster.tick([one], 1);
  cluster.takeEvents();
  cluster.act(one, ({ node }) => node.readIndex(3));
  assert.deepEqual(readsOf(cluster), [], "nine ticks are too many");
});

test("thesis 6.4.1: a lease expires by the clock, even if a blocked thread counted no ticks", () => {
  const cluster = clusterOf(3, [], { checkQuorum: true, readMode: "lease" });
  cluster.act(one, ({ node }) => node.setTime(100));
  cluster.elect(one);
  cluster.tick([one], 1);
  cluster.settle();
  cluster.takeEvents();

  cluster.isolate([one]);
  cluster.act(one, ({ node }) => {
    node.setTime(108);
    node.readIndex(1);
  });
  assert.deepEqual(
    cluster.takeEvents(),
    [describeRead(one, { requestId: 1, index: 1 })],
    "eight of ten ticks are over",
  );

  cluster.act(one, ({ node }) => {
    node.setTime(108.5);
    node.readIndex(2);
  });
  assert.deepEqual(readsOf(cluster), [], "others may have been elected meanwhile");
});

test("thesis 6.4.1: a restarted follower grants no vote while its leader's lease may be valid", () => {
  const lease = { checkQuorum: true, readMode: "lease" as const };
  const cluster = clusterOf(3, [], lease);
  cluster.elect(one);
  cluster.tick([one], 1);
  cluster.settle();

  cluster.isolate([one]);
  cluster.restart(two);
  cluster.restart(three);
  cluster.act(two, ({ node }) => node.campaign());
  cluster.settle();
  assert.equal(status(cluster, two).role, "candidate", "one is still trusted by its own lease");

  cluster.tick([three], 10);
  cluster.act(two, ({ node }) => node.campaign());
  cluster.settle();
  assert.equal(status(cluster, two).role, "leader");
});

test("thesis 3.10: a leader stops using its lease after it sends timeoutNow", () => {
  const cluster = clusterOf(3, [], { checkQuorum: true, readMode: "lease" });
  cluster.elect(one);
  cluster.tick([one], 1);
  cluster.settle();

  cluster.act(one, ({ node }) => node.transferLeadership(two));
  cluster.takeEvents();
  cluster.act(one, ({ node }) => node.readIndex(1));
  assert.deepEqual(readsOf(cluster), [], "a round has to confirm it");
});
