// The log on real files: the spare segment, leftovers, a full disk, closing under a sync.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";
import { type TestContext, test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { LogIndex, Term } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { systemClock } from "../../../src/base/system.ts";
import { FsLogDisk } from "../../../src/storage/wal/diskFs.ts";
import { LogFault } from "../../../src/storage/wal/log.ts";
import { lastingSlowness } from "../../../src/storage/wal/logFile.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { contentsOf, entries, entry, options, recordingLog } from "./logFixture.ts";

const folder = tempDir();
let folders = 0;
const freshPath = (): string => path.join(folder, `${++folders}`);

const mebibyte = 1024 * 1024;

function save(log: DiskRaftLog, from: number, to: number, bytes: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const done = (error?: Error): void => (error ? reject(error) : resolve());
    if (log.save({ entries: entries({ from, to, term: 1, bytes }) }, true, done)) resolve();
  });
}

const spares = (directory: string): string[] =>
  fs.readdirSync(directory).filter((name) => name.startsWith("spare-"));

const prepared = (disk: FsLogDisk, bytes: number, needsZeros = true): Promise<Error | undefined> =>
  new Promise((resolve) => disk.prepare(bytes, needsZeros, resolve));

test("the log directory is created with owner-only permissions, and leftover files are removed", () => {
  const directory = path.join(freshPath(), "log");
  new FsLogDisk(directory).close();
  assert.equal(fs.statSync(directory).mode & 0o777, 0o700);

  fs.writeFileSync(path.join(directory, "spare.tmp"), "x");
  fs.writeFileSync(path.join(directory, "0000000001.wal"), "x");
  const disk = new FsLogDisk(directory);
  assert.deepEqual(disk.list(), ["0000000001.wal"]);
  assert.deepEqual(fs.readdirSync(directory), ["0000000001.wal"]);
});

test("a new segment is zero-filled after its header, with or without a spare file", async () => {
  const directory = freshPath();
  const disk = new FsLogDisk(directory);
  const head = Buffer.from("head");

  for (const name of ["scratch", "spare"]) {
    if (name === "spare") assert.equal(await prepared(disk, 3 * mebibyte + 5), undefined);
    const file = disk.create(name, head, 3 * mebibyte + 5);

    const want = Buffer.alloc(3 * mebibyte + 5);
    head.copy(want);
    assert.ok(fs.readFileSync(path.join(directory, name)).equals(want), name);
    assert.equal(fs.statSync(path.join(directory, name)).mode & 0o777, 0o600);
    file.close();
  }

  assert.deepEqual(disk.list().toSorted(), ["scratch", "spare"]);
  assert.equal(fs.readdirSync(directory).length, 2, "the spare became the second file");
  disk.close();
});

test("a spare file of a different size is kept for later, and removed on close", async () => {
  const directory = freshPath();
  const disk = new FsLogDisk(directory);
  await prepared(disk, mebibyte);

  disk.create("other", new Uint8Array(1), 2 * mebibyte).close();
  assert.equal(spares(directory).length, 1);

  disk.create("fitting", new Uint8Array(1), mebibyte).close();
  assert.equal(spares(directory).length, 0);

  await prepared(disk, mebibyte);
  assert.equal(await prepared(disk, mebibyte), undefined, "one is enough");

  disk.close();
  assert.deepEqual(fs.readdirSync(directory).toSorted(), ["fitting", "other"]);
});

test("a spare file that was too late for its segment is replaced by one of the next length", async () => {
  const directory = freshPath();
  const disk = new FsLogDisk(directory);

  const late = prepared(disk, mebibyte);
  disk.create("second", new Uint8Array(1), mebibyte).close();
  await late;
  await prepared(disk, 5 * mebibyte);

  const lengths = spares(directory).map((name) => fs.statSync(path.join(directory, name)).size);
  assert.deepEqual(lengths, [5 * mebibyte]);

  disk.create("third", new Uint8Array(1), 5 * mebibyte).close();
  assert.deepEqual(spares(directory), []);
});

test("a spare file that is still being prepared is discarded on close", async () => {
  const directory = freshPath();
  const disk = new FsLogDisk(directory);
  const made = prepared(disk, 8 * mebibyte);

  disk.close();
  await made;

  assert.deepEqual(fs.readdirSync(directory), []);
});

