// What a running backup stores: segments, snapshots, periods and CAs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openArchive } from "../../src/backup/archive.ts";
import { findOutdatedCas, readBundles } from "../../src/backup/bundles.ts";
import { segmentName } from "../../src/backup/format.ts";
import { recoveredClusterId } from "../../src/backup/lineage.ts";
import { timeText } from "../../src/backup/wallClock.ts";
import { reset, start } from "./recordingSupport.ts";
import { errLost, ScriptedCluster } from "./scriptedCluster.ts";
import type { SteppedBackup } from "./steppedBackup.ts";
import { epochMs } from "./steppedRuntime.ts";

test("an idle backup confirms the time at the idle interval, and when its cluster is lost", async () => {
  const backup = await start();
  const confirmedAfter = async (seconds: number): Promise<number> => {
    await backup.pass(seconds);
    return ((await backup.periods())[0]?.end.confirmedMs ?? 0) - epochMs;
  };

  assert.equal(await confirmedAfter(5), 5_000);
  assert.equal(await confirmedAfter(4), 5_000);
  assert.match(
    (await backup.restore({ timeMs: epochMs + 15_000 })).warnings,
    /complete only up to/,
  );
  await assert.rejects(backup.restore({ timeMs: epochMs + 15_001 }), /not in the backup/);

  assert.equal(await confirmedAfter(2), 10_000);

  backup.cluster.error = errLost;
  assert.equal(await confirmedAfter(1), 11_000);
  await backup.record("b=1");
  assert.equal(await backup.outline(), "2..3");
});

test("a restarted backup continues its period, and knows no exact times for its downtime", async () => {
  const backup = await start();
  await backup.stop();
  await backup.record("b=1", "c=1", "d=1", "e=1");

  await (await backup.start()).pass(3);
  assert.equal(await backup.outline(), "2..6");
  assert.equal((await backup.restore()).revision, 6);

  assert.equal((await backup.restore({ timeMs: epochMs + 3_500 })).revision, 2);
  await assert.rejects(
    backup.restore({ timeMs: epochMs + 3_501 }),
    /stopped or disconnected.* --period 1 --to-revision 2 selects the state before/,
  );
});

test("a stop waits for the acknowledged writes, and reports if it cannot store them", async () => {
  const backup = await start();

  backup.cluster.history.push("b=1");
  const stopped = backup.stop();
  setImmediate(() => backup.cluster.sendFrom(3));
  await stopped;
  assert.equal(await backup.outline(), "2..3");

  const failing = await start();
  failing.cluster.write("b=1");
  failing.destination.fails = () => true;
  await assert.rejects(failing.stop(), /create failed/);
});

const snapshotCauses: Record<string, (backup: SteppedBackup) => unknown> = {
  "users or roles changed": ({ cluster }) => cluster.authRevision++,
  "settings or quotas changed": ({ cluster }) => cluster.configVersion++,
  scheduled: (backup) => backup.pass(15),
  "files are missing": ({ destination }) => destination.files.clear(),
};

for (const [reason, cause] of Object.entries(snapshotCauses)) {
  test(`one snapshot is taken for the reason "${reason}"`, async () => {
    const backup = await start({ snapshotIntervalMs: 20_000 });
    await backup.record("b=1");

    await cause(backup);
    assert.doesNotMatch(backup.log, new RegExp(reason));

    await backup.pass(10);
    assert.equal(await backup.outline(), "2,3..3");
    assert.match(backup.log, new RegExp(reason));
    assert.equal((await backup.restore()).revision, 3);
  });
}

for (const [what, difference] of Object.entries({
  "an earlier revision": { history: ["a=1"] },
  "a future revision": { history: ["a=1", "b=1", "c=1"] },
  "earlier users": { authRevision: 1 },
  "earlier settings": { configVersion: 0 },
})) {
  test(`a snapshot with ${what} is not kept`, async () => {
    const backup = await start();
    const { cluster } = backup;
    await backup.record("b=1");

    cluster.configVersion++;
    cluster.snapshotSender = () => Object.assign(new ScriptedCluster(), cluster, difference);
    await backup.changeUsers();
    assert.equal(await backup.outline(), "2..3");
    assert.match(backup.log, /is behind|future revision/);

    cluster.snapshotSender = () => cluster;
    await backup.pass(2);
    assert.equal(await backup.outline(), "2,3..3");
    assert.equal(backup.destination.names("snapshot").length, 2);
  });
}

test("a snapshot of a cluster that was reset meanwhile does not join the earlier period", async () => {
  const backup = await start();
  backup.cluster.snapshotSender = () =>
    Object.assign(backup.cluster, { history: ["z=1"], historyId: "new" });
  await backup.changeUsers();
  assert.equal(await backup.outline(), "2..2 held 2 | 2..2");
});

