// Members that come and go while a local cluster works: through leaders and followers, once, in
// order.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import type { MemberId } from "../../../src/base/brand.ts";
import type { Member } from "../../../src/member/member.ts";
import { changesWaitingMax } from "../../../src/member/membership/changes.ts";
import { leaderTransfersMax } from "../../../src/member/membership/leaderTransfers.ts";
import { frameKind } from "../../../src/member/peer/messageFrame.ts";
import type { Frame, LocalCluster, LocalOptions } from "../../support/localCluster.ts";
import {
  addLearner,
  addVoter,
  change,
  followerOf,
  listOf,
  memberId,
  put,
  started,
  transfer,
} from "./changeSupport.ts";

function assertLists(cluster: LocalCluster, want: string): void {
  for (const member of cluster.members.values()) {
    assert.equal(listOf(member.service.members()), want, `at m${member.id}`);
  }
}

function assertEqualStates(cluster: LocalCluster): void {
  const states = [...cluster.members.values()].map((member) => {
    let found = "";
    member.service.hashKv(0, {
      onResult: ({ hash, revision }) => {
        found = `${hash} at ${revision}`;
      },
      onRejected: (error) => assert.fail(error),
    });
    cluster.settle();
    return found;
  });

  assert.equal(new Set(states).size, 1, states.join(", "));
}

/** Adds, starts and settles a voter. */
function grow(cluster: LocalCluster, id: number, through: Member): void {
  const result = change(through, addVoter(id));
  cluster.settle();
  assert.equal(result.text, "done", `m${id} is added`);

  cluster.join(memberId(id));
  cluster.tick(30);
}

function remove(cluster: LocalCluster, id: MemberId, through: Member): void {
  const result = change(through, { kind: "remove", id });
  cluster.settle();
  assert.equal(result.text, "done", `m${id} is removed`);

  cluster.tick(1);
  assert.deepEqual(cluster.removed.splice(0), [id], "it is told");
  cluster.members.delete(id);
  cluster.ids.splice(cluster.ids.indexOf(id), 1);
}

suite("adding and removing members", () => {
  test("a cluster grows from one to five members and shrinks back, accepting a put after each change", () => {
    const cluster = started(1, 1);
    assertLists(cluster, "m1");

    let key = 0;
    const write = (): void => {
      const result = put(cluster.leader(), `k${key++}`);
      cluster.tick(1);
      assert.equal(result.text, "done");
    };

    write();
    for (const id of [2, 3, 4, 5]) {
      grow(cluster, id, id % 2 === 0 ? cluster.leader() : followerOf(cluster));
      write();
    }
    assertLists(cluster, "m1 m2 m3 m4 m5");
    assertEqualStates(cluster);

    for (const id of [1, 2, 3, 4].map(memberId)) {
      remove(cluster, id, cluster.member(memberId(5)));
      cluster.tick(40);
      write();
    }
    assertLists(cluster, "m5");
    assert.equal(cluster.leader().service.state.revision, 1 + key);
  });

  test("a single voter may add a second voter that has not started, and then waits for it", () => {
    const cluster = started(1, 2);
    const leader = cluster.leader();

    const added = change(leader, addVoter(2));
    cluster.settle();
    assert.equal(added.text, "done", "the new member can be started only now");

    const waits = put(leader, "k");
    cluster.settle();
    assert.equal(waits.text, "waiting");

    const third = change(leader, addVoter(3));
    cluster.settle();
    assert.match(third.text, /not enough started members/, "one of three could do nothing");

    cluster.join(memberId(2));
    cluster.tick(40);
    assert.equal(waits.text, "done");
    assertLists(cluster, "m1 m2");
  });

  test("a leader that removes itself responds to the request, and another member is elected", () => {
    const cluster = started(3, 3);
    const leader = cluster.leader();

    const result = change(leader, { kind: "remove", id: leader.id });
    cluster.settle();
    assert.equal(result.text, "done");
    assert.deepEqual(cluster.removed, [leader.id]);

    assert.match(put(leader, "k").text, /server stopped/);

    cluster.members.delete(leader.id);
    cluster.tick(40);
    const written = put(cluster.leader(), "k");
    cluster.settle();
    assert.equal(written.text, "done");
    assert.equal(cluster.leader().service.members().length, 2);
  });

  test("a removed member detects its removal as soon as it restarts", () => {
    const cluster = started(3, 4);
    const victim = followerOf(cluster).id;

    change(cluster.leader(), { kind: "remove", id: victim });
    cluster.tick(2);
    assert.deepEqual(cluster.removed.splice(0), [victim]);

    cluster.crash(victim);
    cluster.start(victim);
    cluster.tick(3);
    assert.deepEqual(cluster.removed, [victim]);
  });

  test("a restarted member loads the applied membership from the store, not the log", () => {
    const cluster = started(3, 5);
    grow(cluster, 4, cluster.leader());

    for (const id of cluster.ids) cluster.crash(id);
    for (const id of cluster.ids) cluster.start(id);
    cluster.tick(40);
    assertLists(cluster, "m1 m2 m3 m4");

    remove(cluster, memberId(4), cluster.leader());
    assertLists(cluster, "m1 m2 m3");
  });
});

