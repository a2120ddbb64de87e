// What a member states in a handshake, and what it does with the rejections of a peer whose release
// makes no statement.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ExcludedError } from "../../../src/member/agreement/handshakes.ts";
import { followerOf, started } from "../membership/changeSupport.ts";

test("a member that keeps its leader stops with an error if a peer keeps reporting its removal", () => {
  const cluster = started(3, 1);
  const { handshakes } = cluster.leader().internals;
  const peer = followerOf(cluster).id;
  const reject = (): unknown => handshakes.onGreeting(peer, { logId: 0, rejection: "removed" });
  assert.equal(reject(), "undecided");

  cluster.tick(70);
  assert.equal(handshakes.onGreeting(peer, { logId: 0 }), "member");
  assert.equal(reject(), "undecided", "the time starts again after any other response");

  cluster.tick(70);
  assert.equal(cluster.faults.length, 0);

  reject();
  assert.ok(cluster.faults[0] instanceof ExcludedError);
  assert.deepEqual(cluster.removed, []);
});

test("a member that is cut off claims no leader, even before it has noticed the leader's absence", () => {
  const cluster = started(3, 1);
  const follower = followerOf(cluster);
  const { handshakes } = follower.internals;
  const peer = cluster.leader().id;
  assert.equal(handshakes.statementFor(peer).hasLeader, true);

  cluster.cut.add(follower.id);

  assert.equal(handshakes.statementFor(peer).hasLeader, false);
});

test("a member that has stopped is not named as running on this side of a conflict", () => {
  const cluster = started(3, 1);
  const { handshakes } = cluster.leader().internals;
  const peer = followerOf(cluster).id;
  const countRunning = (): number | undefined =>
    handshakes.statementFor(peer).description?.running?.length;
  assert.equal(countRunning(), 3);

  cluster.crash(peer);

  assert.equal(countRunning(), 2);
});
