// Segments whose space is reserved without zeros: the written bytes, the contents, and power cuts.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { FaultyDisk } from "../../../src/simulator/storage/faultyDisk.ts";
import { allocate } from "../../../src/storage/wal/allocate.ts";
import { FsLogDisk } from "../../../src/storage/wal/diskFs.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { segmentName } from "../../../src/storage/wal/segment.ts";
import { contentsOf, entry, options } from "./logFixture.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const segmentBytesMax = 2 << 20;
const largeSyncBytes = 32 << 10;
const small = 3_000;
const large = 200_000;
const repeated = (count: number, bytes: number): number[] => Array(count).fill(bytes);

function append(log: DiskRaftLog, bytes: number): Promise<Error | undefined> {
  return new Promise((resolve) => {
    if (log.save({ entries: [entry(log.lastIndex() + 1, { term: 1, bytes })] }, true, resolve)) {
      resolve(undefined);
    }
  });
}

/** The bytes of the writes that lie beyond the write after them. */
function zerosAhead(disk: FaultyDisk, sequence: number): number {
  const writes = disk.writes.filter(({ name }) => name === segmentName(sequence));
  const ahead = writes.filter(({ offset }, at) => offset > (writes[at + 1]?.offset ?? offset));
  return ahead.reduce((sum, { bytes }) => sum + bytes, 0);
}

test("zeros are written ahead of small appends only, and only once", async (t) => {
  const disk = new FaultyDisk();
  const prepare = t.mock.method(disk, "prepare").mock;
  const log = openRaftLog(options(disk, { segmentBytesMax, largeSyncBytes }));
  const zerosIn = (sequence: number): number => zerosAhead(disk, sequence);

  while (disk.files.size < 3) await append(log, large);
  while (disk.files.size < 5) await append(log, small);

  const needsZeros = prepare.calls.map((call) => call.arguments[1]);
  assert.deepEqual(needsZeros, [false, false, true, true]);
  assert.deepEqual([1, 2, 4].map(zerosIn), [0, 0, 0]);
  assert.ok(zerosIn(3) > 0.7 * segmentBytesMax && zerosIn(3) < segmentBytesMax);
});

for (const writers of [1, 2]) {
  test(`syncs of 60 kB need zeros only for a single writer: ${writers}`, (t) => {
    const disk = new FaultyDisk();
    const prepare = t.mock.method(disk, "prepare").mock;
    const log = openRaftLog(options(disk, { segmentBytesMax, sync: "pooled" }));

    while (prepare.callCount() === 0) {
      for (let i = 0; i < writers; i++) void append(log, 60_000);
      while (disk.syncs.length > 0) disk.completeSync();
    }

    assert.equal(prepare.calls[0]?.arguments[1], writers === 1);
  });
}

test(`a power cut at any step between large and small appends loses nothing (seed ${seed})`, async () => {
  const random = new Prng(seed);
  const sizes = [...repeated(13, 4_000), ...repeated(55, 20), ...repeated(4, 4_000)];
  const limits = { segmentBytesMax: 32 << 10, largeSyncBytes: 1024 };

  for (let steps = 0, acknowledged = 0; acknowledged < sizes.length; steps++) {
    const disk = new FaultyDisk();
    const log = openRaftLog(options(disk, limits));

    disk.stepsLeft = steps;
    acknowledged = 0;
    for (const bytes of sizes) {
      if (await append(log, bytes)) break;
      acknowledged++;
    }
    if (acknowledged === sizes.length) assert.ok(zerosAhead(disk, 3) > 0);

    const crashed = disk.crash(() => random.oneIn(2));
    const { entries } = contentsOf(openRaftLog(options(crashed, { ...limits, mayCreate: false })));
    assert.deepEqual(
      entries,
      contentsOf(log).entries.slice(0, Math.max(acknowledged, entries.length)),
      `${steps} steps`,
    );
  }
});

/** Writes a real log. @returns its segments, and whether any spare file was filled with zeros. */
async function writeLog(
  t: TestContext,
  isBackground: boolean,
): Promise<{ segments: Buffer[]; hasFilled: boolean }> {
  const directory = tempDir();
  const disk = new FsLogDisk(directory);
  const prepare = disk.prepare.bind(disk);
  let prepared = Promise.resolve();
  disk.prepare = (bytes, needsZeros, done) => {
    prepared = new Promise<Error | undefined>((resolve) =>
      prepare(bytes, needsZeros, resolve),
    ).then(done);
  };
  const log = openRaftLog(options(disk, { segmentBytesMax, largeSyncBytes, salt: () => 1n }));
  if (isBackground) disk.runInBackground(silentLog);

  const fill = t.mock.method(fs, "write").mock;
  for (const bytes of [...repeated(11, large), ...repeated(30, small), large, small]) {
    assert.equal(await append(log, bytes), undefined);
    await prepared;
  }
  log.close();
  await disk.settled();

  const hasFilled = fill.callCount() > 0;
  fill.restore();
  const segments = disk
    .list()
    .toSorted()
    .map((name) => fs.readFileSync(join(directory, name)));
  return { segments, hasFilled };
}

for (const isBackground of [false, true]) {
  test(`the files are the same with and without fallocate: ${isBackground ? "background" : "blocking"}`, async (t) => {
    const probe = fs.openSync(join(tempDir(), "probe"), "w");
    const isSupported = await allocate(probe, 4_096);
    fs.closeSync(probe);
    if (!isSupported) return t.skip("needs koffi and fallocate");

    const reserved = await writeLog(t, isBackground);
    const { arch } = process;
    Object.defineProperty(process, "arch", { value: "arm" });
    t.after(() => Object.defineProperty(process, "arch", { value: arch }));
    const filled = await writeLog(t, isBackground);

    assert.equal(reserved.hasFilled, false);
    assert.equal(filled.hasFilled, true);
    assert.equal(reserved.segments.length, 2);
    assert.ok(Buffer.concat(reserved.segments).equals(Buffer.concat(filled.segments)));
  });
}

test("a failed fallocate is not taken for a reservation", async () => {
  assert.equal(await allocate(-1, 4_096), false);
});
