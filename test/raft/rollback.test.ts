// A member whose disk returns to an earlier state, and the promises that reads rely on.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, Term } from "../../src/base/brand.ts";
import type { RaftConfig } from "../../src/raft/config.ts";
import { Stage, type Start } from "./stage.ts";

const [a, b, c] = [MemberId(1n), MemberId(2n), MemberId(3n)];

function cluster(config: Partial<RaftConfig> = {}, startOfC: Start = {}, start: Start = {}): Stage {
  const stage = new Stage(config);
  for (const id of [a, b, c]) stage.add(id, { voters: [a, b, c] }, id === c ? startOfC : start);
  return stage;
}

function commit(stage: Stage, leader: MemberId, ...texts: readonly string[]): void {
  stage.propose(leader, ...texts);
  stage.settle();
}

/** Member c returns without the entries "x" and "y", which only a and c had. */
function afterRollback(): Stage {
  const stage = cluster();
  stage.elect(a);
  const restore = stage.member(c).log.saveImage();
  stage.cut([b]);
  commit(stage, a, "x", "y");
  stage.heal();
  restore();
  stage.restart(c);
  return stage;
}

function heartbeat(stage: Stage, from: MemberId): void {
  stage.tick([from], 1);
  stage.deliver(({ to }) => to === c);
}

test("a rolled-back follower stores a floor at the first heartbeat, and catches up without a write", () => {
  const stage = afterRollback();
  heartbeat(stage, a);
  assert.deepEqual(stage.member(c).log.durableRepair, { index: 3, term: 1 });
  stage.settle();
  assert.deepEqual(stage.applied(c), ["x", "y"]);
  assert.equal(stage.member(c).log.durableRepair, undefined);
});

test("a rolled-back follower elects no leader that lacks its lost entries, even after a restart", () => {
  const stage = afterRollback();
  heartbeat(stage, a);
  stage.take(() => true);
  stage.cut([a]);
  stage.restart(c);
  stage.act(b, ({ node }) => node.campaign());
  stage.settle();
  assert.notEqual(stage.member(b).node.role, "leader");
  assert.equal(stage.member(c).node.mayCampaign, false);
});

test("a rollback is detected if an append reaches the follower before any heartbeat", () => {
  const stage = afterRollback();
  stage.propose(a, "z");
  for (let i = 0; i < 2; i++) stage.deliver();
  stage.deliver(({ kind }) => kind === "heartbeat");
  assert.equal(stage.member(c).node.isRepairing, true);
  stage.settle();
  assert.deepEqual(stage.applied(c), ["x", "y", "z"]);
});

test("a follower that is rolled back after a change of leader catches up as a lagging member", () => {
  const stage = afterRollback();
  stage.cut([c]);
  stage.restart(a);
  stage.elect(a);
  stage.heal();
  heartbeat(stage, a);
  stage.settle();
  assert.deepEqual(stage.applied(c), ["x", "y"]);
});

for (const term of [1, 2]) {
  test(`a follower that is rolled back to a longer, replaced log in term ${term} commits none of it`, () => {
    const stage = cluster({}, { terms: [1, 1, 1, 1, 1], term }, { terms: [1] });
    const restore = stage.member(c).log.saveImage();
    stage.elect(a);
    commit(stage, a, "x");
    restore();
    stage.restart(c);
    heartbeat(stage, a);
    assert.equal(stage.member(c).node.status().commit, 0);
    // Only a forgotten term proves the rollback of a log that is long enough.
    assert.equal(stage.member(c).node.isRepairing, term === 1);
    stage.settle();
    assert.deepEqual(stage.applied(c), ["..", "x"]);
  });
}

test("a repaired follower does not vote again in the term whose vote it forgot", () => {
  const stage = cluster({}, { terms: [1] }, { terms: [1], commit: 1 });
  const restore = stage.member(c).log.saveImage();
  stage.act(b, ({ node }) => node.campaign());
  const request = stage.take(() => true).find(({ to }) => to === c);
  assert.ok(request);
  stage.cut([b]);
  // The leader's disk is slow, so it has committed nothing in its own term yet.
  stage.act(a, ({ node }) => node.campaign());
  stage.deliver();
  stage.hold(a);
  stage.settle();
  restore();
  stage.restart(c);
  heartbeat(stage, a);
  stage.take(() => true);
  stage.restart(c);
  stage.act(c, ({ node }) => node.step(request));
  assert.equal(stage.member(c).node.status().vote, 0n);
});

test("a member under repair confirms no read for a leader whose successor it has forgotten", () => {
  const stage = cluster();
  stage.elect(a);
  const restore = stage.member(c).log.saveImage();
  commit(stage, a, "old");
  stage.cut([a]);
  stage.elect(b);
  commit(stage, b, "new");
  restore();
  stage.restart(c);
  stage.heal();
  stage.cut([b]);
  stage.act(a, ({ node }) => node.readIndex(7));
  stage.deliver();
  stage.deliver();
  assert.equal(stage.member(c).node.isRepairing, true);
  assert.ok(!stage.tell().some((line) => line.startsWith("1 read 7 at")));
});

for (const reply of [
  { kind: "voteReply", pre: true, granted: false },
  { kind: "heartbeatReply", readId: 0 },
] as const) {
  test(`with lease reads, a delayed ${reply.kind} of a higher term does not free a follower to vote`, () => {
    const stage = cluster({ readMode: "lease", checkQuorum: true });
    stage.elect(a);
    stage.tick([a], 1);
    stage.settle();
    stage.cut([a]);
    stage.act(c, ({ node }) => node.campaign());
    stage.act(b, ({ node }) => node.step({ ...reply, from: c, to: b, term: Term(2) }));
    stage.settle();
    stage.act(a, ({ node }) => node.readIndex(7));
    assert.ok(stage.tell().includes("1 read 7 at 1"), "the lease still holds");
    assert.notEqual(stage.member(c).node.role, "leader");
  });
}