for (const { before, after } of [
  { before: 1, after: 0 },
  { before: 0, after: 1 },
  { before: 1, after: 1 },
]) {
  test(`no write is lost or repeated with ${before} directly before a snapshot and ${after} during it`, async () => {
    const backup = await start();
    const { cluster, destination } = backup;

    cluster.snapshotSender = () => {
      if (before) cluster.write("b=1");
      return cluster;
    };
    destination.fails = (step, name) => {
      if (after && step === "create" && name.startsWith("snapshot")) cluster.write("c=1");
      return false;
    };

    await backup.changeUsers();
    await backup.record("d=1");

    assert.equal(await backup.outline(), `2,${2 + before}..${cluster.revision}`);
    assert.equal((await backup.restore()).revision, cluster.revision);
  });
}

for (const failing of ["create", "created"]) {
  for (const kind of ["segment", "manifest", "snapshot"]) {
    test(`nothing is lost if the ${failing === "create" ? "requests" : "responses"} for a ${kind} are lost`, async () => {
      const backup = await start();

      backup.destination.fails = (step, name) => step === failing && name.startsWith(kind);
      await backup.record("b=1", "c=1");
      await backup.changeUsers();

      backup.destination.fails = () => false;
      await backup.pass(2);
      await backup.record("d=1");

      assert.match(backup.log, /failed; retrying/);
      assert.doesNotMatch(backup.log, /standing by/);
      assert.equal(await backup.outline(), "2,4..5");
      assert.equal(backup.destination.names("snapshot").length, 2);
      assert.equal((await backup.verify()).revision, 5);
      assert.equal((await backup.restore({ revision: 3 })).revision, 3);
    });
  }
}

test("a segment that another process has stored is not recorded as this one's", async () => {
  const backup = await start();
  const other = await start();
  await other.record("z=1");
  const name = segmentName(1, 1);
  backup.destination.files.set(name, other.destination.files.get(name) ?? assert.fail());

  await backup.record("b=1");
  await backup.pass(3);
  assert.equal(await backup.outline(), "2..2 | 3..3");
});

test("a compaction of unrecorded revisions starts a period without a hold", async () => {
  const backup = await start();

  Object.assign(backup.cluster, { history: ["a=1", "b=1", "c=1"], compacted: 4 });
  backup.cluster.send({ canceled: true, compact_revision: 4 });
  await backup.pass(2);

  assert.equal(await backup.outline(), "2..2 | 4..4");
  await assert.rejects(
    backup.restore({ revision: 3 }),
    /before it is revision 2 .*\n.*after it is revision 4/,
  );
});

test("another cluster continues a backup only if it was recovered from it, or is named", async () => {
  const rows: readonly { origin?: "recovery" | "drill"; newClusterId?: string; error?: RegExp }[] =
    [
      { error: /backup of another cluster/ },
      { newClusterId: "3", error: /backup of another cluster/ },
      { newClusterId: "2" },
      { origin: "recovery" },
      { origin: "drill", error: /with --drill/ },
    ];

  for (const { origin, newClusterId, error } of rows) {
    const backup = await start();
    await backup.stop();
    const { manifest } = await openArchive(backup.destination);
    backup.cluster.clusterId = origin ? recoveredClusterId(manifest, origin) : 2n;

    await (await backup.start({}, { newClusterId })).pass(30);
    if (error) await assert.rejects(backup.stop(), error);
    assert.equal(await backup.outline(), error ? "2..2" : "2..2 held 2 | 2..2");
  }
});

test("the latest CAs of the recorded cluster are kept, and are verified", async () => {
  const bundle = { clusterId: "1", bytes: Buffer.of(0) };
  const backup = await start({}, { bundleSource: async () => bundle });
  const { destination } = backup;
  await backup.pass(2);
  assert.equal(destination.names("cas").length, 1);

  for (const version of [1, 2, 3, 4]) {
    Object.assign(bundle, { clusterId: version < 4 ? "1" : "2", bytes: Buffer.of(version) });
    await backup.pass(1);
  }
  await backup.changeUsers();
  await backup.pass(1);
  assert.deepEqual(await readBundles(await openArchive(destination), 1), [Buffer.of(3)]);
  assert.equal(destination.names("cas").length, 3);

  const [oldest = "", , newest = ""] = (await backup.periods())[0]?.bundles ?? [];
  destination.files.set(newest, destination.files.get(oldest) ?? assert.fail());
  await assert.rejects(backup.verify(), /cas-.* has the contents of another file/);

  for (const name of destination.names("cas")) destination.files.delete(name);
  await assert.rejects(backup.verify(), /cas-.* is missing/);
});

