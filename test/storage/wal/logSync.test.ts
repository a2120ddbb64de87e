// When a save is durable, in which order completions come, and what a failing disk does to both.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import { DiskCounters } from "../../../src/server/metrics/diskCounters.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { LogFault } from "../../../src/storage/wal/log.ts";
import { syncWaitersMax } from "../../../src/storage/wal/logFile.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { segmentHeadBytes } from "../../../src/storage/wal/segment.ts";
import { entry, hardState, membership, never, options, recordingLog } from "./logFixture.ts";

function pooled(): { disk: FaultyDisk; log: DiskRaftLog } {
  const disk = new FaultyDisk();
  const segmentBytesMax = 4 * 1024 * 1024;
  return { disk, log: openRaftLog(options(disk, { sync: "pooled", segmentBytesMax })) };
}

describe("log syncs that run on the thread pool", () => {
  test("saves issued during a sync share the next sync", () => {
    const { disk, log } = pooled();
    const done: number[] = [];

    for (const i of [1, 2, 3]) {
      assert.equal(
        log.save({ entries: [entry(i)] }, true, () => done.push(i)),
        false,
      );
    }
    assert.equal(disk.syncs.length, 1);

    disk.completeSync();
    assert.deepEqual(done, [1], "the first sync started before the others were written");
    assert.equal(disk.syncs.length, 1);

    disk.completeSync();
    assert.deepEqual(done, [1, 2, 3]);
    assert.equal(disk.syncs.length, 0);
  });

  test("a save issued from a completion callback completes in order", () => {
    const { disk, log } = pooled();
    const done: string[] = [];

    log.save({ entries: [entry(1)] }, true, () => {
      done.push("1");
      assert.equal(
        log.save({ entries: [entry(3)] }, true, () => done.push("3")),
        false,
      );
    });
    log.save({ entries: [entry(2)] }, true, () => done.push("2"));
    while (disk.syncs.length > 0) disk.completeSync();

    assert.deepEqual(done, ["1", "2", "3"]);
  });

  test("a commit-only save waits for earlier saves and writes nothing", () => {
    const { disk, log } = pooled();
    const done: string[] = [];
    log.save({ entries: [entry(1)] }, true, () => done.push("entry"));
    const writes = disk.writes.length;

    const write = { hardState: hardState({ term: 0, vote: 0n, commit: 1 }), entries: [] };
    assert.equal(
      log.save(write, false, () => done.push("commit")),
      false,
    );
    assert.equal(disk.writes.length, writes);

    disk.completeSync();
    assert.deepEqual(done, ["entry", "commit"]);

    assert.ok(log.save(write, false, never), "nothing is under way now");
  });

  test(`${syncWaitersMax} waiting saves make the next one block`, () => {
    const { disk, log } = pooled();
    let done = 0;
    const save = (i: number): void => {
      assert.equal(
        log.save({ entries: [entry(i)] }, true, () => done++),
        false,
      );
    };

    const before = disk.syncCount;
    for (let i = 1; i < syncWaitersMax; i++) save(i);
    assert.equal(disk.syncCount, before, "no sync has ended yet");

    save(syncWaitersMax);
    assert.equal(disk.syncCount, before + 1, "the save waited for the disk");

    disk.completeSync();
    assert.equal(done, syncWaitersMax, "nothing is left to sync");
  });

  test("the old segment is synced before the next one is written to", () => {
    const disk = new FaultyDisk();
    const segmentBytesMax = segmentHeadBytes + 4 * sector;
    const log = openRaftLog(options(disk, { sync: "pooled", segmentBytesMax }));

    for (let i = 1; i < 9; i++) log.save({ entries: [entry(i)] }, true, () => {});

    for (const name of disk.list().slice(0, -1)) {
      assert.equal(disk.files.get(name)?.unsynced.length, 0, name);
    }
    assert.ok(disk.list().length > 1);
  });
});