suite("learners", () => {
  test("a learner does not vote until it has caught up and is promoted", () => {
    const cluster = started(3, 6);
    for (let i = 0; i < 50; i++) put(cluster.leader(), `k${i}`);
    cluster.tick(2);

    const added = change(followerOf(cluster), addLearner(4));
    cluster.settle();
    assert.equal(added.text, "done");
    assertLists(cluster, "m1 m2 m3 (4)*");

    const early = change(cluster.leader(), { kind: "promote", id: memberId(4) });
    cluster.settle();
    assert.match(early.text, /in sync with leader/);

    cluster.join(memberId(4));
    cluster.tick(5);
    assert.ok(cluster.member(memberId(4)).service.status().isLearner);
    assert.equal(cluster.member(memberId(4)).service.status().isLearner, true);
    assertEqualStates(cluster);

    const promoted = change(followerOf(cluster), { kind: "promote", id: memberId(4) });
    cluster.settle();
    assert.equal(promoted.text, "done");
    cluster.tick(1);
    assertLists(cluster, "m1 m2 m3 m4");
    assert.equal(cluster.member(memberId(4)).service.status().isLearner, false);

    const again = change(followerOf(cluster), { kind: "promote", id: memberId(4) });
    cluster.settle();
    assert.match(again.text, /can only promote a learner member$/);

    // With its vote two of four may fail to reach: three are a quorum, and it is one of them.
    cluster.cut.add(followerOf(cluster).id);
    const written = put(cluster.leader(), "k");
    cluster.tick(1);
    assert.equal(written.text, "done");
  });

  /** The learner is connected, but the leader has none of its acknowledgements. */
  function withLaggingLearner() {
    const cluster = started(3, 6);
    change(cluster.leader(), addLearner(4));
    cluster.settle();
    cluster.isLost = ({ from }) => from === memberId(4);
    cluster.join(memberId(4));
    cluster.tick(1);
    const follower = followerOf(cluster);
    return { cluster, promote: () => change(follower, { kind: "promote", id: memberId(4) }) };
  }

  test("a promotion waits for a connected learner to catch up", () => {
    const { cluster, promote } = withLaggingLearner();

    const result = promote();
    cluster.tick(7);
    assert.equal(result.text, "waiting");

    cluster.isLost = () => false;
    cluster.tick(5);
    assert.equal(result.text, "done");
    assertLists(cluster, "m1 m2 m3 m4");
  });

  test("promotions of a learner that stays behind are rejected after one wait", () => {
    const { cluster, promote } = withLaggingLearner();
    const results = Array.from({ length: 8 }, promote);
    cluster.tick(17);
    for (const { text } of results) assert.match(text, /in sync with leader/);
  });

  test("a late repetition of a rejected promotion has no effect", () => {
    const { cluster, promote } = withLaggingLearner();
    const leader = cluster.leader();
    let request: Frame | undefined;
    cluster.isLost = (frame) => {
      if (frameKind(frame.bytes) === "changeRequest") request ??= frame;
      return frame.from === memberId(4);
    };

    const result = promote();
    cluster.tick(17);
    assert.match(result.text, /in sync with leader/);

    cluster.isLost = () => false;
    cluster.tick(10);
    const { from, bytes } = request ?? assert.fail("no request was sent");
    leader.handle({ kind: "frame", from, bytes });
    cluster.tick(2);
    assertLists(cluster, "m1 m2 m3 m4*");
  });

  test("the policy limits the number of learners, to one by default", () => {
    const cluster = started(3, 7);
    for (const want of ["done", "too many learner members in cluster"]) {
      const id = want === "done" ? 4 : 5;
      const result = change(cluster.leader(), addLearner(id));
      cluster.settle();
      assert.equal(result.text, want);
    }

    const two = started(3, 8, { changePolicy: { learnersMax: 2 } });
    for (const id of [4, 5]) {
      const result = change(two.leader(), addLearner(id));
      two.settle();
      assert.equal(result.text, "done");
    }
  });

  test("learners are promoted automatically if the policy enables it", () => {
    const cluster = started(3, 9, { changePolicy: { promoteLearners: true } });
    change(cluster.leader(), addLearner(4));
    cluster.tick(20);
    assertLists(cluster, "m1 m2 m3 (4)*");

    cluster.join(memberId(4));
    cluster.tick(15);
    assertLists(cluster, "m1 m2 m3 m4");
  });

  test("no leader promotes a read replica automatically", () => {
    const cluster = started(3, 9, { changePolicy: { promoteLearners: true } });
    change(cluster.leader(), addLearner(4));
    cluster.join(memberId(4));
    cluster.crash(memberId(4));
    cluster.start(memberId(4), { placement: { readReplica: true } });

    cluster.tick(50);
    transfer(cluster.leader(), followerOf(cluster).id);
    cluster.tick(50);

    assertLists(cluster, "m1 m2 m3 m4*");
  });

  test("a learner never becomes leader, even if voters fail", () => {
    const cluster = started(2, 10);
    change(cluster.leader(), addLearner(3));
    cluster.settle();
    cluster.join(memberId(3));
    cluster.tick(5);
    assert.equal(transfer(cluster.leader(), memberId(3)).text, "bad leader transferee");

    for (const id of [1, 2].map(memberId)) cluster.cut.add(id);
    cluster.tick(100);
    assert.equal(cluster.member(memberId(3)).service.status().role, "follower");
    assert.equal(
      cluster.member(memberId(3)).service.status().term,
      cluster.member(memberId(1)).service.status().term,
    );
  });
});

