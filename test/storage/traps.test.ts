// The disk's traps by name: each way in which a disk fails, and that it neither loses what was
// acknowledged nor serves what is wrong. Other files have the details; here each trap has one test.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { LogIndex, MemberId } from "../../src/base/brand.ts";
import { isPermanent } from "../../src/server/host/permanent.ts";
import { FaultyDisk, sector } from "../../src/simulator/storage/faultyDisk.ts";
import { EngineFault } from "../../src/storage/engineFault.ts";
import { LmdbEngine } from "../../src/storage/lmdb/lmdbEngine.ts";
import { type LogFailure, LogFault } from "../../src/storage/wal/log.ts";
import { type DiskRaftLog, openRaftLog } from "../../src/storage/wal/raftLog.ts";
import { batchHeadBytes, recordHeadBytes } from "../../src/storage/wal/record.ts";
import { numbered, onEachEngine, submit } from "./lmdb/storeFixture.ts";
import { contentsOf, entries, entry, hardState, never, options } from "./wal/logFixture.ts";

const first = "0000000001.wal";
const folder = tempDir();

const open = (disk: FaultyDisk, changed = {}): DiskRaftLog =>
  openRaftLog(options(disk, { mayCreate: false, ...changed }));

function faultOf(run: () => unknown): LogFault {
  try {
    run();
  } catch (error) {
    if (error instanceof LogFault) return error;
    throw error;
  }
  return assert.fail("nothing was found");
}

const failureOf = (run: () => unknown): LogFailure => faultOf(run).failure;

/** Entries 1 to 9 in three batches, closed. */
function logOfNine(): FaultyDisk {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk));
  for (const from of [1, 4, 7]) {
    const batch = entries({ from, to: from + 3, term: 1, bytes: 400 });
    assert.ok(log.save({ entries: batch }, true, never));
  }
  log.close();
  return disk;
}

/** Offset of the data of entry `index`. */
function dataOf(disk: FaultyDisk, index: number): number {
  const image = Buffer.from(disk.files.get(first)?.current ?? []);
  const at = image.indexOf(entry(index, { term: 1, bytes: 400 }).data);
  return at >= 0 ? at : assert.fail(`entry ${index} is there`);
}

test("trap: bit flip in an acknowledged record: repaired by peers, or rejected without peers", () => {
  const disk = logOfNine();
  disk.flip(first, dataOf(disk, 5) + 7, 2);

  const alone = faultOf(() => open(disk.clone()));
  assert.equal(alone.failure.kind, "damaged");
  assert.match(alone.message, /entry 5 of term 1\); the entries up to 3 of term 1 are intact$/);
  assert.equal(isPermanent(alone, "start"), true);

  const repaired = open(disk, { mayRepair: true });
  assert.equal(repaired.lastIndex(), 3);
  assert.deepEqual(repaired.initialState().repair, { index: 9, term: 1 });
});

test("trap: only a torn write at the end is truncated", () => {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk, { sync: "pooled" }));
  log.save({ entries: entries({ from: 1, to: 4, term: 1, bytes: 400 }) }, true, () => {});
  disk.completeSync();
  const acknowledged = contentsOf(log);

  log.save({ entries: entries({ from: 4, to: 9, term: 1, bytes: 400 }) }, true, () => {});
  const after = open(disk.crash((_, sectorNumber) => sectorNumber % 2 === 0));

  assert.deepEqual(contentsOf(after), acknowledged);
  assert.equal(after.tornTail, true);
});

test("trap: a lost write in the middle is not mistaken for a torn tail", () => {
  const disk = logOfNine();
  const { offset, bytes } = disk.writes.at(-3) ?? assert.fail();
  disk.patch(first, offset, new Uint8Array(bytes));

  const { kind } = failureOf(() => open(disk.clone()));
  assert.equal(kind, "damaged");

  const log = open(disk, { mayRepair: true });
  assert.equal(log.initialState().repair?.index, 9);
});

// Entries of 416 bytes of data fill a sector up to its end behind the head of their batch, and of
// 480 bytes a whole one: the record that strays covers another one exactly, and every checksum
// passes.
function logOfSectors(): { disk: FaultyDisk; places: Map<number, number> } {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk));
  const places = new Map<number, number>();
  for (const from of [1, 4, 7]) {
    const batch = [
      entry(from, { term: 1, bytes: 416 }),
      entry(from + 1, { term: 1, bytes: 480 }),
      entry(from + 2, { term: 1, bytes: 480 }),
    ];
    assert.ok(log.save({ entries: batch }, true, never));
    const { offset } = disk.writes.at(-1) ?? assert.fail();
    for (let i = 0; i < 3; i++) places.set(from + i, offset + i * sector);
  }
  log.close();
  return { disk, places };
}

