// Tests each rule of the history comparison separately. After a real restore, several rules find
// the difference, so here the test writes the frames that one member receives from its peers.

import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, type MemberId, Term } from "../../../src/base/brand.ts";
import { decodeFrame, FrameWriter } from "../../../src/member/peer/frame.ts";
import { decodeIfKind, encodeMessage } from "../../../src/member/peer/messageFrame.ts";
import type { PeerMessage } from "../../../src/member/peer/messages.ts";
import type { Frame, LocalCluster } from "../../support/localCluster.ts";
import { change, followerOf, started, transfer } from "../membership/changeSupport.ts";
import { put, watchAll } from "../support.ts";

type Summary = PeerMessage<"historySummary">;
type Changes = Partial<Summary>;

const compacting = { compaction: { snapshotEntries: 4, catchUpEntries: 8 } };

function write(cluster: LocalCluster, count: number): void {
  for (let i = 0; i < count; i++) {
    put(cluster.leader(), "key", `${i}`);
    cluster.tick(1);
  }
}

class ScriptedPeer {
  readonly id: MemberId;
  /** The history that all members had at the start. Each frame states its changes to it. */
  readonly shared: Summary;
  readonly #cluster: LocalCluster;
  readonly #to: MemberId;

  constructor(cluster: LocalCluster, id: MemberId, to: MemberId) {
    this.id = id;
    this.#cluster = cluster;
    this.#to = to;
    this.shared = { ...this.connect(), request: 0, leaderTerm: 0 };
    this.compare();
  }