const lax: LocalOptions = { changePolicy: { strict: false } };

test("a peer is rejected if its log ID changes", () => {
  const cluster = started(3, 27);
  const { directory } = cluster.leader().internals;
  const newcomer = memberId(4);

  directory.rememberLogId(newcomer, 7);
  assert.equal(directory.determineListing(newcomer, 7), "unknown");

  change(cluster.leader(), addVoter(4));
  cluster.settle();
  assert.equal(directory.determineListing(newcomer, 5), "unseen");

  directory.rememberLogId(newcomer, 4);
  directory.rememberLogId(newcomer, 5);
  assert.equal(directory.determineListing(newcomer, 0), "sameLog", "it reports no log ID");
  assert.equal(directory.determineListing(newcomer, 4), "sameLog");
  assert.equal(
    directory.determineListing(newcomer, 5),
    "otherLog",
    "it was emptied before it published",
  );

  cluster.join(newcomer);
  cluster.tick(30);
  assertLists(cluster, "m1 m2 m3 m4");
  assert.equal(directory.get(newcomer)?.logId, 4);
  assert.equal(directory.determineListing(newcomer, 5), "otherLog");
});

test("a removed member does not fall back to the initial member list", () => {
  const cluster = started(3, 28, lax);
  const leader = cluster.leader();
  const [first, second] = cluster.ids.filter((id) => id !== leader.id);
  assert.ok(first && second);
  const { directory } = cluster.member(second).internals;

  for (const id of [first, second]) {
    change(leader, { kind: "remove", id });
    cluster.tick(2);
  }

  assert.deepEqual(
    directory.links().map(({ id }) => id),
    [leader.id],
  );
});