const sectorAt = (disk: FaultyDisk, offset: number): Uint8Array =>
  disk.files.get(first)?.current.slice(offset, offset + sector) ?? assert.fail();

test("trap: misdirected write: a record at the wrong offset is detected by its index and term", () => {
  const { disk, places } = logOfSectors();
  for (const [from, to] of [
    [2, 5],
    [5, 6],
    [8, 9],
    [3, 9],
    [9, 8],
    [6, 2],
  ] as const) {
    const strayed = disk.clone();
    strayed.patch(first, places.get(to) ?? 0, sectorAt(disk, places.get(from) ?? 0));
    const reason = `${from} over ${to}`;

    const failure = failureOf(() => open(strayed.clone()));
    assert.equal(failure.kind, "damaged", reason);

    const log = open(strayed, { mayRepair: true });
    assert.equal(log.initialState().repair?.index, 9, reason);
    assert.equal(log.lastIndex(), 3 * Math.floor((to - 1) / 3), reason);
  }
});

test("trap: misdirected write: a one-entry batch that overwrites another is detected", () => {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk));
  const places: number[] = [0];
  // The head in a sector of its own: a large hard state record, as it were, is what it takes.
  for (let index = 1; index <= 6; index++) {
    log.save({ entries: [entry(index, { term: 1, bytes: 100 })] }, true, never);
    places.push(disk.writes.at(-1)?.offset ?? 0);
  }
  log.close();

  for (const [from, to] of [
    [1, 6],
    [2, 3],
    [6, 2],
    [4, 1],
  ] as const) {
    const strayed = disk.clone();
    strayed.patch(first, places[to] ?? 0, sectorAt(disk, places[from] ?? 0));
    assert.equal(failureOf(() => open(strayed.clone())).kind, "damaged", `batch ${from} at ${to}`);

    // Without its head, the record alone.
    const bare = disk.clone();
    const record = sectorAt(disk, places[from] ?? 0).subarray(batchHeadBytes);
    bare.patch(first, (places[to] ?? 0) + batchHeadBytes, record);
    assert.equal(failureOf(() => open(bare)).kind, "damaged", `record ${from} at ${to}`);
  }
});

test("trap: misdirected write: a batch from another segment fails its checksum", () => {
  const disk = new FaultyDisk();
  const small = { segmentBytesMax: 4096 + 6 * sector };
  const log = openRaftLog(options(disk, small));
  for (let index = 1; index <= 12; index++) {
    log.save({ entries: [entry(index, { term: 1, bytes: 100 })] }, true, never);
  }
  log.close();

  const second = "0000000002.wal";
  const strayed = disk.files.get(second)?.current.slice(4096, 4096 + sector) ?? assert.fail();
  disk.patch(first, 4096 + 2 * sector, strayed);

  assert.equal(failureOf(() => open(disk, small)).kind, "damaged");
});

test("trap: misdirected write: a stale entry with the same index is detected on read", () => {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk, { recentBytesMax: 0 }));
  log.save({ entries: entries({ from: 1, to: 4, term: 1, bytes: 100 }) }, true, never);
  const old = disk.writes.at(-1)?.offset ?? 0;
  const replacement = {
    hardState: hardState({ term: 2, vote: 0n, commit: 0 }),
    entries: entries({ from: 1, to: 4, term: 2, bytes: 100 }),
  };
  log.save(replacement, true, never);
  // The vote comes twice: the batch, and one for the vote alone.
  const place = (disk.writes.at(-2)?.offset ?? 0) + recordHeadBytes + 8;

  const records = 3 * (recordHeadBytes + 104);
  const bytes = disk.files.get(first)?.current.slice(old, old + batchHeadBytes + records);
  disk.patch(first, place + batchHeadBytes, bytes?.subarray(batchHeadBytes) ?? assert.fail());

  const range = { from: LogIndex(1), to: LogIndex(4), bytesMax: 1e6 };
  const failure = failureOf(() => log.entries(range));
  assert.equal(failure.kind, "damaged");
});

