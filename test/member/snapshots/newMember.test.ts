// How a new member receives the cluster's data while the leader's log is still complete.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { frameKind } from "../../../src/member/peer/messageFrame.ts";
import { stalledTicksMax } from "../../../src/member/snapshots/snapshotSender.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { addLearner, addVoter, change } from "../membership/changeSupport.ts";
import { assertEqualStates, kindOf, put } from "../support.ts";

const mebibyte = 1 << 20;

function putMebibytes(cluster: LocalCluster, count: number): void {
  for (let i = 0; i < count; i++) {
    put(cluster.leader(), `k${i}`, new Uint8Array(mebibyte));
    cluster.tick(1);
  }
}

function newCluster({ members, mebibytes }: { members: number; mebibytes: number }): LocalCluster {
  const cluster = new LocalCluster(members);
  cluster.tick(30);
  putMebibytes(cluster, mebibytes);
  return cluster;
}

/** Runs the cluster until all members have the same state. @returns whether a snapshot was sent. */
function catchUp(cluster: LocalCluster): boolean {
  let hasOffer = false;
  cluster.isLost = ({ bytes }) => {
    hasOffer ||= frameKind(bytes) === "snapshotOffer";
    return false;
  };

  cluster.tick(60);
  assert.equal(cluster.logOf(cluster.leader().id).firstIndex(), 1);
  assertEqualStates(cluster);
  return hasOffer;
}

function addMember(cluster: LocalCluster, request: typeof addVoter = addVoter): void {
  const id = cluster.ids.length + 1;
  change(cluster.leader(), request(id));
  cluster.settle();
  cluster.join(MemberId(BigInt(id)));
}

test("a new member applies a short log", () => {
  const cluster = newCluster({ members: 3, mebibytes: 3 });
  addMember(cluster);
  assert.equal(catchUp(cluster), false);
});

for (const members of [1, 3]) {
  test(`a new member of a cluster of ${members} receives a snapshot instead of a long log`, () => {
    const cluster = newCluster({ members, mebibytes: 5 });
    addMember(cluster);
    assert.equal(catchUp(cluster), true);
  });
}

test("a new learner receives a snapshot instead of a long log", () => {
  const cluster = newCluster({ members: 3, mebibytes: 5 });
  addMember(cluster, addLearner);
  assert.equal(catchUp(cluster), true);
});

test("an initial member that starts late completes the quorum after its snapshot", () => {
  const cluster = new LocalCluster(3);
  const late = MemberId(3n);
  cluster.crash(late);
  cluster.tick(30);
  putMebibytes(cluster, 5);

  const leader = cluster.leader();
  const other = cluster.ids.find((id) => id !== leader.id && id !== late) ?? assert.fail();
  cluster.crash(other);
  const result = put(leader, "key", "value");
  cluster.settle();

  cluster.start(late);
  cluster.tick(10);
  assert.equal(kindOf(result), "put");
  assert.ok(cluster.logOf(late).firstIndex() > 1);
});

test("the next leader sends a snapshot to a new member whose transfer was interrupted", () => {
  const cluster = newCluster({ members: 3, mebibytes: 5 });
  const { id } = cluster.leader();
  cluster.isLost = ({ bytes }) => frameKind(bytes) === "snapshotEnd";
  addMember(cluster, addLearner);
  cluster.tick(5);
  assert.equal(cluster.logOf(MemberId(4n)).lastIndex(), 0);

  cluster.crash(id);
  cluster.tick(30);
  assert.notEqual(cluster.leader().id, id);

  cluster.start(id);
  catchUp(cluster);
  assert.ok(cluster.logOf(MemberId(4n)).firstIndex() > 1);
});

test("a new member receives the log if the transfer of its snapshot fails", () => {
  const cluster = newCluster({ members: 3, mebibytes: 5 });
  cluster.isLost = ({ bytes }) => frameKind(bytes) === "snapshotChunk";
  addMember(cluster);

  cluster.tick(stalledTicksMax + 60);
  assertEqualStates(cluster);
});

test("a leader also counts the entries from before its restart", () => {
  const cluster = newCluster({ members: 1, mebibytes: 5 });
  const { id } = cluster.leader();
  cluster.crash(id);
  cluster.start(id);
  cluster.tick(30);

  addMember(cluster);
  assert.equal(catchUp(cluster), true);
});

test("a member that has the start of a long log receives the rest as entries", () => {
  const cluster = newCluster({ members: 3, mebibytes: 0 });
  const follower = cluster.ids.find((id) => id !== cluster.leader().id) ?? assert.fail();
  cluster.crash(follower);
  putMebibytes(cluster, 5);

  cluster.start(follower);
  assert.equal(catchUp(cluster), false);
});
