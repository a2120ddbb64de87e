// Which files a running backup removes, and which it keeps or holds.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openArchive } from "../../src/backup/archive.ts";
import { segmentName, snapshotName } from "../../src/backup/format.ts";
import { releasePeriod } from "../../src/backup/holds.ts";
import { requireUnambiguousPeriod } from "../../src/backup/restore.ts";
import type { RestoreTarget } from "../../src/backup/restorePoint.ts";
import { reset, start, twoSnapshots } from "./recordingSupport.ts";
import { ScriptedCluster } from "./scriptedCluster.ts";
import type { SteppedBackup } from "./steppedBackup.ts";

async function release({ destination }: SteppedBackup, period: number): Promise<void> {
  await releasePeriod(destination, (await openArchive(destination)).manifest, period);
}

test("retention removes only unneeded files, and the backup is complete before each removal", async () => {
  const backup = await start({ keepSnapshots: 2 });
  const { destination } = backup;
  for (const name of ["notes.txt", snapshotName(1, 1, 1)]) destination.files.set(name, Buffer.of());
  destination.fails = async (step, name) => {
    if (step === "remove" && !name.startsWith("manifest")) await backup.verify();
    return false;
  };

  for (const changes of ["b=1", "c=1"]) {
    await backup.record(changes);
    await backup.changeUsers();
  }
  await backup.pass(1);

  assert.doesNotMatch(backup.log, /failed/);
  assert.equal(await backup.outline(), "3,4..4");
  assert.deepEqual(destination.names("segment"), [segmentName(1, 2)]);
  assert.equal(destination.names("snapshot").length, 2);
  assert.ok(destination.files.has("notes.txt"));
});

for (const [rule, settings] of Object.entries({
  "its age": { keepMs: 30_000, snapshotIntervalMs: 20_000 },
  "a count of two": { keepSnapshots: 2, snapshotIntervalMs: 25_000 },
})) {
  test(`a snapshot expires by ${rule} at the due time, and not before`, async () => {
    const backup = await start(settings);
    await backup.record("b=1");
    await backup.pass(48);
    assert.match(await backup.outline(), /^2,3/);
    await backup.pass(4);
    assert.equal(await backup.outline(), "3,3..3");
  });
}

test("nothing expires while a file of the latest state is missing", async () => {
  const backup = await twoSnapshots();
  const { destination } = backup;
  destination.files.delete(destination.names("snapshot")[1] ?? "");
  destination.fails = (step, name) => step === "create" && name.startsWith("snapshot");

  await (await backup.start({ keepSnapshots: 1, snapshotIntervalMs: 1 })).pass(2);
  assert.equal(await backup.outline(), "2,4..6");
  assert.equal((await backup.restore()).revision, 6);
});

test("a full destination loses a manifest only if retention can then free space", async () => {
  for (const keepSnapshots of [1, 2]) {
    const backup = await twoSnapshots();
    const { destination } = backup;
    const before = destination.names();
    destination.fails = (step, name) =>
      step === "create" && (destination.files.size >= before.length || name.startsWith("snapshot"));

    await (await backup.start({ keepSnapshots, snapshotIntervalMs: 1 })).pass(2);
    if (keepSnapshots === 1) assert.equal(await backup.outline(), "4..6");
    else assert.deepEqual(destination.names(), before);
  }
});

test("the last three manifests stay, and an older one from which the segments lead to the end", async () => {
  const backup = await start();
  const { destination } = backup;
  await backup.record("b=1", "c=1", "d=1", "e=1");
  const count = destination.names("manifest").length;

  destination.fails = (step) => step === "remove";
  await backup.record("f=1", "g=1");
  assert.match(backup.log, /remove failed/);
  assert.equal(await backup.outline(), "2..8");

  destination.fails = () => false;
  await backup.record("h=1");
  assert.deepEqual(
    { before: count, after: destination.names("manifest").length },
    { before: 5, after: 5 },
  );

  for (const name of destination.names("manifest").slice(-3)) {
    destination.files.set(name, Buffer.of(1));
  }
  const { revision, warnings } = await backup.restore();
  assert.equal(revision, 9);
  assert.match(warnings, /manifest-\d+ is damaged/);
  await assert.rejects(backup.verify(), /manifest-\d+ is damaged/);
});

test("a restore requires a period while a held state is higher than the latest one", async () => {
  const backup = await start();
  const check = async (target: RestoreTarget = {}): Promise<void> =>
    requireUnambiguousPeriod((await openArchive(backup.destination)).manifest, target);

  await backup.record("b=1", "c=1");
  await check();

  await reset(backup, "y=1", "y=2");
  await reset(backup, "z=1");
  assert.equal(await backup.outline(), "2..4 held 4 | 3..3 held 3 | 2..2");
  await assert.rejects(
    check(),
    /required.* revision 4: --period 1 selects .* --period 3 the latest/,
  );
  await check({ period: 3 });
  await check({ revision: 4 });

  await reset(backup, "a=1", "b=1", "c=1", "recovered=1");
  await check();
});

test("the state before a reset is held until its release, whatever the retention", async () => {
  const backup = await start({ keepSnapshots: 1, snapshotIntervalMs: 5_000 });
  const { destination } = backup;
  await assert.rejects(release(backup, 1), /has no held period/);

  backup.cluster.write("b=1");
  destination.fails = (step, name) => step === "create" && name.startsWith("snapshot");
  await reset(backup, "y=1");
  await assert.rejects(release(backup, 1), /no later period has a snapshot/);
  const original = new ScriptedCluster("a=1", "b=1");
  assert.match((await backup.restore({}, original)).warnings, /later writes are not recoverable/);

  destination.fails = () => false;
  await backup.pass(1);
  await reset(backup, "z=1");
  await backup.pass(11);

  assert.equal(await backup.outline(), "2..3 held 3 | 2..2 held 2 | 2,2..2");
  assert.match(
    `${destination.files.get(destination.names("manifest").at(-1) ?? "")}`,
    /^{"format":2/,
  );
  assert.match((await backup.restore()).warnings, /may have been reset.*--period 2 selects/);
  await assert.rejects(backup.restore({ revision: 2 }), /occurs in periods 1, 2, 3/);
  await assert.rejects(release(backup, 3), /must be a held period \(1, 2\)/);

  await release(backup, 2);
  await backup.pass(6);
  assert.equal(await backup.outline(), "2..3 held 3 | 2,2..2");
  assert.deepEqual(
    destination.names().filter((name) => name.includes("-000002-")),
    [],
  );
  assert.equal((await backup.restore({ period: 1 }, original)).revision, 3);
});