for (const code of ["EIO", "ENOSPC"]) {
  test(`trap: ${code} on a write of the log stops the member${code === "EIO" ? " permanently" : ""}`, async () => {
    const disk = new FaultyDisk();
    const log = openRaftLog(options(disk));
    disk.faults.write = code;

    const error = await new Promise<Error | undefined>((done) => {
      assert.equal(log.save({ entries: entries({ from: 1, to: 2 }) }, true, done), false);
    });
    assert.ok(error instanceof LogFault);
    assert.equal(isPermanent(error, "run"), code === "EIO");

    disk.faults.write = undefined;
    const written = disk.writes.length;
    const later = await new Promise((done) =>
      log.save({ entries: entries({ from: 2, to: 3 }) }, true, done),
    );
    assert.equal(later, error, "nothing is written behind a gap");
    assert.equal(disk.writes.length, written);
  });
}

test("trap: failed fsync stops the member permanently: the page cache cannot be trusted", async () => {
  for (const sync of ["inline", "pooled"] as const) {
    const disk = new FaultyDisk();
    const log = openRaftLog(options(disk, { sync }));
    disk.faults.sync = "EIO";

    const saved = new Promise<Error | undefined>((done) => {
      assert.equal(log.save({ entries: entries({ from: 1, to: 2 }) }, true, done), false);
    });
    disk.completeSync();
    const error = await saved;
    assert.ok(error instanceof LogFault, sync);
    assert.equal(isPermanent(error, "run"), true);

    // The next sync would succeed, and prove nothing.
    disk.faults.sync = undefined;
    const later = await new Promise((done) =>
      log.save({ entries: entries({ from: 2, to: 3 }) }, true, done),
    );
    assert.equal(later, error, sync);
  }
});

/** Limits this process's file size to `bytes`. @returns false where that is unsupported. */
function limitFiles(bytes: number | "unlimited"): boolean {
  try {
    const args = ["--pid", `${process.pid}`, `--fsize=${bytes}:`];
    execFileSync("prlimit", args, { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}

onEachEngine("trap: a failed batch of the store stops the member permanently", async (name, t) => {
  const directory = path.join(folder, name);
  const engine = new LmdbEngine({ engine: name, directory, mapBytes: 1 << 20 });
  await submit(engine, { puts: numbered({ from: 0, to: 9, valueBytes: 100 }) });

  // Without a listener the signal ends the process; with one the write fails.
  const nop = (): void => {};
  process.on("SIGXFSZ", nop);
  if (!limitFiles(engine.size().allocatedBytes)) return t.skip("needs prlimit");

  try {
    const puts = numbered({ from: 9, to: 200, valueBytes: 1000 });
    const error: unknown = await submit(engine, { puts }).catch((reason) => reason);
    assert.ok(error instanceof EngineFault, String(error));
    assert.equal(error.failure.kind, "io");
    assert.equal(isPermanent(error, "run"), true);
  } finally {
    limitFiles("unlimited");
    process.off("SIGXFSZ", nop);
  }

  const rows: string[] = [];
  const pin = engine.pin();
  pin.next(({ key }) => rows.push(Buffer.from(key).toString("hex")) > 0);
  assert.equal(rows.length, 9, "nothing of the batch is there");
  await engine.close();
});

test("trap: damage found by a read at run time is repaired at the next start", () => {
  const disk = logOfNine();
  const log = open(disk, { recentBytesMax: 0, mayRepair: true });
  disk.flip(first, dataOf(disk, 5) + 7, 2);

  const range = { from: LogIndex(1), to: LogIndex(9), bytesMax: 1e6 };
  const fault = faultOf(() => log.entries(range));
  assert.equal(isPermanent(fault, "run"), false);

  const next = open(
    disk.crash(() => true),
    { mayRepair: true },
  );
  assert.equal(next.lastIndex(), 3);
  assert.deepEqual(next.initialState().repair, { index: 9, term: 1 });
});

test("trap: a vote in the damaged part of the log is preserved", () => {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk));
  log.save({ entries: entries({ from: 1, to: 4, term: 1, bytes: 400 }) }, true, never);
  const { offset } = disk.writes.at(-1) ?? assert.fail();
  log.save({ hardState: hardState({ term: 7, vote: 0xa3n, commit: 0 }), entries: [] }, true, never);
  log.close();

  disk.flip(first, offset + batchHeadBytes + 40, 1);

  const { hardState: state, repair } = open(disk, { mayRepair: true }).initialState();
  assert.equal(state.term, 7);
  assert.equal(state.vote, MemberId(0xa3n));
  assert.equal(repair?.index, 3);
});