test("closing a file waits for the sync in progress", async () => {
  const directory = freshPath();
  const disk = new FsLogDisk(directory);
  const file = disk.create("a", new Uint8Array(1), mebibyte);
  file.write(Buffer.alloc(mebibyte, 1), mebibyte, 0);

  const synced = new Promise((resolve) => file.sync(resolve));
  file.close();
  file.close();

  assert.equal(await synced, undefined);
  assert.throws(() => file.syncNow(), { code: "EBADF" });
});

test("a log that spans segments of increasing size is recovered on reopening", async () => {
  const directory = freshPath();
  const sizes = { segmentBytesMax: 16 * mebibyte, recentBytesMax: mebibyte };
  const log = openRaftLog(options(new FsLogDisk(directory), { ...sizes, sync: "auto" }));

  for (let i = 0; i < 24; i++) await save(log, 1 + i * 10, 11 + i * 10, 100_000);

  const lengths = fs
    .readdirSync(directory)
    .filter((name) => name.endsWith(".wal"))
    .toSorted()
    .map((name) => fs.statSync(path.join(directory, name)).size / mebibyte);
  assert.deepEqual(lengths, [4, 8, 16]);

  const picture = contentsOf(log);
  log.close();
  const again = openRaftLog(options(new FsLogDisk(directory), { ...sizes, mayCreate: false }));
  assert.deepEqual(contentsOf(again), picture);
  again.close();
});

/** @returns undefined if the test is skipped. */
function mountSmallDisk(t: TestContext): string | undefined {
  if (process.platform !== "linux") return void t.skip("needs Linux");
  const mount = freshPath();
  fs.mkdirSync(mount);
  try {
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=7m", "tmpfs", mount], { stdio: "ignore" });
  } catch {
    t.skip("may not mount a tmpfs");
    return undefined;
  }
  t.after(() => execFileSync("umount", ["-l", mount]));
  return mount;
}

test("a full disk stops the log and loses nothing that was acknowledged", async (t) => {
  const mount = mountSmallDisk(t);
  if (mount === undefined) return;

  const { log: notes, lines } = recordingLog();
  const disk = new FsLogDisk(path.join(mount, "log"));
  const log = openRaftLog(options(disk, { segmentBytesMax: 64 * mebibyte, log: notes }));

  let last = 0;
  const failed: unknown = await (async () => {
    for (;;) {
      await save(log, last + 1, last + 2, 300_000);
      last++;
      await new Promise((resolve) => setImmediate(resolve));
    }
  })().catch((error: unknown) => error);

  assert.ok(failed instanceof LogFault);
  assert.deepEqual(failed.failure, { kind: "noSpace", file: "0000000002.wal" });
  assert.ok(last > 10, "the first segment was used up");
  log.close();
  assert.ok(lines.length <= 1);

  const again = openRaftLog(options(new FsLogDisk(path.join(mount, "log")), { mayCreate: false }));
  assert.ok(spares(path.join(mount, "log")).length <= 1, "only the one being made now");
  assert.deepEqual(disk.list(), ["0000000001.wal"], "nothing half made has a name");
  assert.equal(again.lastIndex(), last);
  assert.ok(again.save({ entries: [entry(last + 1, { term: 1, bytes: 10 })] }, true, () => {}));
  again.close();
});

test("a spare file without zeros keeps its space when another file fills the disk", async (t) => {
  const mount = mountSmallDisk(t);
  if (mount === undefined) return;
  const disk = new FsLogDisk(path.join(mount, "log"));
  const bytes = 4 * mebibyte;
  assert.equal(await prepared(disk, bytes, false), undefined);

  assert.throws(() => fs.writeFileSync(path.join(mount, "other"), Buffer.alloc(9 * mebibyte)), {
    code: "ENOSPC",
  });

  const file = disk.create("segment", Buffer.from("head"), bytes);
  assert.ok(file.isUnfilled);
  file.write(Buffer.alloc(bytes, 1), bytes, 0);
  file.syncNow();
  file.close();

  // The disk may also fill up after the check of its free space.
  const space = { ...fs.statfsSync(mount), bavail: bytes };
  t.mock.method(fs.promises, "statfs", async () => space);
  assert.match(`${await prepared(disk, bytes, false)}`, /ENOSPC.*write/);
  assert.deepEqual(spares(path.join(mount, "log")), []);
});