test("the CAs for an earlier period include those of later ones, which may have more revocations", async () => {
  const bundle = { clusterId: "1", bytes: Buffer.of(1) };
  const backup = await start({}, { bundleSource: async () => bundle });
  await backup.record("b=1", "c=1");

  await reset(backup, "d=1");
  bundle.bytes = Buffer.of(2);
  await backup.pass(2);

  const archive = await openArchive(backup.destination);
  assert.deepEqual(await readBundles(archive, 1), [Buffer.of(1), Buffer.of(2)]);
  assert.deepEqual(await readBundles(archive, 2), [Buffer.of(2)]);
});

test("unchanged CAs are stored again after a snapshot, so that they need no older file or key", async () => {
  const bundle = { clusterId: "1", bytes: Buffer.of(1) };
  const backup = await start({}, { bundleSource: async () => bundle });
  const { destination } = backup;
  await backup.pass(2);
  const older = destination.names("cas");
  assert.equal(older.length, 1);

  await backup.changeUsers();
  await backup.pass(1);
  for (const name of older) destination.files.delete(name);

  assert.deepEqual(await readBundles(await openArchive(destination), 1), [bundle.bytes]);
});

async function findOutdated(backup: SteppedBackup, period = 1) {
  return findOutdatedCas((await openArchive(backup.destination)).manifest, period);
}

test("the fallback source updates the CAs only of a cluster that has them in the backup", async () => {
  const bundle = { clusterId: "1", bytes: Buffer.of(1) };
  const source = async () => bundle;
  const backup = await start({}, { fallbackBundleSource: source });
  const restart = async (options: Parameters<typeof start>[1]): Promise<Uint8Array[]> => {
    await backup.stop();
    bundle.bytes = Buffer.of(bundle.bytes.readUint8() + 1);
    await (await backup.start({}, options)).pass(3);
    return await readBundles(await openArchive(backup.destination), 1);
  };
  const replaceCluster = (clusterId: bigint): void => {
    backup.cluster.clusterId = clusterId;
    bundle.clusterId = clusterId.toString(16);
  };
  await backup.pass(2);
  assert.deepEqual(backup.destination.names("cas"), []);

  assert.deepEqual(await restart({ bundleSource: source }), [Buffer.of(2)]);
  assert.deepEqual(await restart({ fallbackBundleSource: source }), [Buffer.of(3)]);
  assert.equal(await findOutdated(backup), undefined);

  await backup.stop();
  replaceCluster(recoveredClusterId((await openArchive(backup.destination)).manifest));
  assert.deepEqual(await restart({ fallbackBundleSource: source }), [Buffer.of(3), Buffer.of(4)]);

  await backup.stop();
  replaceCluster(2n);
  const unrelated = await restart({ fallbackBundleSource: source, newClusterId: "2" });
  assert.deepEqual(unrelated, [Buffer.of(3), Buffer.of(4)]);
  assert.equal((await backup.periods()).length, 3);
});

test("a backup that does not update its CAs records since when, and still stores writes", async () => {
  const bundleSource = async () => ({ clusterId: "1", bytes: Buffer.of(1) });
  const backup = await start({}, { bundleSource });
  await backup.pass(3);
  await backup.stop();
  const text = `the backup's CAs are outdated: it has the revocations only up to ${timeText(epochMs + 3_000)}`;

  await (await backup.start()).record("b=1", "c=1");
  assert.equal(await backup.outline(), "2..4");
  assert.deepEqual(await findOutdated(backup), { reason: "unavailable", text });

  await reset(backup, "d=1");
  assert.deepEqual(await findOutdated(backup, 1), { reason: "unavailable", text });
  assert.deepEqual(await findOutdated(backup, 2), { reason: "unavailable", text });

  await backup.stop();
  await (await backup.start({}, { fallbackBundleSource: "disabled" })).pass(2);
  assert.deepEqual(await findOutdated(backup), { reason: "disabled", text });

  await backup.stop();
  await (await backup.start({}, { bundleSource })).pass(2);
  assert.equal(await findOutdated(backup), undefined);
});

test("CAs that cannot be read are outdated, unless that is brief or the cluster is lost", async () => {
  let isReadable = true;
  const bundleSource = async () => {
    assert.ok(isReadable, "the CAs are unreadable");
    return { clusterId: "1", bytes: Buffer.of(1) };
  };
  const backup = await start({}, { bundleSource });
  await backup.pass(2);

  isReadable = false;
  await backup.pass(1);
  assert.equal(await findOutdated(backup), undefined);
  await backup.record("b=1", "c=1", "d=1");
  assert.equal(await backup.outline(), "2..5");
  assert.ok((await findOutdated(backup))?.text.endsWith(timeText(epochMs + 2_000)));

  isReadable = true;
  await backup.pass(2);
  assert.equal(await findOutdated(backup), undefined);

  isReadable = false;
  backup.cluster.error = errLost;
  await backup.pass(10);
  assert.equal(await findOutdated(backup), undefined);
});
