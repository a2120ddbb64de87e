// What is restored from a backup for a revision or a time, also while its files expire.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openArchive } from "../../src/backup/archive.ts";
import { segmentName } from "../../src/backup/format.ts";
import { trackedKeysMax } from "../../src/backup/restoredFile.ts";
import { start, twoSnapshots } from "./recordingSupport.ts";
import { errLost } from "./scriptedCluster.ts";
import { SteppedBackup } from "./steppedBackup.ts";
import { epochMs } from "./steppedRuntime.ts";

test("each revision and each time is restored with the users of its snapshot", async () => {
  const backup = await twoSnapshots();
  for (const revision of [2, 3, 4, 5, 6]) {
    const found = await backup.restore({ revision });
    assert.deepEqual(
      { revision: found.revision, authRevision: found.authRevision, warnings: found.warnings },
      { revision, authRevision: revision < 4 ? 1 : 2, warnings: "" },
    );
  }

  for (const { ms, revision, authRevision } of [
    { ms: 0, revision: 2, authRevision: 1 },
    { ms: 499, revision: 2, authRevision: 1 },
    { ms: 500, revision: 3, authRevision: 1 },
    { ms: 1_500, revision: 4, authRevision: 1 },
    { ms: 3_499, revision: 4, authRevision: 2 },
    { ms: 5_500, revision: 6, authRevision: 2 },
  ]) {
    const found = await backup.restore({ timeMs: epochMs + ms });
    assert.deepEqual(
      {
        ms: found.timeMs - epochMs,
        revision: found.revision,
        authRevision: found.authRevision,
        warnings: found.warnings,
      },
      { ms, revision, authRevision, warnings: "" },
    );
  }

  for (const [target, error] of [
    [{ revision: 1 }, /revision 1 is not in the backup.\nThe first .* revision 2 .*$/],
    [{ revision: 7 }, /revision 7 is not in the backup.\nThe last .* revision 6 .*$/],
    [{ timeMs: epochMs - 1 }, /2019.* is not in the backup.\nThe first/],
    [{ timeMs: epochMs + 5_501 }, /2020.* is not in the backup.\nThe last/],
    [{ period: 2 }, /--period must be one of 1, but is 2/],
  ] as const) {
    await assert.rejects(backup.restore(target), error);
  }

  const { snapshots, segments, revision } = await backup.verify();
  assert.deepEqual({ snapshots, segments, revision }, { snapshots: 2, segments: 4, revision: 6 });
});

test("a restore can end at any revision or time within a segment", async () => {
  const backup = await start();

  for (const changes of ["b=1", "c=1 d=1", "e=1"]) {
    backup.cluster.write(changes);
    await backup.pass(0.01);
  }
  await backup.stop();

  assert.equal(backup.destination.names("segment").length, 1);
  for (const target of [{ revision: 4 }, { timeMs: epochMs + 510 }, { timeMs: epochMs + 519 }]) {
    assert.equal((await backup.restore(target)).revision, 4);
  }
});

test("revisions that share a time mark are not restored for a time before the last of them", async () => {
  const backup = await start();
  backup.cluster.write("b=1");
  await backup.pass(0.005);
  await backup.record("c=1");

  for (const { ms, revision } of [
    { ms: 504, revision: 2 },
    { ms: 505, revision: 4 },
  ]) {
    assert.equal((await backup.restore({ timeMs: epochMs + ms })).revision, revision);
  }
});