describe("log syncs on a slow disk", () => {
  test("a slow disk moves syncs to the thread pool, and a fast disk moves them back", () => {
    const disk = new FaultyDisk();
    let nowMs = 0;
    // Each clock reading advances time by half of the current sync duration.
    let syncMs = 0.1;
    const clock = { nowMs: () => (nowMs += syncMs) };
    const log = openRaftLog(options(disk, { sync: "auto", clock }));
    let index = 1;
    const save = (): boolean => {
      const inline = log.save({ entries: [entry(index++)] }, true, () => {});
      while (disk.syncs.length > 0) disk.completeSync();
      return inline;
    };
    assert.ok(save(), "inline at first");

    syncMs = 10;
    let count = 0;
    while (save()) assert.ok(++count < 20, "it never noticed");

    syncMs = 0.1;
    count = 0;
    while (!(save() && save())) assert.ok(++count < 5000, "it never came back");
  });
});

test("the log measures its writes and both kinds of syncs, and logs a slow sync", () => {
  for (const sync of ["inline", "pooled"] as const) {
    const disk = new FaultyDisk();
    const counters = new DiskCounters();
    const { log, lines } = recordingLog();
    let nowMs = 0;
    let stepMs = 0;
    const clock = { nowMs: () => (nowMs += stepMs) };
    const raftLog = openRaftLog(options(disk, { sync, clock, counters, log }));
    const { writtenBytes } = counters;

    stepMs = 2_000;
    raftLog.save({ entries: [entry(1)] }, true, () => {});
    while (disk.syncs.length > 0) disk.completeSync();

    assert.equal(counters.writtenBytes - writtenBytes, sector);
    assert.equal(counters.writeSec.sum, 2, sync);
    assert.equal(counters.syncSec.sum, 2, sync);
    assert.deepEqual(lines, ["slow fdatasync"]);
  }
});