test("a log is in the background while its disk is slow, but not after single stalls", async () => {
  const disk = new FsLogDisk(freshPath());
  let nowMs = 0;
  let stepMs = 0;
  const clock = { nowMs: () => (nowMs += stepMs) };
  const log = openRaftLog(options(disk, { clock }));
  const saveWithSyncs = async (durationsMs: readonly number[]): Promise<void> => {
    for (const durationMs of durationsMs) {
      stepMs = durationMs;
      await save(log, log.lastIndex() + 1, log.lastIndex() + 2, 10);
    }
  };

  await saveWithSyncs([1_000, 1_000, 0, 1_000, 0]);
  assert.equal(disk.isBackground, false);

  await saveWithSyncs([1_000, 1_000, 1_000, 0]);
  assert.equal(disk.isBackground, true);

  await saveWithSyncs(new Array<number>(lastingSlowness.recoverySyncs).fill(0));
  assert.equal(disk.isBackground, false);
  log.close();
  await disk.settled();
});

test("a disk leaves the background only when it is idle, and never that of a member with peers", async () => {
  const disk = new FsLogDisk(freshPath());
  disk.setSlow(true, silentLog);
  const file = disk.create("segment", new Uint8Array(512), 4_096);
  disk.setSlow(false, silentLog);
  assert.equal(disk.isBackground, true);

  file.close();
  await disk.settled();
  disk.setSlow(false, silentLog);
  assert.equal(disk.isBackground, false);

  disk.runInBackground(silentLog);
  disk.setSlow(false, silentLog);
  assert.equal(disk.isBackground, true);
});

function backgroundLog(directory: string): { disk: FsLogDisk; log: DiskRaftLog } {
  const disk = new FsLogDisk(directory);
  const log = openRaftLog(options(disk, { segmentBytesMax: 65_536, recentBytesMax: 0 }));
  disk.runInBackground(silentLog);
  return { disk, log };
}

test("in the background, saving, rotating and compacting never block", async (t) => {
  const directory = freshPath();
  const { disk, log } = backgroundLog(directory);
  // No sync is recent enough to allow a direct write.
  let nowMs = 0;
  t.mock.method(systemClock, "nowMs", () => (nowMs += 100));
  const blocking = (
    ["writeSync", "writevSync", "fsyncSync", "fdatasyncSync", "renameSync"] as const
  ).map((name) => t.mock.method(fs, name));

  const saves = Array.from({ length: 60 }, (_, i) => save(log, i + 1, i + 2, 5_000));
  const queued = contentsOf(log);
  await Promise.all(saves);
  assert.deepEqual(contentsOf(log), queued, "entries can be read before they are written");

  for (let index = 61; index <= 100; index++) await save(log, index, index + 1, 5_000);
  const hardState = { ...log.initialState().hardState, term: Term(1), commit: LogIndex(50) };
  await new Promise((resolve) => log.save({ entries: [], hardState }, true, resolve));
  const [oldest = ""] = disk.list().toSorted();
  log.compact(LogIndex(50), log.base().membership);
  const expected = contentsOf(log);
  log.close();
  await disk.settled();

  for (const { mock } of blocking) assert.equal(mock.callCount(), 0);
  assert.ok(!disk.list().includes(oldest));

  const reopened = openRaftLog(options(new FsLogDisk(directory)));
  assert.deepEqual(contentsOf(reopened), expected);
  reopened.close();
});

/** A log of several segments, whose 60 entries are committed. */
async function committedLog(directory: string): Promise<{ disk: FsLogDisk; log: DiskRaftLog }> {
  const { disk, log } = backgroundLog(directory);
  for (let index = 1; index <= 60; index++) await save(log, index, index + 1, 5_000);
  const hardState = { ...log.initialState().hardState, term: Term(1), commit: LogIndex(60) };
  await new Promise((resolve) => log.save({ entries: [], hardState }, true, resolve));
  return { disk, log };
}

