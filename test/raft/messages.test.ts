// What one member does with each message: what it ignores, stores and promises, and when.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, Term } from "../../src/base/brand.ts";
import {
  type RaftConfig,
  readsForwardedMax,
  readsPendingMax,
  termMax,
} from "../../src/raft/config.ts";
import { Durability } from "../../src/raft/durability.ts";
import { membersMax } from "../../src/raft/membership.ts";
import type { Message } from "../../src/raft/message.ts";
import { ForwardedReads, ReadRounds } from "../../src/raft/reads.ts";
import { ManualCluster } from "./manualCluster.ts";

const self = MemberId(1n);
const votersOf = (length: number): MemberId[] =>
  Array.from({ length }, (_, i) => MemberId(BigInt(i + 1)));
const membership = { voters: votersOf(3), outgoing: [], learners: [] };
const entry = (index: number, term: number) => ({ index, term, kind: 0, data: Buffer.of() });

const append = { kind: "append", prevIndex: 3, prevTerm: 2, commit: 0, entries: [] };
const appendReply = { kind: "appendReply", rejected: false, index: 4, hintIndex: 0, hintTerm: 0 };
const heartbeat = { kind: "heartbeat", commit: 0, readId: 0 };
const heartbeatReply = { kind: "heartbeatReply", readId: 1 };
const vote = { kind: "vote", pre: false, transfer: false, lastIndex: 3, lastTerm: 2 };
const voteReply = { kind: "voteReply", pre: false, granted: true };
const readIndex = { kind: "readIndex", requestId: 7 };
const readIndexReply = { kind: "readIndexReply", requestId: 7, index: 3 };
const timeoutNow = { kind: "timeoutNow" };
const snapshot = (index: number, term: number, members = {}) => ({
  kind: "snapshot",
  meta: { index, term, membership: { ...membership, ...members } },
});

function textOf(message: Message): string {
  const to = `to ${message.to} in ${message.term}`;
  if (message.kind === "appendReply") {
    return `${message.rejected ? "rejects" : "has"} ${message.index} ${to}`;
  }
  if (message.kind === "voteReply") return `${message.granted ? "yes" : "no"} ${to}`;
  return message.kind === "readIndexReply" ? `read at ${message.index}` : "";
}

/** A member in term 2, with entries of the terms 1, 1 and 2, of which the first is committed. */
function start(config: Partial<RaftConfig> = {}, size = 3) {
  const cluster = new ManualCluster(config);
  cluster.add(self, { voters: votersOf(size) }, { terms: [1, 1, 2], term: 2, commit: 1 });
  const { node } = cluster.member(self);

  /** Delivers messages in one turn, by default from member 2 in term 3. @returns the replies. */
  const receive = (...messages: readonly object[]): string => {
    cluster.act(self, () => {
      for (const fields of messages) {
        node.step({ from: 2n, to: self, term: 3, ...fields } as Message);
      }
    });
    return cluster.take().map(textOf).filter(Boolean).join(", ");
  };

  const state = (): string =>
    `${node.role} ${node.term} [${cluster.terms(self)}] ${node.status().commit}`;

  return {
    cluster,
    node,
    receive,
    state,
    campaign: () => cluster.act(self, () => node.campaign()),
  };
}

const unchanged = "follower 2 [1,1,2] 1";
const inNextTerm = "follower 3 [1,1,2] 1";

