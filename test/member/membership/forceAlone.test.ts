// --force-new-cluster: one member continues alone with its entire log.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberId } from "../../../src/base/brand.ts";
import { NotForcedError, recordedMembers } from "../../../src/member/membership/forceAlone.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import {
  addLearner,
  addVoter,
  change,
  followerOf,
  listOf,
  memberId,
  put,
  started,
} from "./changeSupport.ts";

/** All are gone; `id` comes back alone. */
function force(cluster: LocalCluster, id: MemberId): void {
  for (const other of cluster.ids) cluster.crash(other);
  cluster.start(id, { forceAlone: true });
  cluster.tick(30);
}

function assertAlone(cluster: LocalCluster, id: MemberId): void {
  const member = cluster.member(id);
  assert.equal(member.service.status().role, "leader");
  assert.equal(listOf(member.service.members()), `m${id}`);

  const result = put(member, "after");
  cluster.settle();
  assert.equal(result.text, "done");
}

test("a follower forced into a new cluster keeps all acknowledged writes and removes the other members", () => {
  const cluster = started(3, 1);
  const { id } = followerOf(cluster);
  const results = Array.from({ length: 5 }, (_, i) => put(cluster.leader(), `k${i}`));
  // It holds the entries and has not heard yet that they are committed.
  cluster.settle();
  assert.deepEqual(new Set(results.map(({ text }) => text)), new Set(["done"]));

  force(cluster, id);
  assertAlone(cluster, id);
  assert.equal(cluster.member(id).internals.applier.store.liveKeyCount, results.length + 1);
  for (const other of cluster.ids.filter((one) => one !== id)) {
    assert.equal(cluster.member(id).internals.directory.determineListing(other, 0), "removed");
  }
});

test("a force that removes a voter continues above the revisions that the survivor has missed", () => {
  const cluster = started(3, 1);
  const { id } = followerOf(cluster);
  cluster.crash(id);
  for (let i = 0; i < 5; i++) put(cluster.leader(), `discarded${i}`);
  cluster.settle();
  const seen = cluster.leader().service.status().revision;

  force(cluster, id);
  const { store } = cluster.member(id).internals.applier;
  const raised = store.revision;
  assert.ok(raised > seen, `${raised} follows ${seen}`);
  assert.equal(store.compactedRevision, raised);

  cluster.crash(id);
  cluster.start(id);
  cluster.tick(30);
  change(cluster.member(id), addVoter(7));
  cluster.settle();
  cluster.join(memberId(7));
  cluster.tick(30);
  for (const one of [id, memberId(7)]) {
    assert.equal(cluster.member(one).service.status().revision, raised, `m${one}`);
  }
});

test("a force that removes only learners keeps the history, and connects to none of them", () => {
  const cluster = started(1, 1);
  const id = memberId(1);
  change(cluster.leader(), addLearner(2));
  put(cluster.leader(), "key");
  cluster.tick(30);
  const { revision } = cluster.member(id).service.status();
  cluster.crash(id);

  const { directory, applier } = cluster.start(id, { forceAlone: true }).internals;
  assert.equal(directory.list().length, 2, "the removal is not applied yet");
  assert.deepEqual(
    directory.links().map((link) => link.id),
    [id],
  );

  cluster.tick(30);
  assert.equal(applier.revision, revision);
  assert.equal(applier.store.compactedRevision, -1);
  assertAlone(cluster, id);
});

test("the members that a force asks include one that only the log has", () => {
  const cluster = started(3, 3);
  const leader = cluster.leader();
  for (const id of cluster.ids) {
    if (id !== leader.id) cluster.cut.add(id);
  }
  change(leader, addVoter(5));
  cluster.settle();

  const emptyStore = new MemoryEngine({ defer: (run) => run() });
  const ids = recordedMembers(leader.internals.raftLog, emptyStore).map(({ id }) => id);
  assert.deepEqual(new Set(ids), new Set([1, 2, 3, 5].map(memberId)));
});

test("a new cluster can be forced from a learner, or with a membership change in progress", () => {
  const cluster = started(3, 2);
  change(cluster.leader(), addLearner(4));
  cluster.settle();
  cluster.join(memberId(4));
  cluster.tick(10);

  force(cluster, memberId(4));
  assertAlone(cluster, memberId(4));

  const other = started(3, 3);
  const leader = other.leader();
  for (const id of other.ids) {
    if (id !== leader.id) other.cut.add(id);
  }
  change(leader, addVoter(5));
  other.settle();
  other.cut.clear();

  force(other, leader.id);
  assertAlone(other, leader.id);
});

test("a forced cluster can grow again, and forcing it a second time changes nothing", () => {
  const cluster = started(2, 4);
  const id = memberId(1);
  force(cluster, id);
  const { term } = cluster.member(id).service.status();

  cluster.crash(id);
  cluster.start(id, { forceAlone: true });
  cluster.tick(30);
  assertAlone(cluster, id);
  assert.equal(cluster.member(id).service.status().term, term + 1, "one election, no forced term");

  change(cluster.member(id), addVoter(7));
  cluster.settle();
  cluster.join(memberId(7));
  cluster.tick(30);
  for (const one of [id, memberId(7)]) {
    assert.equal(listOf(cluster.member(one).service.members()), "m1 m7");
  }
});

test("a new cluster cannot be forced from a member that was never initialized", () => {
  const cluster = new LocalCluster(3, 5);
  for (const id of cluster.ids) cluster.crash(id);
  const run = (): unknown => cluster.start(memberId(1), { forceAlone: true });
  assert.throws(
    run,
    (error) => error instanceof NotForcedError && /never initialized/.test(error.message),
  );
});

test("an option that was left set does not remove the members that were added since", () => {
  const cluster = started(3, 6);
  const id = memberId(1);
  force(cluster, id);

  const restart = (): void => {
    cluster.crash(id);
    cluster.start(id, { forceAlone: true, wasForced: true });
    cluster.tick(30);
  };

  restart();

  change(cluster.member(id), addVoter(7));
  cluster.settle();
  assert.throws(restart, /the previous start had this flag too/);
});

test("forcing a new cluster gives it a new history ID, unless it has one member already", () => {
  const cluster = started(3, 7);
  const historyId = (id: number): unknown =>
    cluster.member(memberId(id)).service.status().historyId;

  const ids = [historyId(1)];
  for (const id of [1, 2, 1]) {
    force(cluster, memberId(id));
    ids.push(historyId(id));
  }

  assert.equal(new Set(ids).size, 3);
  assert.equal(ids[3], ids[1]);
});
