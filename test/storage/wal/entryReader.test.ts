// How much the log reads from its disk for entries that are not in memory.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import type { Entry } from "../../../src/raft/types.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { entries, never, options } from "./logFixture.ts";

const readBytesMax = 128 * 1024;

/** Saves each entry in a batch of its own, and reopens the log, so that none is in memory. */
function reopenWith(t: TestContext, written: readonly Entry[], segmentBytesMax = 4 << 20) {
  const disk = new FaultyDisk();
  const first = openRaftLog(options(disk, { segmentBytesMax }));
  for (const entry of written) first.save({ entries: [entry] }, true, never);
  first.close();

  const readLengths: number[] = [];
  const open = disk.open.bind(disk);
  t.mock.method(disk, "open", (name: string) => {
    const file = open(name);
    const read = file.read.bind(file);
    file.read = (into, offset) => {
      readLengths.push(into.length);
      return read(into, offset);
    };
    return file;
  });
  const log = openRaftLog(options(disk, { segmentBytesMax }));

  /** @returns the length of each read of the disk. */
  const readRange = (from: number, to: number): readonly number[] => {
    readLengths.length = 0;
    const found = log.entries({ from: LogIndex(from), to: LogIndex(to), bytesMax: Infinity });
    assert.deepEqual(found, written.slice(from - 1, to - 1));
    return [...readLengths];
  };
  return { disk, log, readRange };
}

for (const bytes of [20, 50_000]) {
  test(`a single entry of ${bytes} bytes costs one read of about its size`, (t) => {
    const written = entries({ from: 1, to: 21, bytes });
    const { readRange } = reopenWith(t, written);

    for (const { index } of written) {
      const [length = NaN, ...further] = readRange(index, index + 1);
      // The last entry is followed by the batches of the close and of the start.
      assert.ok(length <= bytes + 3 * sector, `${length} bytes were read for entry ${index}`);
      assert.deepEqual(further, []);
    }
  });
}

for (const bytes of [20, 1_000, 50_000]) {
  test(`consecutive entries of ${bytes} bytes share reads of 128 KiB`, (t) => {
    const batchBytes = Math.ceil((bytes + 200) / sector) * sector;
    const count = 3 * Math.floor(readBytesMax / batchBytes);
    const { readRange } = reopenWith(t, entries({ from: 1, to: count + 1, bytes }));

    const lengths = readRange(1, count + 1);

    assert.equal(lengths.length, 3);
    assert.ok(Math.max(...lengths) <= readBytesMax);
  });
}

test("a range costs one read in each of its short segments", (t) => {
  const written = entries({ from: 1, to: 29, bytes: 10_000 });
  const { disk, readRange } = reopenWith(t, written, 64 * 1024);

  assert.equal(disk.list().length, 6);
  assert.equal(readRange(1, 29).length, 6);
});

test("the entries before a failed write stay readable", (t) => {
  const { disk, log, readRange } = reopenWith(t, entries({ from: 1, to: 4 }));
  disk.faults.write = "EIO";

  log.save({ entries: entries({ from: 4, to: 5 }) }, true, () => {});

  assert.equal(log.fault()?.failure.kind, "io");
  readRange(1, 4);
});