test("a message with an impossible number, address or snapshot has no effect", () => {
  const valid = [
    append,
    appendReply,
    heartbeat,
    heartbeatReply,
    vote,
    voteReply,
    readIndexReply,
    timeoutNow,
    snapshot(9, 3),
  ];

  const invalid = valid.flatMap((message) => {
    const numbers = Object.entries({ ...message, term: 3 }).filter(
      ([, value]) => typeof value === "number",
    );
    const changes = numbers.flatMap(([name]) => [{ [name]: -1 }, { [name]: 3.5 }]);
    return [
      ...changes,
      { term: 0 },
      { term: termMax + 1 },
      { to: 3n },
      { from: 1n },
      { from: 0n },
    ].map((change) => ({ ...message, ...change }));
  });

  const many = { outgoing: votersOf(membersMax), learners: votersOf(membersMax) };
  const snapshots = [
    snapshot(0, 3),
    snapshot(9.5, 3),
    snapshot(9, 4),
    snapshot(9, 3, { voters: [] }),
    snapshot(9, 3, many),
  ];
  const ofStrangers = [appendReply, voteReply].map((reply) => ({ ...reply, from: 9n }));

  const { receive, state } = start();
  for (const message of [...invalid, ...snapshots, ...ofStrangers]) {
    const label = `${Object.entries(message)}`;
    assert.equal(receive(message), "", label);
    assert.equal(state(), unchanged, label);
  }

  for (const message of valid) {
    const member = start();
    member.receive(message);
    assert.equal(member.node.term, 3, message.kind);
  }
});

test("entries that no leader can have sent are not stored", () => {
  const { receive, state } = start();
  for (const entries of [
    [entry(5, 3)],
    [entry(4, 1)],
    [entry(4, 4)],
    [entry(4, 3), entry(5, 2)],
    [{ ...entry(4, 3), kind: 9 }],
    [{ ...entry(4, 3), kind: -1 }],
  ]) {
    assert.equal(receive({ ...append, entries }), "");
    assert.equal(state(), inNextTerm);
  }

  assert.equal(
    receive(
      { ...append, prevTerm: 4 },
      { ...append, prevIndex: 0, prevTerm: 0, entries: [entry(1, 0)] },
    ),
    "",
  );
});

const afterFirst = { ...append, prevIndex: 1, prevTerm: 1 };
const conflict = { ...afterFirst, entries: [entry(2, 3)] };

/** The messages of one turn, the replies, and the state afterwards. */
const turns: Record<string, { messages: readonly object[]; replies: string; after: string }> = {
  "commits only the entries that it has compared": {
    messages: [{ ...afterFirst, entries: [entry(2, 1)], commit: 3 }],
    replies: "has 2 to 2 in 3",
    after: "follower 3 [1,1,2] 2",
  },
  "commits no entry of an earlier leader for a heartbeat": {
    messages: [{ ...heartbeat, commit: 3 }],
    replies: "rejects 3 to 2 in 3",
    after: inNextTerm,
  },
  "acknowledges its commit index for an earlier append": {
    messages: [{ ...append, prevIndex: 0, prevTerm: 0 }],
    replies: "has 1 to 2 in 3",
    after: inNextTerm,
  },
  "merges the acknowledgements of one term": {
    messages: [afterFirst, append, afterFirst],
    replies: "has 3 to 2 in 3",
    after: inNextTerm,
  },
  "acknowledges in each term of one leader": {
    messages: [{ ...append, term: 2 }, conflict],
    replies: "has 3 to 2 in 2, has 2 to 2 in 3",
    after: "follower 3 [1,3] 1",
  },
  "does not merge a rejection": {
    messages: [{ ...append, prevTerm: 3 }, append],
    replies: "rejects 3 to 2 in 3, has 3 to 2 in 3",
    after: inNextTerm,
  },
  "ignores a second leader of one term": {
    messages: [
      heartbeat,
      ...[conflict, snapshot(9, 3), timeoutNow].map((one) => ({ ...one, from: 3n })),
    ],
    replies: "",
    after: inNextTerm,
  },
  "keeps its log for a snapshot that the log contains": {
    messages: [snapshot(2, 1)],
    replies: "has 2 to 2 in 3",
    after: "follower 3 [1,1,2] 2",
  },
  "keeps its log for a snapshot at its commit index": {
    messages: [snapshot(1, 1)],
    replies: "has 1 to 2 in 3",
    after: inNextTerm,
  },
  "replaces its log by a snapshot that differs": {
    messages: [snapshot(2, 3)],
    replies: "has 2 to 2 in 3",
    after: "follower 3 [] 2",
  },
  "votes for one candidate per term": {
    messages: [vote, { ...vote, from: 3n }, vote],
    replies: "yes to 2 in 3, no to 3 in 3, yes to 2 in 3",
    after: inNextTerm,
  },
  "grants no vote in the term of its leader": {
    messages: [heartbeat, { ...vote, from: 3n }, { ...vote, from: 3n, pre: true }],
    replies: "no to 3 in 3, no to 3 in 3",
    after: inNextTerm,
  },
  "keeps its vote after a pre-vote": {
    messages: [
      { ...vote, pre: true },
      { ...vote, from: 3n, term: 2 },
    ],
    replies: "yes to 2 in 3, yes to 3 in 2",
    after: unchanged,
  },
  "rejects the requests of an earlier term": {
    messages: [
      { ...vote, term: 1 },
      { ...snapshot(9, 1), term: 1 },
    ],
    replies: "no to 2 in 2, rejects 0 to 2 in 2",
    after: unchanged,
  },
};

