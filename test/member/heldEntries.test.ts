// A follower that has clients but is outside the quorum: when it writes its entries.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Member } from "../../src/member/member.ts";
import { flushRows } from "../../src/member/store/storeWriter.ts";
import { deferMsMax, roundsPerLateCommitMin } from "../../src/member/turn/writeSeries.ts";
import { deferredBytesMax } from "../../src/raft/deferral.ts";
import { LocalCluster, type LocalOptions } from "../support/localCluster.ts";
import { kindOf, put } from "./support.ts";

/** All followers have clients, and a burst is in progress. `far` is outside the quorum. */
function start(members = 3, options: LocalOptions = {}) {
  const cluster = new LocalCluster(members, 1, { ...options, hasTimers: true });
  cluster.tick(100);
  const leader = cluster.leader();
  const followers = [...cluster.members.values()].filter((member) => member !== leader);

  const write = (member: Member, value = "value"): string => {
    const result = put(member, "key", value);
    cluster.settleCounting();
    return kindOf(result);
  };
  const expire = (): void => {
    cluster.pass(deferMsMax);
    cluster.settleCounting();
  };
  const unwrittenOf = ({ id }: Member): number =>
    cluster.logOf(leader.id).lastIndex() - cluster.logOf(id).lastIndex();

  for (const member of [...followers, leader, leader]) assert.equal(write(member), "put");
  const near = followers.find((member) => unwrittenOf(member) === 0);
  const far = followers.find((member) => unwrittenOf(member) > 0);
  assert.ok(near && far);
  return { cluster, leader, followers, near, far, write, expire, unwrittenOf };
}

for (const members of [3, 5]) {
  test(`${members} members: only a majority syncs a round, and all apply it at once`, (t) => {
    const { cluster, leader, followers, write } = start(members);
    const saves = cluster.ids.map((id) => t.mock.method(cluster.logOf(id), "save").mock);
    for (const member of [leader, ...followers]) assert.equal(write(member), "put");

    const synced = saves.flatMap(({ calls }) => calls).filter((call) => call.arguments[1]);
    assert.equal(synced.length / members, (members + 1) / 2);
    assert.equal(new Set(cluster.ids.map((id) => cluster.appliedOf(id))).size, 1);
  });
}

const releases: Record<string, (started: ReturnType<typeof start>) => unknown> = {
  "with the follower's next tick": ({ far }) => far.handle({ kind: "tick" }),
  "with the leader's next heartbeat": ({ leader }) => leader.handle({ kind: "tick" }),
  "when the series ends": ({ expire }) => expire(),
  "at the size limit": ({ leader, write }) => write(leader, "v".repeat(deferredBytesMax)),
  "when the follower stops": ({ far }) => far.handle({ kind: "stop" }),
  "when the follower campaigns": ({ far }) => far.handle({ kind: "campaign" }),
};
for (const [when, release] of Object.entries(releases)) {
  test(`held entries are written ${when}`, () => {
    const started = start();
    release(started);
    started.cluster.settleCounting();
    assert.equal(started.unwrittenOf(started.far), 0);
  });
}

test("held entries are written when a batch of the store waits for them", () => {
  const { cluster, leader, far, unwrittenOf } = start();
  cluster.settle();
  for (let i = 0; i < flushRows; i++) put(leader, String(i), "");
  cluster.settleCounting();
  assert.equal(unwrittenOf(far), 0);
});

test("held entries never fill the leader's window", () => {
  const thresholds = { memoryLimits: { inflightBytes: 4_000 } };
  const { far, write, unwrittenOf } = start(3, { thresholds });
  for (let i = 0; i < 20; i++) {
    assert.equal(write(far, "v".repeat(500)), "put");
    assert.ok(unwrittenOf(far) < 8);
  }
});

test("a follower with a full disk counts its held entries, and holds no further ones", (t) => {
  const { cluster, leader, far, write, unwrittenOf } = start();
  write(leader, "v".repeat(1_000));
  const log = cluster.logOf(far.id);
  t.mock.property(log, "isOutOfSpace", true);
  const hasSpace = t.mock.method(log, "hasSpace", (_bytes: number) => true).mock;

  write(leader);
  assert.ok(Number(hasSpace.calls[0]?.arguments.at(0)) > 1_000);
  assert.equal(unwrittenOf(far), 0);
});

test("a follower that holds entries responds to no write before a majority has it", () => {
  const { cluster, near, far, expire, unwrittenOf } = start();
  cluster.cut.add(near.id);
  const result = put(far, "key", "value");
  cluster.settleCounting();
  assert.equal(kindOf(result), "waiting");

  expire();
  assert.equal(kindOf(result), "put");
  assert.equal(unwrittenOf(far), 0);
});

test("no entries are held while commits are often late", () => {
  const { cluster, leader, followers, write, expire, unwrittenOf } = start();
  for (let i = 0; i < 2; i++) {
    put(leader, "key", "value");
    leader.turn();
    cluster.pass(deferMsMax / 4);
    put(leader, "key", "value");
    leader.turn();
    expire();
  }

  const isHeld = Array.from({ length: 3 * roundsPerLateCommitMin }, () => {
    write(leader);
    return followers.some((member) => unwrittenOf(member) > 0);
  });
  assert.deepEqual(isHeld.slice(0, 4), [false, false, false, false]);
  assert.equal(isHeld.at(-1), true);
});

test("a leadership transfer does not wait for held entries", () => {
  const { cluster, leader, far } = start();
  leader.service.transferLeadership(far.id, { onResult: () => {}, onRejected: assert.fail });
  cluster.settleCounting();
  assert.equal(cluster.leader(), far);
});

test("a follower that loses held entries in a crash needs no log repair", () => {
  const { cluster, leader, far } = start();
  cluster.crash(far.id);
  const restarted = cluster.start(far.id);
  for (let tick = 0; tick < 20; tick++) {
    cluster.tick(1);
    assert.notEqual(restarted.internals.writeObstacle, "log repair");
  }
  assert.equal(cluster.appliedOf(far.id), cluster.appliedOf(leader.id));
});
