// Quorum-first replication: what a leader defers during a burst of writes, and when it stops.
import assert from "node:assert/strict";
import { test } from "node:test";
import { pauseMsMax } from "../../src/member/backgroundPace.ts";
import type { Member } from "../../src/member/member.ts";
import {
  broadcastRoundsMax,
  deferMsMax,
  steadyGapFactor,
  steadyRoundsMin,
} from "../../src/member/turn/writeSeries.ts";
import { encodeCompactionRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { deferredBytesMax } from "../../src/raft/deferral.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { kindOf, put, watchAll } from "./support.ts";

function start(members = 3) {
  const cluster = new LocalCluster(members, 1, { hasTimers: true });
  cluster.tick(100);
  const leader = cluster.leader();
  const followers = [...cluster.members.values()].filter((member) => member !== leader);

  /** Puts at the leader, one after another and without a pause. */
  const burst = (count: number) =>
    Array.from({ length: count }, () => {
      const result = put(leader, "key", "value");
      const { frames } = cluster.settleCounting();
      assert.equal(kindOf(result), "put");
      return frames;
    });
  const lagOf = (member: Member): number =>
    leader.service.status().applied - member.service.status().applied;
  const expire = (): void => {
    cluster.pass(deferMsMax);
    cluster.settleCounting();
  };

  const [near, far] = followers;
  assert.ok(near && far);
  return { cluster, leader, followers, near, far, burst, lagOf, expire };
}

for (const { members, framesPerPut } of [
  { members: 3, framesPerPut: [6, 2, 2, 2] },
  { members: 5, framesPerPut: [12, 4, 4, 4] },
]) {
  test(`${members} members: a burst reaches a quorum at once, and the others in one batch`, () => {
    const { cluster, leader, followers, burst, lagOf, expire } = start(members);

    assert.deepEqual(burst(4), framesPerPut);
    const lastIndex = cluster.logOf(leader.id).lastIndex();
    const holders = cluster.ids.filter((id) => cluster.logOf(id).lastIndex() === lastIndex);
    assert.equal(holders.length, (members + 1) / 2);

    expire();
    assert.deepEqual(new Set(followers.map(lagOf)), new Set([0]));
  });
}

test("writes with short pauses are deferred once they are steady, until a longer pause", () => {
  const { cluster, far, burst, lagOf } = start();
  const gapMs = 2 * deferMsMax;

  for (let i = 0; i < steadyRoundsMin + 3; i++) {
    cluster.pass(gapMs);
    burst(1);
    assert.equal(lagOf(far), Math.max(0, i + 1 - steadyRoundsMin));
  }

  cluster.pass(steadyGapFactor * deferMsMax);
  cluster.settleCounting();
  assert.equal(lagOf(far), 0);
});

test("writes with long pauses are never deferred", () => {
  const { cluster, far, burst, lagOf } = start();
  for (let i = 0; i < 2 * steadyRoundsMin; i++) {
    burst(1);
    assert.equal(lagOf(far), 0);
    cluster.pass(steadyGapFactor * deferMsMax);
  }
});

test("a heartbeat carries the deferred messages, and the deferral continues", () => {
  const { cluster, leader, followers, burst, lagOf } = start();
  burst(4);

  leader.handle({ kind: "tick" });
  assert.equal(cluster.settleCounting().frames, 5);
  assert.deepEqual(followers.map(lagOf), [0, 0]);
  assert.deepEqual(burst(2), [2, 2]);
});

test("entries beyond the size limit are not deferred", () => {
  const { cluster, leader, far, burst } = start();
  burst(3);
  put(leader, "key", "v".repeat(deferredBytesMax));
  cluster.settleCounting();
  assert.equal(cluster.logOf(far.id).lastIndex(), cluster.logOf(leader.id).lastIndex());
});

test("a command that is no write of keys reaches all followers at once", () => {
  const { cluster, leader, followers, burst, lagOf } = start();
  burst(3);

  const body = encodeCompactionRequest(new Writer(), { revision: 2, physical: false });
  leader.service.propose(CommandKind.compact, body, { onOutcome() {}, onRejected: assert.fail });
  cluster.settleCounting();
  assert.deepEqual(followers.map(lagOf), [0, 0]);
});

test("a follower's hash includes deferred writes, or is local if the leader is unreachable", () => {
  for (const isCut of [false, true]) {
    const { cluster, far, burst } = start();
    burst(3);
    if (isCut) cluster.cut.add(far.id);

    let revision = 0;
    far.service.hashKv(0, {
      onResult: ({ hashRevision }) => (revision = hashRevision),
      onRejected: assert.fail,
    });
    cluster.settle();
    if (isCut) {
      cluster.tick(2);
      cluster.pass(pauseMsMax);
      cluster.settle();
    }

    assert.equal(revision, isCut ? 2 : 4);
  }
});

test("a follower that stalls delays one write, and is then left out of the quorum", () => {
  const { cluster, leader, near, burst, expire } = start();
  burst(2);

  cluster.cut.add(near.id);
  const result = put(leader, "key", "value");
  cluster.settleCounting();
  assert.equal(kindOf(result), "waiting");

  expire();
  assert.equal(kindOf(result), "put");
  assert.deepEqual(burst(3).slice(1), [2, 2]);
});

test("after a late commit, steady writes go to all voters for a few rounds", (t) => {
  const { cluster, leader, followers, near, burst, expire } = start();
  const saves = followers.map(({ id }) => t.mock.method(cluster.logOf(id), "save").mock);
  const saveCount = (): number => saves.reduce((sum, each) => sum + each.callCount(), 0);

  /** @returns for each put, the number of followers that wrote it. */
  const steady = (count: number): number[] =>
    Array.from({ length: count }, () => {
      cluster.pass(deferMsMax);
      const before = saveCount();
      burst(1);
      return saveCount() - before;
    });

  steady(steadyRoundsMin + 2);

  cluster.cut.add(near.id);
  const result = put(leader, "key", "value");
  cluster.settleCounting();
  assert.equal(kindOf(result), "waiting");

  expire();
  assert.equal(kindOf(result), "put");

  cluster.cut.clear();
  assert.deepEqual(steady(broadcastRoundsMax + 2), [2, 2, 2, 2, 1, 1]);
});

test("a request at a follower ends its deferral", () => {
  const requests = [
    (member: Member) => void put(member, "key", "value"),
    (member: Member) => member.service.readIndex({ onReady: () => {}, onRejected: assert.fail }),
    (member: Member) => assert.equal(member.service.state.revision, 2),
  ];

  for (const request of requests) {
    const { cluster, far, burst, lagOf } = start();
    burst(3);
    assert.equal(lagOf(far), 2);

    request(far);
    cluster.settleCounting();
    assert.ok(far.internals.isIdle, "the request has completed");

    burst(2);
    assert.equal(lagOf(far), 0);
  }
});

test("the watchers of a follower receive events at once", () => {
  const { cluster, far, burst } = start();
  const { revisions } = watchAll(far, 1);
  burst(3);
  assert.deepEqual(revisions, [2, 3, 4]);

  for (let tick = 0; tick < 30; tick++) {
    cluster.tick(1);
    burst(3);
    assert.equal(revisions.length, 6 + 3 * tick);
  }
});

test("a leadership transfer does not wait for deferred entries", () => {
  const { cluster, leader, far, burst } = start();
  burst(3);
  leader.service.transferLeadership(far.id, { onResult: () => {}, onRejected: assert.fail });
  cluster.settleCounting();
  assert.equal(cluster.leader(), far);
});
