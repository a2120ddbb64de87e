// Adding and removing members of an in-process cluster: threads, data, names and restarts.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import test from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { MemberId } from "../../src/base/brand.ts";
import { parseMembers } from "../../src/cluster/joining.ts";
import { Cluster, connect, EtcdError, type MemberNotice } from "../../src/quorlet.ts";
import { memberDirectory } from "../../src/storage/directory/dataDir.ts";
import { stableTiming as timing } from "../support/timing.ts";
import { retryTransient } from "../support/turns.ts";

const namesOf = (cluster: Cluster): string => cluster.members.map(({ name }) => name).join(" ");

test("a cluster on disk grows from one member to three and shrinks to two across a restart", async () => {
  const dataDir = tempDir();
  const notices: MemberNotice[] = [];
  const onMember = (notice: MemberNotice): void => void notices.push(notice);
  const options = { dataDir, onMember, timing };
  const first = await Cluster.start({ ...options, members: 1 });
  const client = first.client();
  await client.put("before", "1");

  const second = await first.addMember();
  // The next change requires that the leader has heard from m2, as this read does.
  await client.get("before");
  const third = await first.addMember({ learner: true });
  assert.equal(namesOf(first), "m1 m2 m3");
  assert.equal((await client.put("after", "2")).header.revision, 3);

  const { members } = await client.memberList();
  assert.deepEqual(members.map(({ peerUrls, isLearner }) => `${peerUrls} ${isLearner}`).sort(), [
    "inproc://m1 false",
    "inproc://m2 false",
    "inproc://m3 true",
  ]);

  await assert.rejects(first.addMember({ learner: true }), (error: unknown) => {
    assert.ok(error instanceof EtcdError);
    assert.match(error.message, /too many learner members/);
    return true;
  });

  await first.removeMember(third.id);
  assert.equal(namesOf(first), "m1 m2");
  assert.ok(notices.some(({ name, kind }) => name === "m3" && kind === "removed"));
  await assert.rejects(third.restart(), { message: "m3 was removed from the cluster" });
  assert.ok(!notices.some(({ kind }) => kind === "failed"), "nobody tried to start it");

  await first.close();
  await assert.rejects(first.member(0).restart(), { message: "the cluster was closed" });

  await using again = await Cluster.start({ dataDir, timing });
  assert.equal(namesOf(again), "m1 m2");
  assert.equal((await again.client().get("after"))?.modRevision, 3);

  const fresh = await again.addMember();
  assert.notEqual(fresh.name, third.name, "a name is not used twice");
  assert.notEqual(fresh.id, second.id);
  assert.ok(existsSync(memberDirectory(dataDir, MemberId(fresh.id))));
});

test("a member list from another process is rejected unless it is entirely valid", () => {
  const good = { clusterId: "a1", members: [{ id: "f", name: "", peerUrls: ["http://a:1"] }] };
  assert.equal(parseMembers(good)?.members[0]?.id, 15n);

  const rows: readonly unknown[] = [
    null,
    [],
    { ...good, clusterId: 7 },
    { ...good, clusterId: "x" },
    { ...good, members: [] },
    { ...good, members: [null] },
    { ...good, members: [{ id: "f", name: "n", peerUrls: [1] }] },
    { ...good, members: [{ id: "f".repeat(17), name: "n", peerUrls: [] }] },
    { ...good, members: [{ id: "f", name: 1, peerUrls: [] }] },
  ];
  for (const row of rows) assert.equal(parseMembers(row), undefined, JSON.stringify(row));
});

test("the membership policy can disable strict checks and promote learners automatically", async () => {
  const changePolicy = { strict: false, promoteLearners: true };
  await using cluster = await Cluster.start({ changePolicy });
  await cluster.member((await cluster.leader()).name === "m3" ? "m2" : "m3").kill();

  const added = await cluster.addMember({ learner: true });
  const client = cluster.client();
  for (let isLearner = true; isLearner;) {
    const { members } = await client.memberList();
    isLearner = members.find(({ id }) => id === added.id)?.isLearner ?? true;
  }
  client.close();
});

test("a member that is partitioned as soon as it was added serves its data", async () => {
  await using cluster = await Cluster.start({ members: 1, timing });
  await cluster.client().put("setting", "value");

  const added = await cluster.addMember({ learner: true });
  cluster.faults.partition(added.name, "m1");
  await cluster.faults.applied();

  await using client = connect(`ws://${added.endpoint}`);
  assert.equal((await client.get("setting", { serializable: true }))?.text(), "value");
});

test("addMember returns although the member cannot catch up", async () => {
  await using cluster = await Cluster.start({ members: 1, timing });

  const adding = cluster.addMember({ learner: true });
  while (cluster.members.length < 2) await new Promise(setImmediate);
  assert.deepEqual(cluster.faults.inForce().down, [], "a member's first start is no fault");
  cluster.faults.fillDisk("m2");

  assert.equal((await adding).name, "m2");
});

test("a member that the cluster lists without a thread starts, and is kept across a restart", async () => {
  const options = { dataDir: tempDir(), timing };
  await using first = await Cluster.start({ ...options, members: 1 });

  // A request of addMember that takes effect after its timeout leaves the same state.
  await first.client().maintenance.addMember(["inproc://m2"]);
  await first.client().put("key", "value", { retryForMs: 30_000, repeatable: true });
  assert.equal(namesOf(first), "m1 m2");
  await first.close();

  await using again = await Cluster.start(options);
  assert.equal(namesOf(again), "m1 m2");
});

test("while the first member is cut off, new clients write, and it can be replaced", async () => {
  await using cluster = await Cluster.start({ timing });
  const { maintenance } = cluster.client();
  await retryTransient(() => maintenance.moveLeader(cluster.member("m1").id), "m1 leads");
  cluster.faults.partition("m1", "m2");
  cluster.faults.partition("m1", "m3");
  await cluster.leader({ except: "m1" });

  await cluster.client().put("first call", "");
  await assert.rejects(cluster.addMember(), { message: /unhealthy cluster/, maybeApplied: false });
  await cluster.removeMember(cluster.member("m1").id);
  await cluster.addMember();
  assert.equal(namesOf(cluster), "m2 m3 m4", "the refused addition has used no name");
});

test("the first write of a new client avoids a paused member", async () => {
  await using cluster = await Cluster.start({ timing });
  const { maintenance } = cluster.client();
  await retryTransient(() => maintenance.moveLeader(cluster.member("m2").id), "m2 leads");
  cluster.faults.pause("m1", 60_000);
  await cluster.faults.applied();

  await cluster.client().put("first call", "");
  assert.equal((await cluster.client().get("first call"))?.version, 1);
});
