// Large entries, which the log writes without copying them and keeps until they are applied.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { LogIndex } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { systemClock } from "../../../src/base/system.ts";
import { FsLogDisk } from "../../../src/storage/wal/diskFs.ts";
import { openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { RecentEntries, unappliedFactor } from "../../../src/storage/wal/recentEntries.ts";
import { entryRecordBytes, RecordBuilder } from "../../../src/storage/wal/record.ts";
import { contentsOf, entries, hardState, options } from "./logFixture.ts";

const folder = tempDir();
/** Large and small entries in turn, with every length of padding. */
const mixed = Array.from({ length: 24 }, (_, i) =>
  entries({ from: i + 1, to: i + 2, term: 1, bytes: i % 3 === 0 ? i : 40_000 + i }),
).flat();

test("the records of a batch are the same with and without copies", () => {
  const build = (uncopiedBytesMin: number): RecordBuilder => {
    const builder = new RecordBuilder(uncopiedBytesMin);
    const bytes = mixed.reduce((sum, entry) => sum + entryRecordBytes(entry), 0);
    builder.start(bytes, 7, mixed);
    for (const entry of mixed) builder.addEntry(entry);
    return builder;
  };

  const copied = build(Infinity);
  const uncopied = build(1_000);

  assert.equal(copied.parts(), undefined);
  assert.equal(uncopied.length, copied.length);
  assert.ok(Buffer.concat(uncopied.parts() ?? []).equals(copied.bytes.subarray(0, copied.length)));
  assert.ok(uncopied.bytes.length < copied.length / 10);
});

for (const isQueued of [false, true]) {
  test(`large entries survive partial writes ${isQueued ? "in the background" : "on the member's thread"}`, async (t) => {
    const directory = path.join(folder, `${isQueued}`);
    const disk = new FsLogDisk(directory);
    const log = openRaftLog(options(disk, { segmentBytesMax: 4 << 20, recentBytesMax: 0 }));
    if (isQueued) disk.runInBackground(silentLog);

    // No sync is recent enough to allow a direct write.
    let nowMs = 0;
    t.mock.method(systemClock, "nowMs", () => (nowMs += 100));
    const writeSome = (fd: number, parts: readonly Uint8Array[], offset: number): number =>
      fs.writeSync(fd, Buffer.concat(parts).subarray(0, 25_001), 0, undefined, offset);
    const partial = isQueued
      ? t.mock.method(
          fs,
          "writev",
          (fd: number, parts: Uint8Array[], at: number, done: (e: null, n: number) => void) =>
            setImmediate(done, null, writeSome(fd, parts, at)),
        )
      : t.mock.method(fs, "writevSync", writeSome);

    const saved = new Promise((resolve) => {
      if (log.save({ entries: mixed }, true, resolve)) resolve(undefined);
    });
    const beforeSync = contentsOf(log);
    assert.equal(await saved, undefined);
    assert.ok(partial.mock.callCount() > mixed.length);

    log.close();
    await disk.settled();
    const reopened = openRaftLog(options(new FsLogDisk(directory)));
    assert.deepEqual(contentsOf(reopened), beforeSync);
    const read = reopened.entries({ from: LogIndex(1), to: LogIndex(25), bytesMax: 4 << 20 });
    assert.ok(
      mixed.every(({ data }, i) => Buffer.from(data).equals(read[i]?.data ?? Buffer.of(1))),
    );
    reopened.close();
  });
}

test("uncommitted entries stay in memory beyond the limit, up to a multiple of it", () => {
  const recent = new RecentEntries(25_000);
  const push = ({ from, to, commit }: { from: number; to: number; commit: number }): void => {
    for (const entry of entries({ from, to, term: 1, bytes: 10_000 })) recent.push(entry, commit);
  };

  push({ from: 1, to: 11, commit: 0 });
  assert.equal(recent.first, 1);

  push({ from: 11, to: 12, commit: 5 });
  assert.equal(recent.first, 6);

  push({ from: 12, to: 101, commit: 5 });
  assert.equal(101 - recent.first, Math.floor((unappliedFactor * 25_000) / 10_128));

  push({ from: 101, to: 102, commit: 101 });
  assert.equal(recent.first, 100);
});

test("committed entries that are about to be applied are not read from the disk again", () => {
  const log = openRaftLog(
    options(new FsLogDisk(path.join(folder, "cached")), { recentBytesMax: 25_000 }),
  );
  const written = entries({ from: 1, to: 11, term: 1, bytes: 10_000 });
  const write = {
    entries: written,
    hardState: hardState({ term: 1, vote: 1n, commit: 10 }),
    cacheAfter: LogIndex(4),
  };

  log.save(write, true, assert.ifError);
  const read = log.entries({ from: LogIndex(1), to: LogIndex(11), bytesMax: 1 << 20 });

  const cached = read.filter((entry) => written.includes(entry)).map(({ index }) => index);
  assert.deepEqual(cached, [5, 6, 7, 8, 9, 10]);
  log.close();
});