test("in the background, saves do not wait for the removal of segments, and survive a crash during it", async (t) => {
  const directory = freshPath();
  const { disk, log } = await committedLog(directory);
  const [, second = ""] = disk.list().toSorted();
  const { unlink } = fs.promises;
  const stalled = new Promise<void>((resolve) => {
    t.mock.method(fs.promises, "unlink", (file: string) =>
      file.endsWith(second) ? new Promise(() => resolve()) : unlink(file),
    );
  });

  log.compact(LogIndex(50), log.base().membership);
  await stalled;
  for (let index = 61; index <= 90; index++) await save(log, index, index + 1, 5_000);

  const copy = freshPath();
  for (const name of disk.list()) fs.cpSync(path.join(directory, name), path.join(copy, name));
  const reopened = openRaftLog(options(new FsLogDisk(copy)));
  assert.deepEqual(contentsOf(reopened), contentsOf(log));

  reopened.compact(LogIndex(51), reopened.base().membership);
  assert.ok(!fs.existsSync(path.join(copy, second)), "the next compaction removes the rest");
  reopened.close();
  log.close();
});

test("in the background, no segment is removed if the sync of the compaction fails", async (t) => {
  const { disk, log } = await committedLog(freshPath());
  const segments = disk.list();
  t.mock.method(fs, "fdatasync", (_fd: number, done: (error: Error) => void) => {
    setImmediate(done, new Error("EIO"));
  });

  log.compact(LogIndex(50), log.base().membership);
  log.close();
  await disk.settled();

  assert.deepEqual(disk.list(), segments);
});

test("in the background, a save takes one pool operation under load and two after a pause", async (t) => {
  const disk = new FsLogDisk(freshPath());
  const log = openRaftLog(options(disk, { segmentBytesMax: 4 << 20 }));
  disk.runInBackground(silentLog);
  let nowMs = 0;
  t.mock.method(systemClock, "nowMs", () => nowMs);
  await save(log, 1, 2, 10);
  const writes = t.mock.method(fs, "writev").mock;
  const syncs = t.mock.method(fs, "fdatasync").mock;

  for (const { pauseMs, bytes, pooledWrites } of [
    { pauseMs: 49, bytes: 10, pooledWrites: 0 },
    { pauseMs: 50, bytes: 10, pooledWrites: 1 },
    { pauseMs: 20, bytes: 100_000, pooledWrites: 0 },
    { pauseMs: 50, bytes: 100_000, pooledWrites: 1 },
  ]) {
    nowMs += pauseMs;
    writes.resetCalls();
    syncs.resetCalls();

    await save(log, log.lastIndex() + 1, log.lastIndex() + 2, bytes);
    assert.equal(writes.callCount(), pooledWrites);
    assert.equal(syncs.callCount(), 1);
  }
  log.close();
});

test("in the background, an earlier sync does not acknowledge a save whose own sync fails", async (t) => {
  const { disk, log } = backgroundLog(freshPath());
  let syncs = 0;
  t.mock.method(fs, "fdatasync", (_fd: number, done: (error: Error | null) => void) => {
    setImmediate(done, ++syncs === 1 ? null : new Error("EIO"));
  });

  // The third save rotates, after which the log regards the second as synced.
  const saves = [save(log, 1, 2, 10), save(log, 2, 3, 10), save(log, 3, 4, 70_000)];
  const [, second, third] = await Promise.allSettled(saves);

  assert.equal(second?.status, "rejected");
  assert.equal(third?.status, "rejected");
  assert.equal(disk.list().length, 1, "nothing is created after a failure");
  log.close();
});

test("in the background, entries in a new segment are not acknowledged unless its name is durable", async (t) => {
  const { log } = backgroundLog(freshPath());
  await save(log, 1, 2, 10);
  t.mock.method(fs, "fsync", (fd: number, done: (error: Error | null) => void) => {
    setImmediate(done, fs.fstatSync(fd).isDirectory() ? new Error("EIO") : null);
  });

  await assert.rejects(save(log, 2, 3, 70_000), /EIO/);
  log.close();
});