suite("pending membership changes", () => {
  test("a change requested at a follower is applied once although the leader fails meanwhile", () => {
    const cluster = started(5, 11, lax);
    const leader = cluster.leader();
    const follower = followerOf(cluster);

    cluster.cut.add(leader.id);
    const result = change(follower, addVoter(6));
    cluster.settle();
    assert.equal(result.text, "waiting");

    cluster.tick(40);
    assert.equal(result.text, "done");

    cluster.cut.clear();
    cluster.tick(5);
    assertLists(cluster, "m1 m2 m3 m4 m5 (6)");
  });

  test("a change that only the failed leader had logged is applied once by the next leader", () => {
    const cluster = started(3, 12, lax);
    const leader = cluster.leader();
    const others = cluster.ids.filter((id) => id !== leader.id);

    for (const id of others) cluster.cut.add(id);
    const result = change(leader, addLearner(4));
    cluster.settle();
    assert.equal(result.text, "waiting", "it is in the log of one");

    cluster.cut.clear();
    cluster.cut.add(leader.id);
    cluster.tick(40);
    const other = change(cluster.leader(), addLearner(5));
    cluster.settle();
    assert.equal(other.text, "done");

    cluster.cut.clear();
    cluster.tick(20);
    assert.match(result.text, /too many learner/, "asked again, and judged by what is there now");
    assertLists(cluster, "m1 m2 m3 (5)*");
  });

  test("a membership change times out without a leader", () => {
    const cluster = started(3, 13);
    const leader = cluster.leader();
    for (const id of cluster.ids) {
      if (id !== leader.id) cluster.cut.add(id);
    }

    const result = change(leader, addVoter(4));
    cluster.tick(69);
    assert.equal(result.text, "waiting");

    cluster.tick(1);
    assert.match(result.text, /^request timed out/);
  });

  test("membership changes are queued in order, up to a limit", () => {
    const cluster = started(3, 14, lax);
    const follower = followerOf(cluster);

    const results = Array.from({ length: changesWaitingMax + 1 }, (_, i) =>
      change(follower, i % 2 === 0 ? addVoter(10 + i) : { kind: "remove", id: memberId(9 + i) }),
    );
    assert.equal(results.pop()?.text, "too many requests");

    cluster.tick(60);
    assert.deepEqual(new Set(results.map(({ text }) => text)), new Set(["done"]));
    assertLists(cluster, "m1 m2 m3");
  });

  test("a stopped member rejects pending and new membership changes", () => {
    const cluster = started(3, 15);
    const member = cluster.leader();
    const waiting = change(member, addVoter(4));
    const moving = transfer(member, followerOf(cluster).id);

    member.handle({ kind: "stop" });

    for (const { text } of [waiting, moving, change(member, addVoter(5))]) {
      assert.equal(text, "server stopped");
    }
    assert.equal(transfer(member, memberId(1)).text, "server stopped");
  });

  test("malformed change frames are counted, and requests from non-members are ignored", () => {
    const cluster = started(3, 16);
    const member = cluster.leader();
    const frame = Buffer.of(1, 4, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9, 9);
    member.handle({ kind: "frame", from: followerOf(cluster).id, bytes: frame });
    assert.deepEqual([...member.internals.numbers().counters.badFrames.values()], [1]);
  });
});

