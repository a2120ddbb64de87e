// Segments with the names of earlier releases are renamed, with a power cut at any step.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { FsLogDisk } from "../../../src/storage/wal/diskFs.ts";
import type { LogDisk } from "../../../src/storage/wal/logDisk.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { openReadOnlyLog, type ReadOnlyLog } from "../../../src/storage/wal/readOnlyLog.ts";
import { segmentHeadBytes, segmentName } from "../../../src/storage/wal/segment.ts";
import { contentsOf } from "../../setup/support.ts";
import { entries, hardState, never, options } from "./logFixture.ts";

const segmentBytesMax = segmentHeadBytes + 8 * sector;
const lastIndex = 24;
const vote = hardState({ term: 5, vote: 0xa3n, commit: 2 });

const oldName = (name: string): string => name.replace(/\.wal$/, ".log");
const open = (disk: LogDisk, { mayCreate = false } = {}): DiskRaftLog =>
  openRaftLog(options(disk, { segmentBytesMax, mayCreate }));

/** Writes several segments, and gives them the old names. @returns the new names. */
function writeOldLog(disk: LogDisk): readonly string[] {
  const log = open(disk, { mayCreate: true });
  for (let from = 1; from <= lastIndex; from += 3) {
    log.save({ entries: entries({ from, to: from + 3, term: 1, bytes: 300 }) }, true, never);
  }
  log.save({ hardState: vote, entries: [] }, true, never);
  log.close();

  const names = disk.list().toSorted();
  assert.ok(names.length > 3);
  for (const name of names) disk.rename(name, oldName(name));
  return names;
}

function checkComplete(log: ReadOnlyLog, reason?: string): void {
  assert.equal(log.base().index, 0, reason);
  assert.equal(log.lastIndex(), lastIndex, reason);
  assert.deepEqual(log.initialState().hardState, vote, reason);
  assert.equal(log.initialState().repair, undefined, reason);
  log.close();
}

function copyToNewName(disk: FaultyDisk, name: string): void {
  disk.files.set(name, disk.clone().files.get(oldName(name)) ?? assert.fail(name));
}

for (const hasCopies of [false, true]) {
  const title = hasCopies ? "some of which also have the new name" : "oldest first";
  test(`a power cut at any step of renaming the segments, ${title}, loses nothing`, () => {
    const original = new FaultyDisk();
    const names = writeOldLog(original);
    if (hasCopies) {
      for (const sequence of [1, names.length]) copyToNewName(original, segmentName(sequence));
    }

    for (let steps = 0; steps <= names.length; steps++) {
      const disk = original.clone();
      disk.stepsLeft = steps;
      assert.throws(() => open(disk), { name: "LogFault" });

      const after = disk.crash(() => false);
      const left = after.list().filter((name) => name.endsWith(".log"));
      assert.deepEqual(left.sort(), names.slice(steps).map(oldName), "0.15.0 sees the newest ones");

      checkComplete(open(after), `after ${steps} steps`);
      assert.ok(after.list().every((name) => name.endsWith(".wal")));
    }
  });
}

test("different files for one segment are rejected before any file is renamed", () => {
  const disk = new FaultyDisk();
  writeOldLog(disk);
  copyToNewName(disk, segmentName(3));
  disk.flip(segmentName(3), segmentHeadBytes + 100, 1);
  const before = disk.list();

  assert.throws(() => open(disk), /0000000003.wal and 0000000003.log are different copies/);
  assert.deepEqual(disk.list(), before);
});

test("a read-only log opens with any mixture of names, and changes none", () => {
  const directory = tempDir();
  const disk = new FsLogDisk(directory);
  const names = writeOldLog(disk);

  const check = (): void => {
    const before = contentsOf(directory);
    checkComplete(openReadOnlyLog(directory, options(disk).owner));
    assert.deepEqual(contentsOf(directory), before);
  };
  for (const name of names) {
    check();
    fs.linkSync(join(directory, oldName(name)), join(directory, name));
    check();
    fs.rmSync(join(directory, oldName(name)));
  }
  check();
});

test("of two links to one segment, only the new name stays", () => {
  const directory = tempDir();
  const names = writeOldLog(new FsLogDisk(directory));
  for (const name of names) fs.linkSync(join(directory, oldName(name)), join(directory, name));

  checkComplete(open(new FsLogDisk(directory)));
  assert.doesNotMatch(fs.readdirSync(directory).join(), /\.log/);
});