for (const [title, { messages, replies, after }] of Object.entries(turns)) {
  test(`a follower ${title}`, () => {
    const { receive, state } = start();
    assert.equal(receive(...messages), replies);
    assert.equal(state(), after);
  });
}

test("a follower promises nothing before its write, and replaced entries are no longer durable", () => {
  for (const { message, durableIndex } of [
    { message: conflict, durableIndex: 1 },
    { message: { ...afterFirst, entries: [entry(2, 1), entry(3, 3)] }, durableIndex: 2 },
    { message: snapshot(2, 3), durableIndex: 1 },
    { message: vote, durableIndex: 3 },
  ]) {
    const { cluster, node, receive } = start();
    cluster.hold(self);

    assert.equal(receive(message), "");
    assert.equal(receive(message), "");
    assert.equal(node.durableIndex, durableIndex);
  }
});

test("a completed write makes only its own entries, term and vote durable", () => {
  const write = (n: number) => ({
    index: LogIndex(10 * n),
    term: Term(n),
    vote: MemberId(BigInt(n)),
    tick: 0,
  });
  const durability = new Durability(write(0));
  const complete = (n: number): string =>
    `${[durability.complete(n, 0), durability.index, durability.term, durability.vote]}`;

  for (const n of [1, 2, 3]) durability.begin(write(n));
  assert.deepEqual([4, 1, 1].map(complete), ["false,0,0,0", "true,10,1,1", "false,10,1,1"]);

  durability.truncate(LogIndex(25));
  assert.deepEqual([2, 3].map(complete), ["true,20,2,2", "true,25,3,3"]);
});

test("a candidate counts only real votes of its term, and its own only once it is durable", () => {
  const { cluster, node, receive, campaign } = start();
  cluster.hold(self);
  campaign();
  campaign();
  assert.equal(cluster.network.length, 0);

  cluster.act(self, (member) => member.persist());
  receive({ ...voteReply, term: 4 }, { ...voteReply, term: 4, from: 9n });
  for (const change of [{ term: 3 }, { term: 4, pre: true }, { term: 5, pre: true }]) {
    receive({ ...voteReply, from: 3n, ...change });
  }
  assert.equal(node.role, "candidate");

  cluster.act(self, (member) => member.persist());
  assert.equal(node.role, "leader");
});

test("pre-votes and the votes of an earlier election do not count in the next one", () => {
  const { node, receive, campaign } = start({ preVote: true }, 5);
  campaign();

  for (const { term, role } of [
    { term: 2, role: "preCandidate" },
    { term: 4, role: "preCandidate" },
    { term: 3, role: "candidate" },
  ]) {
    receive(...[2n, 3n].map((from) => ({ ...voteReply, pre: true, term, from })));
    assert.equal(node.role, role);
  }

  receive({ ...voteReply, from: 4n });
  assert.equal(node.role, "candidate");
});

/** Leads in term 3. Its first entry has the index 4, and is not committed yet. */
function leader(size: number, config: Partial<RaftConfig> = {}) {
  const member = start(config, size);
  member.campaign();
  member.receive(voteReply, { ...voteReply, from: 3n });
  return member;
}