  /** @returns the member's request. */
  connect(): Summary {
    this.#cluster.member(this.#to).handle({ kind: "peerConnected", peer: this.id });
    return historyIn(this.#intercept());
  }

  send(changes: Changes): readonly Frame[] {
    return this.#deliver(encodeMessage({ ...this.shared, ...changes }));
  }

  request(): Summary {
    return historyIn(this.send({ request: 1 }));
  }

  /** @returns the index at which the member has found a difference. */
  compare(changes: Changes = {}): number | undefined {
    this.send({ ...changes, response: this.request().request });
    return this.#cluster.member(this.#to).internals.divergence.differences.get(this.id)?.index;
  }

  /** Whether the member responds to a heartbeat, which is the second message of its frame. */
  isFollowed(term: number): boolean {
    const envelope = { from: this.id, to: this.#to, term: Term(term) };
    const writer = new FrameWriter();
    writer.add({ ...envelope, kind: "heartbeatReply", readId: 0 });
    writer.add({ ...envelope, kind: "heartbeat", commit: LogIndex(0), readId: 1 });

    return this.#deliver(writer.finish())
      .map((frame) => decodeFrame(frame))
      .flatMap((frame) => (frame.kind === "messages" ? frame.messages : []))
      .some(({ kind }) => kind === "heartbeatReply");
  }

  #deliver(bytes: Uint8Array): readonly Frame[] {
    this.#cluster.member(this.#to).handle({ kind: "frame", from: this.id, bytes });
    return this.#intercept();
  }

  #intercept(): readonly Frame[] {
    const frames: Frame[] = [];
    this.#cluster.isLost = (frame) => frames.push(frame) > 0;
    this.#cluster.settle();
    this.#cluster.isLost = () => false;
    return frames.filter(({ from, to }) => from === this.#to && to === this.id);
  }
}

function historyIn(frames: readonly Frame[]): Summary {
  const [summary] = frames.flatMap(({ bytes }) => decodeIfKind(bytes, ["historySummary"]) ?? []);
  return summary ?? assert.fail("no history was sent");
}

function setUp(role: "leader" | "follower" = "follower", cluster = started(3, 1)) {
  write(cluster, 2);
  const member = role === "leader" ? cluster.leader() : followerOf(cluster);

  const [peer, other] = cluster.ids
    .filter((id) => id !== member.id)
    .map((id) => new ScriptedPeer(cluster, id, member.id));
  assert.ok(peer && other);

  return { cluster, member, peer, other, term: member.service.term, shared: peer.shared };
}

const otherData = ({ checksums }: Summary, index: number): Changes => ({
  checksums: checksums.map((one) => (one.index === index ? { ...one, checksum: 1 } : one)),
});

const endingAt = ({ spans, checksums, commit }: Summary, last: number) => ({
  last,
  commit: Math.min(commit, last),
  spans: spans.map((span) => ({ ...span, last })),
  checksums: checksums.filter(({ index }) => index <= last),
});

/** An uncommitted entry of `term` has replaced the last one. */
function replacedLast(shared: Summary, term: number): Changes {
  const { last } = shared;
  const before = endingAt(shared, last - 1);
  return { ...before, last, spans: [...before.spans, { term, first: last, last, mark: 1 }] };
}

const logs: readonly (readonly [string, (shared: Summary, term: number) => Changes])[] = [
  ["lacks a committed entry", (shared) => endingAt(shared, shared.last - 1)],
  ["has replaced the last committed entry", replacedLast],
  ["has other data in an entry", (shared) => otherData(shared, shared.last)],
];

for (const [name, changesOf] of logs) {
  test(`a new leader is not followed if its log ${name}`, () => {
    const { peer, term, shared } = setUp();
    const leaderTerm = term + 1;
    const changes = { ...changesOf(shared, leaderTerm), leaderTerm };

    peer.send(changes);
    assert.equal(peer.isFollowed(leaderTerm), false, "after its announcement");

    peer.compare(changes);
    assert.equal(peer.isFollowed(leaderTerm), false, "after a comparison");

    peer.compare({ leaderTerm });
    assert.equal(peer.isFollowed(leaderTerm), true, "with the same log");
  });
}

test("an announcement suffices only if it has the checksum of the last common entry", () => {
  const { peer, term } = setUp();

  peer.send({ leaderTerm: term + 1, checksums: [] });
  assert.equal(peer.isFollowed(term + 1), false);

  peer.send({ leaderTerm: term + 1 });
  assert.equal(peer.isFollowed(term + 1), true);
});

test("a leader is compared again in its next term, and after another leader was followed", () => {
  const { peer, other, term } = setUp();

  peer.compare({ leaderTerm: term + 2 });
  assert.equal(peer.isFollowed(term + 3), false);

  other.compare({ leaderTerm: term + 1 });
  assert.equal(other.isFollowed(term + 1), true);

  assert.equal(peer.isFollowed(term + 2), false);
});

test("a leader that reconnects without a committed entry is no longer followed", () => {
  const { peer, term, shared } = setUp();
  peer.compare({ leaderTerm: term + 1 });

  peer.connect();
  peer.compare({ ...endingAt(shared, shared.last - 1), leaderTerm: term + 1 });

  assert.equal(peer.isFollowed(term + 1), false);
});

test("the response to a request of an earlier connection is ignored", () => {
  const { peer, term } = setUp();
  const earlier = peer.connect();
  const current = peer.connect();

  peer.send({ response: earlier.request, leaderTerm: term + 1 });
  assert.equal(peer.isFollowed(term + 1), false);

  peer.send({ response: current.request, leaderTerm: term + 1 });
  assert.equal(peer.isFollowed(term + 1), true);
});

test("two terms at one index are a difference as soon as both are committed", () => {
  const { peer, term, shared } = setUp();
  const changes = replacedLast(shared, term + 1);
  assert.equal(peer.compare(changes), undefined);
  assert.equal(peer.compare({ ...changes, commit: shared.last }), shared.last);
});

test("an entry that a leader has lost in its own term is a difference for both members", () => {
  const { peer, shared } = setUp("leader");

  const longer = endingAt(shared, shared.last + 1);
  const { lostIndex } = historyIn(peer.send({ ...longer, request: 1 }));
  assert.equal(peer.compare(longer), longer.last);

  assert.equal(setUp("follower").peer.compare({ lostIndex }), longer.last);
});

test("a leader with writes of its own keeps serving beside a history with later members", () => {
  const { member, peer, shared } = setUp("leader");
  const changes = {
    ...otherData(shared, shared.last),
    membershipIndex: shared.membershipIndex + 1,
  };

  assert.equal(peer.compare(changes), shared.last);
  assert.equal(member.service.isIsolated, false);
});

test("a leader without writes stands by while a history with later members has a leader", () => {
  const cluster = started(3, 1);
  const member = cluster.leader();
  const peer = new ScriptedPeer(cluster, followerOf(cluster).id, member.id);
  const { shared } = peer;
  const changes = otherData(shared, shared.last);

  peer.compare(changes);
  assert.equal(member.service.isIsolated, false);

  peer.compare({ ...changes, membershipIndex: shared.membershipIndex + 1 });
  assert.match(`${member.service.status().isolationReason}`, /is standing by/);

  cluster.tick(40);
  assert.equal(member.service.isIsolated, true, "during an election of the other side");

  cluster.tick(20);
  assert.equal(member.service.isIsolated, false);
});

test("peers that have agreed on this connection count for no quorum once they differ", () => {
  const { cluster, member, peer, other, shared } = setUp("leader");
  cluster.cut.add(other.id);
  peer.compare(otherData(shared, shared.last));

  const result = put(member, "key", "value");
  cluster.settle();

  assert.deepEqual(result, { outcome: undefined, error: undefined });
});

test("a member ends its watches when it becomes isolated", () => {
  const { member, peer, other, shared } = setUp();
  watchAll(member, 0);

  const streamCounts = [peer, other].map((each) => {
    each.compare(otherData(shared, shared.last));
    return member.internals.hub.streamCount;
  });

  assert.deepEqual(streamCounts, [1, 0]);
});

test("a difference is no longer reported after the peer is removed, even if it stays connected", () => {
  const { cluster, member, peer, shared } = setUp("leader");
  assert.equal(peer.compare(otherData(shared, shared.last)), shared.last);

  cluster.paused.add(peer.id);
  change(member, { kind: "remove", id: peer.id });
  cluster.tick(2);

  assert.equal(member.service.members().length, 2);
  assert.equal(member.internals.divergence.differences.size, 0);
});

test("a peer that is many terms and entries behind receives those that it can compare", () => {
  const { cluster, peer, term, shared } = setUp();
  for (let i = 0; i < 8; i++) {
    transfer(cluster.leader(), followerOf(cluster).id);
    cluster.settle();
    write(cluster, 2);
  }

  const { spans, checksums } = peer.request();
  assert.deepEqual(
    { firstSpan: spans[0], lastTerm: spans.at(-1)?.term },
    { firstSpan: shared.spans[0], lastTerm: term + 8 },
  );
  assert.deepEqual(checksums, shared.checksums);
});

test("a term's mark and all entries that have differed outlast a compaction and a restart", () => {
  const { cluster, member, peer, shared } = setUp("follower", started(3, 1, compacting));
  const indexes = [shared.last - 1, shared.last];
  const compareEach = () => indexes.map((index) => peer.compare(otherData(shared, index)));

  assert.deepEqual(compareEach(), indexes);

  peer.compare();
  write(cluster, 30);
  cluster.crash(member.id);
  cluster.start(member.id);
  cluster.settle();

  assert.ok(cluster.logOf(member.id).firstIndex() > shared.last);
  assert.deepEqual(compareEach(), indexes);
  assert.equal(peer.compare({ spans: shared.spans.map((span) => ({ ...span, mark: 1 })) }), 1);
});