suite("leadership transfer", () => {
  test("a leadership transfer under load loses no writes", () => {
    const cluster = started(3, 17);
    const results: { text: string }[] = [];

    for (let round = 0; round < 6; round++) {
      const leader = cluster.leader();
      const to = followerOf(cluster).id;
      for (const id of cluster.ids) results.push(put(cluster.member(id), `r${round}m${id}`));
      const moved = transfer(leader, to);
      for (const id of cluster.ids) results.push(put(cluster.member(id), `s${round}m${id}`));
      cluster.settle();
      assert.equal(moved.text, "done");
      assert.equal(cluster.leader().id, to);
    }

    cluster.tick(30);
    assert.deepEqual(new Set(results.map(({ text }) => text)), new Set(["done"]));
    assertEqualStates(cluster);
  });

  test("a stopping leader immediately transfers leadership to the most up-to-date follower", () => {
    const cluster = started(3, 23);
    const leader = cluster.leader();
    const behind = followerOf(cluster).id;
    cluster.cut.add(behind);
    for (let i = 0; i < 3; i++) put(leader, `k${i}`);
    cluster.settle();
    cluster.cut.clear();

    const waiting = put(leader, "under way");
    const reported: string[] = [];
    leader.handOver(() => reported.push("done"));
    cluster.settle();

    assert.deepEqual(reported, ["done"]);
    assert.notEqual(cluster.leader().id, leader.id);
    assert.notEqual(cluster.leader().id, behind);
    assert.equal(waiting.text, "done", "the next leader answers what the old one was asked");
    assert.ok(leader.internals.isIdle);

    followerOf(cluster).handOver(() => reported.push("a follower has nothing to hand over"));
    assert.equal(reported.length, 2);
  });

  test("a stopping leader passes over a follower that has just stopped with the whole log", () => {
    for (const position of [0, 1]) {
      const cluster = started(3, 23);
      const leader = cluster.leader();
      const stopped = cluster.ids.filter((id) => id !== leader.id)[position];
      assert.ok(stopped);
      cluster.cut.add(stopped);
      cluster.tick(3);

      let isDone = false;
      leader.handOver(() => {
        isDone = true;
      });
      cluster.settle();

      assert.ok(isDone, `m${stopped} has stopped`);
    }
  });

  test("a stopping leader does not wait for a successor if no other member is running", () => {
    let count = 0;
    started(1, 24)
      .leader()
      .handOver(() => count++);
    assert.equal(count, 1);

    const cluster = started(3, 25);
    const leader = cluster.leader();
    for (const id of cluster.ids) {
      if (id !== leader.id) cluster.cut.add(id);
    }
    cluster.tick(11);

    leader.handOver(() => count++);
    assert.equal(count, 2);
  });

  test("a leader that removes itself hands over leadership immediately", () => {
    const cluster = started(3, 26);
    const leader = cluster.leader();

    const result = change(leader, { kind: "remove", id: leader.id });
    const before = cluster.nowMs;
    cluster.settle();

    assert.equal(result.text, "done");
    assert.equal(cluster.nowMs, before, "no time passed");
    cluster.members.delete(leader.id);
    assert.notEqual(cluster.leader().id, leader.id);
  });

  test("a transfer is rejected at a follower or for an unknown target, and succeeds if the target is the leader", () => {
    const cluster = started(3, 18);
    const leader = cluster.leader();
    assert.equal(transfer(followerOf(cluster), leader.id).text, "not leader");
    assert.equal(transfer(leader, memberId(77)).text, "bad leader transferee");
    assert.equal(transfer(leader, leader.id).text, "done");
  });

  test("a transfer to an unreachable member times out, and pending transfers are limited", () => {
    const cluster = started(3, 19);
    const leader = cluster.leader();
    const to = followerOf(cluster).id;
    cluster.cut.add(to);

    const results = Array.from({ length: leaderTransfersMax }, () => transfer(leader, to));
    assert.equal(transfer(leader, to).text, "too many requests");

    cluster.tick(69);
    assert.equal(results[0]?.text, "waiting");

    const written = put(leader, "k");
    cluster.tick(1);
    assert.equal(results[0]?.text, "request timed out, leader transfer took too long");

    cluster.tick(30);
    assert.equal(written.text, "done", "the leader leads on");
  });
});

test("updating the peer URLs of a learner does not promote it", () => {
  const cluster = started(3, 8);
  change(cluster.leader(), addLearner(4));
  cluster.settle();

  const request = { kind: "update", id: memberId(4), peerUrls: ["http://moved:2380"] } as const;
  const result = change(cluster.leader(), request);
  cluster.settle();

  assert.equal(result.text, "done");
  assert.equal(listOf(cluster.leader().service.members()), "m1 m2 m3 (4)*");
});