describe("log writes on a failing disk", () => {
  interface Failure {
    readonly name: string;
    readonly sync: "inline" | "pooled";
    readonly fault: "write" | "sync";
    readonly code: string;
    readonly kind: string;
  }
  const rows: readonly Failure[] = [
    { name: "write", sync: "inline", fault: "write", code: "EIO", kind: "io" },
    { name: "inline sync", sync: "inline", fault: "sync", code: "EIO", kind: "io" },
    { name: "pooled sync", sync: "pooled", fault: "sync", code: "EIO", kind: "io" },
    { name: "full disk", sync: "inline", fault: "write", code: "ENOSPC", kind: "noSpace" },
  ];
  for (const { name, sync, fault, code, kind } of rows) {
    test(`${name}: the save and all later ones fail, and nothing more is written`, async () => {
      const disk = new FaultyDisk();
      const log = openRaftLog(options(disk, { sync }));
      disk.faults[fault] = code;

      const errors: (Error | undefined)[] = [];
      const first = new Promise<void>((resolve) => {
        const done = (error?: Error): void => {
          errors.push(error);
          resolve();
        };
        assert.equal(log.save({ entries: [entry(1)] }, true, done), false);
      });
      assert.equal(errors.length, 0, "never within the save");

      disk.completeSync();
      await first;

      delete disk.faults[fault];
      const writes = disk.writes.length;
      await new Promise<void>((resolve) => {
        const done = (error?: Error): void => {
          errors.push(error);
          resolve();
        };
        assert.equal(log.save({ entries: [entry(2)] }, true, done), false);
      });
      log.close();

      assert.equal(
        disk.writes.length,
        writes,
        "a page cache that failed once is not trusted again",
      );
      for (const error of errors) {
        assert.ok(error instanceof LogFault);
        assert.equal(error.failure.kind, kind);
      }
      assert.equal(log.lastIndex(), 2, "what was handed over can still be read");
      assert.equal(log.fault()?.failure.kind, kind);
    });
  }

  for (const recentBytesMax of [1, 1024 * 1024]) {
    test(`entries of a failed write can be read, with a cache of ${recentBytesMax} bytes`, () => {
      const disk = new FaultyDisk();
      const written = [entry(1), entry(2)];
      const unwritten = [entry(3), entry(4)];
      assert.ok(openRaftLog(options(disk)).save({ entries: written }, true, never));
      const log = openRaftLog(options(disk, { recentBytesMax }));

      disk.faults.write = "ENOSPC";
      for (const one of unwritten) log.save({ entries: [one] }, true, () => {});

      const range = { from: LogIndex(1), to: LogIndex(5), bytesMax: 1024 };
      assert.deepEqual(log.entries(range), [...written, ...unwritten]);
    });
  }

  test("a failed pooled sync fails all waiting saves in order", () => {
    const { disk, log } = pooled();
    const failed: number[] = [];
    for (const i of [1, 2, 3]) {
      log.save({ entries: [entry(i)] }, true, (error) => error && failed.push(i));
    }

    disk.faults.sync = "EIO";
    disk.completeSync();

    assert.deepEqual(failed, [1, 2, 3]);
  });

  test("a full disk is detected early, and stops the log once the segment is full", async () => {
    const disk = new FaultyDisk();
    const { log: notes, lines } = recordingLog();
    const segmentBytesMax = segmentHeadBytes + 32 * sector;
    disk.faults.prepare = "ENOSPC";
    const log = openRaftLog(options(disk, { segmentBytesMax, log: notes }));
    disk.faults.create = "ENOSPC";

    let index = 1;
    while (disk.prepared.length === 0) {
      assert.ok(log.save({ entries: [entry(index++)] }, true, never));
    }
    disk.completeSync();
    assert.deepEqual(lines, ["no space left on the disk for the log"]);

    let error: Error | undefined;
    await new Promise<void>((resolve) => {
      const done = (failure?: Error): void => {
        error = failure;
        resolve();
      };
      while (log.save({ entries: [entry(index++)] }, true, done));
    });
    assert.ok(error instanceof LogFault);
    assert.deepEqual(error.failure, { kind: "noSpace", file: "0000000002.wal" });

    const again = openRaftLog(options(disk.clone()));
    assert.equal(again.lastIndex(), index - 2, "all that was acknowledged is there");
  });

  test("a log on a full disk reserves the rest of its segment and checks for free space", () => {
    const disk = new FaultyDisk();
    const segmentBytesMax = 1024 * 1024;
    const log = openRaftLog(options(disk, { segmentBytesMax }));
    const spaceFor = (bytes: number) => ({
      isOutOfSpace: log.isOutOfSpace,
      hasSpace: log.hasSpace(bytes),
    });
    assert.deepEqual(spaceFor(2 * segmentBytesMax), { isOutOfSpace: false, hasSpace: true });

    disk.faults.prepare = "ENOSPC";
    let index = 1;
    const fill = (data: Uint8Array): void => {
      while (disk.prepared.length === 0) {
        assert.ok(log.save({ entries: [{ ...entry(index++), data }] }, true, never));
      }
    };
    fill(new Uint8Array(100_000));
    disk.completeSync();
    assert.deepEqual(spaceFor(50_000), { isOutOfSpace: true, hasSpace: true });
    assert.equal(log.hasSpace(segmentBytesMax / 2), false, "a part is left for votes");

    log.checkSpace();
    log.checkSpace();
    assert.equal(disk.prepared.length, 2, "one look at a time");
    disk.completeSync();
    assert.equal(log.isOutOfSpace, true);

    delete disk.faults.prepare;
    log.checkSpace();
    disk.completeSync();
    assert.deepEqual(spaceFor(2 * segmentBytesMax), { isOutOfSpace: false, hasSpace: true });

    log.checkSpace();
    assert.equal(disk.prepared.length, 3, "nothing to look for");
  });

  test("creating a log on a full disk fails", () => {
    const disk = new FaultyDisk();
    disk.faults.create = "ENOSPC";
    assert.throws(() => openRaftLog(options(disk)), {
      message: "no space left on the disk for log file 0000000001.wal",
    });

    delete disk.faults.create;
    disk.faults.sync = "EIO";
    assert.throws(() => openRaftLog(options(disk)), { message: /failed: EIO$/ });
    assert.equal(disk.closedFiles, 1);
  });

  test("a failure to remove a segment does not stop the log", () => {
    const disk = new FaultyDisk();
    const { log: notes, lines } = recordingLog();
    const segmentBytesMax = segmentHeadBytes + 4 * sector;
    const log = openRaftLog(options(disk, { segmentBytesMax, log: notes }));
    for (let i = 1; i < 9; i++) assert.ok(log.save({ entries: [entry(i)] }, true, never));
    disk.remove = () => {
      throw new Error("EBUSY");
    };

    log.compact(LogIndex(8), membership);

    assert.equal(lines[0], "could not remove a log segment");
    assert.ok(log.save({ entries: [entry(9)] }, true, never));
  });
});