test("restored leases have their latest TTL, or a default if they ended too early", async () => {
  const backup = new SteppedBackup();
  const { leases } = backup.cluster;
  leases.set(2, 20).set(4, 40).set(5, 50).set(6, 66);
  await backup.start();
  leases.set(1, 10).set(3, 30).set(4, 44).set(9, 90).delete(6);

  backup.cluster.write("a=1@3 b=1@1 c=1@4 d=1@5 e=1@6");
  await backup.record("f=1@9 g=1@8");
  leases.delete(3);
  await backup.record("h=1@3");

  const early = await backup.restore({ revision: 3 });
  const late = await backup.restore();
  assert.equal(early.leases, "1:10 2:20 3:30 4:44 5:50 6:66");
  assert.equal(early.warnings, "");
  assert.equal(late.leases, `${early.leases} 8:60 9:90`);
  assert.match(late.warnings, /TTL of 60 s \(1 in this file/);
});

test("a lease that was granted after the snapshot is restored only while it has a key", async () => {
  const backup = await start();
  backup.cluster.leases.set(1, 10).set(2, 20).set(3, 30).set(4, 40);
  await backup.record("b=1@1 c=1@2 d=1@3 e=1@3", "b c=2@4 d=2", "e");

  for (const { revision, leases } of [
    { revision: 3, leases: "1:10 2:20 3:30" },
    { revision: 4, leases: "3:30 4:40" },
    { revision: 5, leases: "4:40" },
  ]) {
    assert.equal((await backup.restore({ revision })).leases, leases);
  }
});

test("a lease is restored if there are too many keys to know whether it still has one", async () => {
  const backup = await start();
  backup.cluster.leases.set(1, 10).set(2, 20).set(3, 30);
  const tracked = Array.from({ length: trackedKeysMax }, (_, i) => `k${i}=1@1`);
  await backup.record(tracked.join(" "), "b=1@2 c=1@3", "c");

  assert.equal((await backup.restore({ revision: 5 })).leases, "1:10 2:20 3:30");
});

test("a failed request for a TTL is reported, and is repeated for the next segment", async () => {
  const backup = await start();
  const { cluster } = backup;
  cluster.leases.set(1, 10);

  cluster.error = errLost;
  cluster.write("b=1@1");
  await backup.pass(0);
  assert.match(backup.log, /connection was lost/);

  cluster.error = undefined;
  await backup.record("c=1", "d=1");
  assert.equal((await backup.restore()).leases, "1:10");
});

test("values that exceed the buffers are restored from segments and snapshots", async () => {
  const backup = await start();
  await backup.record(`b=1 c=${"x".repeat(1_100_000)} d=1`, "e=1");
  assert.equal((await backup.restore()).revision, 4);

  await backup.changeUsers();
  assert.equal((await backup.restore()).authRevision, 2);
});

test("files that expire while they are read are no error, but other missing files are", async () => {
  const backup = await start({ keepSnapshots: 2 });
  await backup.record("b=1");
  const first = await openArchive(backup.destination);
  await backup.changeUsers();
  await backup.record("c=1");
  const second = await openArchive(backup.destination);
  await backup.changeUsers();
  await backup.pass(1);

  assert.equal((await backup.restore({}, backup.cluster, first)).revision, 4);
  assert.equal((await backup.verify(second)).revision, 4);

  backup.destination.files.delete(segmentName(1, 2));
  await assert.rejects(backup.verify(second), { message: /^segment-\S+2 is missing\n.*$/ });
});

test("a restore that starts again after its files expired keeps nothing of the first attempt", async () => {
  const backup = new SteppedBackup();
  const { cluster, destination } = backup;
  // More than a restore buffers.
  cluster.history = [[..."abcdefgh"].map((key) => `${key}=${"x".repeat(256 << 10)}`).join(" ")];
  await backup.start({ keepSnapshots: 2 });
  await backup.record("a=1");
  const archive = await openArchive(destination);
  const [name = ""] = destination.names("snapshot");
  const snapshot = destination.files.get(name) ?? assert.fail();

  // After a compaction, the snapshots are smaller.
  cluster.history[0] = "";
  await backup.changeUsers();
  await backup.changeUsers();
  await backup.pass(1);
  assert.deepEqual(destination.names(segmentName(1, 1)), []);

  // As if the restore had read the snapshot just before its removal.
  destination.files.set(name, snapshot);
  assert.equal((await backup.restore({}, cluster, archive)).revision, 3);
});
