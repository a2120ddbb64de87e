// What a running backup stores, keeps and removes, and what can then be restored.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openArchive } from "../../src/backup/archive.ts";
import { readBundles } from "../../src/backup/bundles.ts";
import { decodeFile, encodeFile, segmentName, snapshotName } from "../../src/backup/format.ts";
import { releasePeriod } from "../../src/backup/holds.ts";
import { recoveredClusterId } from "../../src/backup/lineage.ts";
import { errLost, ScriptedCluster } from "./scriptedCluster.ts";
import { SteppedBackup } from "./steppedBackup.ts";
import { epochMs } from "./steppedRuntime.ts";

// A flush waits for the watch for one real second, which a busy machine can exceed.
AbortSignal.timeout = () => new AbortController().signal;

const start: SteppedBackup["start"] = (...settings) => new SteppedBackup().start(...settings);

/**
 * Revision 2 is in a snapshot, 3 and 4 are in segments 1 and 2, 4 is in a snapshot, and 5 and 6
 * follow.
 */
async function twoSnapshots(): Promise<SteppedBackup> {
  const backup = await start();
  await backup.record("b=1 c=1", "a b=2");
  await backup.changeUsers();
  await backup.record("d=1", "d");
  await backup.stop();
  assert.equal(await backup.outline(), "2,4..6");
  return backup;
}

async function reset(backup: SteppedBackup, ...history: string[]): Promise<void> {
  Object.assign(backup.cluster, { history, historyId: `${backup.cluster.historyId}+` });
  backup.cluster.disconnect();
  await backup.pass(2);
}

async function release({ destination }: SteppedBackup, period: number): Promise<void> {
  await releasePeriod(destination, (await openArchive(destination)).manifest, period);
}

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

  const { revision, warnings } = await backup.restore({ timeMs: epochMs + 2_500 });
  assert.equal(revision, 2);
  assert.match(warnings, /stopped or disconnected/);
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

test("values that exceed the buffers are restored from segments and snapshots", async () => {
  const backup = await start();
  await backup.record(`b=1 c=${"x".repeat(1_100_000)} d=1`, "e=1");
  assert.equal((await backup.restore()).revision, 4);

  await backup.changeUsers();
  assert.equal((await backup.restore()).authRevision, 2);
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

test("verify names each missing or damaged file, and the last revision before it", async () => {
  const backup = await twoSnapshots();
  const { files } = backup.destination;
  // Four segments, then two snapshots.
  const revisions = [2, 3, 4, 5, undefined, 4];

  for (const [at, name] of backup.destination.names("s").entries()) {
    const intact = files.get(name) ?? assert.fail();
    const last = revisions[at] ? `The last .* revision ${revisions[at]} ` : "No earlier";
    const message = new RegExp(`^${name} is .*\n${last}.*$`);

    files.delete(name);
    await assert.rejects(backup.verify(), { message });

    // In a snapshot, this byte is part of a time that gzip does not check.
    files.set(name, Buffer.from(intact).fill(7, 4, 5));
    await assert.rejects(backup.verify(), { message });

    if (at === 2 || at === 3) await assert.rejects(backup.restore(), { message });
    else assert.equal((await backup.restore()).revision, 6);
    files.set(name, intact);
  }
});

test("verify checks the files of earlier periods", async () => {
  const backup = await start();
  await backup.record("b=1");
  await reset(backup, "c=1");
  assert.equal(await backup.outline(), "2..3 held 3 | 2..2");

  backup.destination.files.delete(segmentName(1, 1));
  await assert.rejects(backup.verify(), new RegExp(`${segmentName(1, 1)} is missing`));
});

test("a backup without its manifests is not taken for an empty destination", async () => {
  const backup = await twoSnapshots();
  const { destination } = backup;
  for (const name of destination.names("manifest")) destination.files.delete(name);
  const files = new Map(destination.files);

  await backup.start();
  await assert.rejects(backup.stop(), /contains backup files, but its manifest.* are missing/);
  assert.deepEqual(destination.files, files);
});

test("a backup whose newest manifest is damaged is continued", async () => {
  const backup = await twoSnapshots();
  const { destination } = backup;
  destination.files.set(destination.names("manifest").at(-1) ?? "", Buffer.of(1));

  await (await backup.start()).pass(30);
  await backup.record("e=1");
  await backup.stop();
  assert.equal((await backup.verify()).revision, 7);
});

test("an intact segment of another backup, period or revision is rejected", async () => {
  const backup = await twoSnapshots();
  const { files } = backup.destination;
  const name = segmentName(1, 2);
  const { header, body } = decodeFile<object>(name, files.get(name) ?? assert.fail());

  for (const [change, error] of [
    [{ backupId: "other" }, /belongs to another backup/],
    [{ period: 2 }, /has the contents of/],
    [{ firstRevision: 5 }, /lacks revision 4/],
    [{ format: 3 }, /format version 3/],
  ] as const) {
    files.set(name, Buffer.concat(encodeFile({ ...header, ...change }, [body])));
    await assert.rejects(backup.verify(), error);
  }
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
