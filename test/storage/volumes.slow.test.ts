// The space that real file systems allow beyond, or below, what statfs reports, and stores that are
// on a disk of their own.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";
import { type TestContext, test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { LogIndex, Term } from "../../src/base/brand.ts";
import { silentLog } from "../../src/base/ports.ts";
import { Table } from "../../src/storage/engine.ts";
import { canWrite, measureFreeBytes } from "../../src/storage/fileSystemSpace.ts";
import { writeFileDurably } from "../../src/storage/jsonFile.ts";
import { loadAddon } from "../../src/storage/lmdb/engineChoice.ts";
import { type LmdbBackend, openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import { convertStore } from "../../src/storage/lmdb/lmdbConvert.ts";
import type { IncomingStore } from "../../src/storage/storeBackend.ts";
import { FsLogDisk } from "../../src/storage/wal/diskFs.ts";
import { SmallDisk } from "../support/smallDisk.ts";
import {
  backendOptions,
  finished,
  numbered,
  onEachEngine,
  storeOwner,
  submit,
} from "./lmdb/storeFixture.ts";

const mib = 1 << 20;
const position = { index: LogIndex(9), term: Term(2) };

const measureSurplusBytes = (file: string): number =>
  fs.statSync(file).blocks * 512 - fs.statSync(file).size;

test("the blocks that XFS preallocates for the store are free, also for the log", async (t) => {
  const disk = SmallDisk.mount(t, "xfs", 300);
  if (disk === undefined) return;
  const file = path.join(disk.path, "data.mdb");
  await using handle = await fs.promises.open(file, "a");
  while (measureSurplusBytes(file) < 12 * mib) await handle.write(Buffer.alloc(mib));

  const surplusBytes = measureSurplusBytes(file);
  const otherBytes = measureFreeBytes(disk.path) - 4 * mib;
  execFileSync("fallocate", ["-l", `${otherBytes}`, path.join(disk.path, "other")]);
  assert.ok(measureFreeBytes(disk.path, file) >= surplusBytes);

  const log = new FsLogDisk(path.join(disk.path, "log"), undefined, file);
  await finished((done) => log.prepare(8 * mib, true, done));
  log.close();
});

test("XFS preallocates nothing for a segment of the log", async (t) => {
  const disk = SmallDisk.mount(t, "xfs", 300);
  if (disk === undefined) return;
  const log = new FsLogDisk(disk.path);
  const bytes = 5 * mib;

  const files = [log.create("filled at once", Buffer.from("head"), bytes)];
  await finished((done) => log.prepare(bytes, true, done));
  files.push(log.create("prepared", Buffer.from("head"), bytes));
  log.runInBackground(silentLog);
  files.push(log.create("filled in the background", Buffer.from("head"), bytes));
  await log.settled();

  for (const file of files) {
    assert.equal(measureSurplusBytes(path.join(disk.path, file.name)), 0, file.name);
    file.close();
  }
  log.close();
});

test("ext4's reserved blocks count only for a process that may use them", (t) => {
  const disk = SmallDisk.mount(t, "ext4", 128, ["-m", "50"]);
  const foreign = disk && SmallDisk.mount(t, "ext4", 128, ["-m", "50"]);
  if (disk === undefined || foreign === undefined) return;
  execFileSync("mount", ["-o", "remount,resuid=1", foreign.path]);
  const { bavail, bsize } = fs.statfsSync(disk.path);
  const usualBytes = bavail * bsize;

  const module = import.meta.resolve("../../src/storage/fileSystemSpace.ts");
  const program = `console.log((await import(process.argv[1])).measureFreeBytes(process.argv[2]))`;
  const inNamespace = ["--map-root-user", process.execPath, "-e", program, module, disk.path];
  assert.equal(Number(execFileSync("unshare", inNamespace)), usualBytes);
  assert.equal(measureFreeBytes(foreign.path), usualBytes);

  const rootBytes = measureFreeBytes(disk.path);
  assert.ok(rootBytes > usualBytes + 40 * mib);
  execFileSync("fallocate", ["-l", `${rootBytes}`, path.join(disk.path, "file")]);

  t.mock.method(process as Required<NodeJS.Process>, "geteuid", () => 1);
  assert.equal(measureFreeBytes(disk.path), 0);
});

onEachEngine("a write that a quota cuts short is no broken disk", async (engine, t) => {
  const disk = SmallDisk.mount(t, "btrfs", 512);
  if (disk === undefined) return;
  const directory = path.join(disk.path, "store");
  const backend = openLmdbBackend(backendOptions(directory, { engine, isExclusive: true }));
  const puts = numbered({ from: 0, to: 4, valueBytes: 1_400_000 });
  disk.setQuota(3);

  for (let tries = 0; tries < 2; tries++) {
    await assert.rejects(submit(backend.engine, { puts }), { failure: { kind: "noSpace" } });
  }
  assert.equal(canWrite(directory, 3 * mib), false);
  const text = "x".repeat(4 * mib);
  await assert.rejects(writeFileDurably(path.join(disk.path, "text"), text), /quota exceeded/);

  disk.setQuota(400);
  await submit(backend.engine, { puts });
  await backend.close();
  assert.deepEqual(fs.readdirSync(directory).sort(), ["data.mdb", "lock.mdb"]);
});

test("a queued append to a full btrfs gets the space of the ballast file", async (t) => {
  const disk = SmallDisk.mount(t, "btrfs", 128);
  if (disk === undefined) return;
  const log = new FsLogDisk(path.join(disk.path, "log"));
  const file = log.create("segment", Buffer.from("head"), 2 * mib);
  log.runInBackground(silentLog);
  assert.equal(log.isOutOfAppendSpace, false);

  disk.fill();
  file.writeParts([Buffer.alloc(mib, 1)], 4_096);
  await finished((done) => file.sync(done));
  assert.equal(log.isOutOfAppendSpace, true);

  disk.free();
  await finished((done) => log.prepare(mib, true, done));
  assert.equal(log.isOutOfAppendSpace, false);
  file.close();
  log.close();
});

test("a log that opens on a nearly full btrfs accepts appends, and completes its ballast later", async (t) => {
  const disk = SmallDisk.mount(t, "btrfs", 128);
  if (disk === undefined) return;
  const directory = path.join(disk.path, "log");
  // btrfs frees no part of an extent, so `fill` cannot leave an exact amount.
  const other = path.join(disk.path, "other");
  fs.writeFileSync(other, Buffer.alloc(measureFreeBytes(disk.path) - 12 * mib), { flush: true });
  const readBallastBytes = (): number => {
    const name = fs.readdirSync(directory).find((one) => one.startsWith("ballast"));
    return fs.statSync(path.join(directory, name ?? "missing")).size;
  };

  const log = new FsLogDisk(directory);
  assert.equal(log.isOutOfAppendSpace, false);
  assert.equal(readBallastBytes(), 2 * mib);

  fs.rmSync(other);
  execFileSync("sync", ["-f", disk.path]);
  await finished((done) => log.prepare(mib, true, done));
  assert.equal(readBallastBytes(), 8 * mib);
  log.close();
});

/** Each puts another folder in the place of the store's. */
const separations = {
  "a link to another disk": (directory: string, disk: SmallDisk): void =>
    fs.symlinkSync(disk.path, directory),
  "a mount of another disk": (directory: string, disk: SmallDisk, t: TestContext): void =>
    bind(disk.path, directory, t),
  "a mount of the same disk": (directory: string, _disk: SmallDisk, t: TestContext): void =>
    bind(tempDir(), directory, t),
};

function bind(source: string, target: string, t: TestContext): void {
  fs.mkdirSync(target);
  execFileSync("mount", ["--bind", source, target]);
  t.after(() => execFileSync("umount", ["-l", target]));
}

async function buildIncoming(backend: LmdbBackend, rows: number): Promise<IncomingStore> {
  const incoming = backend.begin();
  await finished((done) => incoming.add(numbered({ from: 0, to: rows, valueBytes: 9 }), done));
  await finished((done) => incoming.finish(position, done));
  return incoming;
}

for (const [title, separate] of Object.entries(separations)) {
  onEachEngine(`a store that is ${title} is replaced and repaired there`, async (engine, t) => {
    const disk = SmallDisk.mount(t, "tmpfs", 16);
    if (disk === undefined) return;
    const member = tempDir();
    const directory = path.join(member, "store");
    const options = backendOptions(directory, { engine, logBase: position });
    const expectRows = async (count: number): Promise<void> => {
      const reopened = openLmdbBackend(options);
      assert.equal(reopened.engine.rowCount(Table.key), count);
      await reopened.close();
      assert.deepEqual(fs.readdirSync(member), ["store"]);
    };

    // A crash has left an accepted snapshot beside the store, which is moved before the next start.
    const unmoved = openLmdbBackend(options);
    await buildIncoming(unmoved, 1);
    await unmoved.close();
    fs.rmSync(directory, { recursive: true });
    separate(directory, disk, t);
    await expectRows(1);

    const backend = openLmdbBackend(options);
    const snapshot = await buildIncoming(backend, 2);
    await finished((done) => snapshot.commit(done));
    const copy = await buildIncoming(backend, 2);
    await finished((done) => copy.replace(done));
    await buildIncoming(backend, 3);
    await backend.close();
    await expectRows(3);

    convertStore(loadAddon(engine), { directory, owner: storeOwner, log: silentLog });
    await expectRows(3);

    fs.writeFileSync(path.join(directory, "data.mdb"), "damaged");
    await expectRows(0);
    assert.deepEqual(fs.readdirSync(directory).sort(), ["data.mdb", "lock.mdb", "store.damaged-1"]);
  });
}