test("a read waits for the leader's first commit, and then for a majority of its own round", () => {
  const { receive } = leader(5);
  const from = (id: bigint, readId: number): object => ({ ...heartbeatReply, from: id, readId });

  assert.equal(receive(readIndex) + receive(from(2n, 1), from(3n, 1)), "");
  assert.equal(receive(appendReply, { ...appendReply, from: 3n }) + receive(readIndex), "");

  assert.equal(
    receive(from(2n, 2), from(2n, 1), from(9n, 2), from(3n, 3), { ...from(3n, 2), term: 2 }),
    "",
  );
  assert.equal(receive(from(3n, 1)), "read at 4");
  assert.equal(receive(from(4n, 2)), "read at 4");
});

test("among three voters, only a voter's read of the current term needs no round", () => {
  const { receive, state } = leader(3);
  assert.equal(receive(readIndex, appendReply, conflict), "");
  assert.equal(state(), "leader 3 [1,1,2,3] 4");
  for (const change of [{ term: 0 }, { term: 4 }, { from: 9n }, { requestId: -1 }]) {
    assert.equal(receive({ ...readIndex, ...change }), "");
  }
  assert.equal(receive(readIndex), "read at 4");
});

const leased = { readMode: "lease", checkQuorum: true } as const;

test("a lease serves reads for two ticks less than the election timeout, from the start of its round", () => {
  const { cluster, receive } = leader(3, leased);
  const read = (): string => receive({ ...readIndex, term: 0 });
  assert.equal(receive(appendReply) + read(), "");

  cluster.tick([self], 8);
  receive(heartbeatReply);
  assert.equal(read(), "read at 4");

  cluster.tick([self], 1);
  assert.equal(read(), "");
});

test("a follower that may back a lease, also from before its start, votes only in a transfer", () => {
  for (const hasLeader of [false, true]) {
    const { cluster, receive, state } = start(leased);
    if (hasLeader) {
      cluster.tick([self], 5);
      receive({ ...heartbeat, term: 2 });
    }
    cluster.tick([self], 9);

    assert.equal(receive(appendReply, voteReply, vote), "");
    assert.equal(state(), unchanged);
    assert.equal(receive({ ...vote, transfer: true }), "yes to 2 in 3");
  }
});

test("a follower accepts a read index once, and only for its own request", () => {
  const { cluster, node, receive } = start();
  receive(heartbeat);
  node.readIndex(7);
  receive({ ...readIndexReply, requestId: 8 }, readIndexReply, readIndexReply);
  assert.deepEqual(`${cluster.takeEvents()}`.match(/read \d+ at/g), ["read 7 at"]);
});

test("waiting reads are limited, and every ending frees their places", () => {
  const rounds = new ReadRounds();
  const open = (): number => rounds.open({ index: LogIndex(1), tick: 0 });
  const gather = (): boolean => rounds.gather({ from: self, requestId: 1 });
  const endings = [
    () => rounds.takeGathered(),
    () => rounds.confirm(open())[0]?.requests,
    () => rounds.abandon(),
  ];

  for (const end of [...endings, ...endings]) {
    for (let i = 0; i < readsPendingMax; i++) gather();
    assert.equal(gather(), false);
    assert.equal(end()?.length, readsPendingMax);
  }

  const forwarded = new ForwardedReads();
  for (let id = 0; id < readsForwardedMax; id++) assert.equal(forwarded.add(id), undefined);
  assert.equal(forwarded.add(-1), 0);
  assert.equal(forwarded.abandon().length, readsForwardedMax);
  assert.equal(forwarded.complete(1), false);
});

test("without leases, a completed round confirms no later read", () => {
  const { receive } = leader(3, { checkQuorum: true });
  receive(appendReply);
  for (const readId of [1, 2]) {
    assert.equal(receive({ ...readIndex, term: 0 }), "");
    assert.equal(receive({ ...heartbeatReply, readId }), "read at 4");
  }
});
