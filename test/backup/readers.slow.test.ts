// What readers and copies get from a running backup, and what an idle backup costs.
import assert from "node:assert/strict";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { manifestNumbers, openArchive } from "../../src/backup/archive.ts";
import { checkpointsKept } from "../../src/backup/archiveWriter.ts";
import { readBundles } from "../../src/backup/bundles.ts";
import type { Destination } from "../../src/backup/destination/destination.ts";
import { openDestination } from "../../src/backup/destination/open.ts";
import { withMethods } from "../../src/backup/destination/plain.ts";
import { encodeFile, manifestName } from "../../src/backup/format.ts";
import { restoreBackup } from "../../src/backup/restore.ts";
import { openScratchFile } from "../../src/backup/snapshots.ts";
import { verifyBackup } from "../../src/backup/verify.ts";
import { Cluster } from "../../src/quorlet.ts";
import { retryTransient } from "../support/turns.ts";
import { servedKeys, TestBackup } from "./support.ts";
import { otherHost, startRunner } from "./testRunner.ts";

const reading = { scratchDirectory: tmpdir(), onTransfer: () => {}, onWarning: assert.fail };

/** No test writes to it. */
const idle = await Cluster.start({ members: 1 });
after(() => idle.close());

describe("a running backup", { concurrency: 4 }, () => {
  test("a copy is restorable if the newest manifests disappear after the files were listed", async () => {
    await using cluster = await Cluster.start({ members: 1 });
    const backup = new TestBackup();
    const copy = new TestBackup();
    await using _ = await startRunner(backup, cluster.endpoints);
    for (const key of ["a", "b", "c"]) {
      await backup.caughtUp();
      await cluster.client().put(key, "");
    }
    await backup.caughtUp();

    const names = readdirSync(backup.directory).filter((name) => !name.startsWith("."));
    for (let i = 0; i < 5; i++) await backup.caughtUp();
    const left = names.filter((name) => existsSync(join(backup.directory, name)));
    assert.ok(left.length < names.length);
    for (const name of left) copyFileSync(join(backup.directory, name), join(copy.directory, name));

    assert.deepEqual(await copy.restoredKeys(), await servedKeys(cluster.client()));
    assert.equal((await copy.command("verify")).code, 0);
  });

  test("restore and verify continue if retention removes the files that they read", async () => {
    await using cluster = await Cluster.start({ members: 1 });
    const backup = new TestBackup();
    const settings = { snapshotIntervalMs: 10, keepSnapshots: 1 };
    await using run = await startRunner(backup, cluster.endpoints, { settings });
    await backup.caughtUp();
    const destination = await openDestination(backup.directory);
    const outdated = await openArchive(destination);

    await cluster.client().put("a", "");
    await retryTransient(async () => {
      const { manifest } = await openArchive(destination);
      assert.equal(manifest.checkpoints?.length, checkpointsKept);
      assert.equal(manifest.periods[0]?.snapshots[0]?.revision, 2);
    }, "many snapshots expired");
    await run.stop();

    assert.ok((await manifestNumbers(destination)).length <= checkpointsKept + 3);
    assert.equal((await verifyBackup(outdated, reading)).revision, 2);

    const file = await openScratchFile(tmpdir());
    assert.equal((await restoreBackup(outdated, {}, { ...reading, file })).revision, 2);

    const expired = restoreBackup(outdated, { revision: 1 }, { ...reading, file });
    await assert.rejects(
      expired.finally(() => file.close()),
      /revision 1 is not in the backup/,
    );
  });

  test("an idle backup sends no requests, and its age stays low", async () => {
    const backup = new TestBackup();
    let requests = 0;
    const destination = (real: Destination): Destination =>
      withMethods(real, {
        has: (name) => real.has(name).finally(() => requests++),
        list: (prefix) => real.list(prefix).finally(() => requests++),
        create: (name, content) => real.create(name, content).finally(() => requests++),
      });
    const settings = { idleIntervalMs: 3_600_000 };
    await using run = await startRunner(backup, idle.endpoints, { destination, settings });
    await backup.until("a snapshot is stored", () => true);

    await retryTransient(async () => {
      const before = requests;
      await sleep(500);
      assert.ok(requests === before && run.runner.status.ageMs < 250);
    }, "ten flush intervals passed without a request");

    const { stdout, stderr } = await backup.command("restore", "--to-time=0s");
    const [, time] = /^Warning: .* complete only up to (\S+);/.exec(stderr) ?? assert.fail(stderr);
    assert.ok(stdout.includes(`at ${time} `), stdout);
  });

  test("a clock that is a month ahead for a moment removes nothing and stops nothing", async () => {
    await using cluster = await Cluster.start({ members: 1 });
    const backup = new TestBackup();
    let shiftMs = 0;
    const runtime = otherHost(() => shiftMs);
    const settings = { snapshotIntervalMs: 100, keepMs: 86_400_000 };
    await using run = await startRunner(backup, cluster.endpoints, { runtime, settings });

    for (const ms of [0, 30 * 86_400_000, 0]) {
      shiftMs = ms;
      const { header } = await cluster.client().put("key", `${ms}`);
      await backup.until(
        "a snapshot is taken",
        ({ snapshots }) => snapshots.at(-1)?.revision === header.revision,
      );
    }

    assert.equal(run.runner.status.clockSteps, 2);
    assert.deepEqual(await backup.restoredKeys("--to-revision=2"), ["key=0 2 2 1 0"]);
    assert.match((await backup.command("list")).stderr, /^Warning: the backup's clock stepped/);

    await cluster.close();
    await run.until("the age grows", ({ ageMs }) => ageMs > 300);
  });

  test("the end of an interrupted catch-up has the time up to which it is complete", async () => {
    const backup = new TestBackup();
    await using run = await startRunner(backup, idle.endpoints);
    await backup.caughtUp();
    await run.stop();

    const { destination, manifest, manifestNumber } = await openArchive(
      await openDestination(backup.directory),
    );
    const [period = assert.fail()] = manifest.periods;
    const end = { ...period.end, receivedMs: period.end.confirmedMs + 10_000 };
    await destination.create(
      manifestName(manifestNumber + 1),
      encodeFile({ ...manifest, periods: [{ ...period, end }] }),
    );

    for (const command of ["list", "restore", "verify"]) {
      const { stdout, stderr } = await backup.command(command, "-w=json");
      assert.ok(stdout.includes(new Date(end.confirmedMs).toISOString()), stdout);
      assert.match(stderr, /^Warning: period 1 ends while the backup was catching up/);
    }
  });

  test("the CAs are stored again when they change, unless they belong to another cluster", async () => {
    const backup = new TestBackup();
    let bundle = { clusterId: "1", bytes: Buffer.from("of another cluster") };
    await using run = await startRunner(backup, idle.endpoints, {
      bundleSource: async () => bundle,
    });

    const { clusterId } = await backup.caughtUp();
    await run.until("the bundle was rejected", ({ failures }) => failures > 0);
    const stored = async () =>
      readBundles(await openArchive(await openDestination(backup.directory)), 1);
    assert.deepEqual(await stored(), []);

    for (const text of ["first", "revoked", "rotated", "revoked again"]) {
      bundle = { clusterId, bytes: Buffer.from(text) };
      await retryTransient(async () => assert.equal(`${await stored()}`, text), "it is stored");
    }

    await run.stop();
    const name = (await backup.periods())[0]?.bundles?.at(-1) ?? "";
    writeFileSync(join(backup.directory, name), "damaged");
    await assert.rejects(stored(), /is damaged/);
    assert.match((await backup.command("verify")).stderr, /^Error: cas-\S+ is damaged/);
  });

  test("--out does not replace a file of a backup or of a member, or the key", async () => {
    const backup = new TestBackup();
    const folder = tempDir();
    mkdirSync(join(folder, "etcd/member/wal"), { recursive: true });
    const key = join(folder, "key.txt");
    const files = [
      manifestName(1),
      "member/member-0123456789abcdef/store/data.mdb",
      "member/quorlet.json",
    ];

    for (const name of [...files, "quorlet-pki/ca.key", "etcd/member/snap/db", "key.txt"]) {
      const out = join(folder, name);
      mkdirSync(dirname(out), { recursive: true });
      writeFileSync(out, "precious");

      const { stderr } = await backup.command("restore", `--out=${out}`, `--key-file=${key}`);
      assert.match(stderr, /--out must not replace/, name);
      assert.equal(readFileSync(out, "utf8"), "precious");
    }
  });
});
