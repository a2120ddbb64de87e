// Recovery of the segment log: what a crash may do is repaired, what it cannot do is reported.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { LogIndex, MemberId, noMember, Term } from "../../../src/base/brand.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { type LogFailure, LogFault } from "../../../src/storage/wal/log.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { batchHeadBytes, RecordBuilder, recordHeadBytes } from "../../../src/storage/wal/record.ts";
import { segmentHeadBytes, segmentSeed } from "../../../src/storage/wal/segment.ts";
import {
  contentsOf,
  entries,
  entry,
  hardState,
  type LogContents,
  membership,
  never,
  options,
} from "./logFixture.ts";

const first = "0000000001.wal";

function open(disk: FaultyDisk, changed = {}): DiskRaftLog {
  return openRaftLog(options(disk, { mayCreate: false, ...changed }));
}

function failureOf(run: () => unknown): LogFailure {
  try {
    run();
  } catch (error) {
    if (error instanceof LogFault) return error.failure;
    throw error;
  }
  return assert.fail("the log opened");
}

/** A log with one batch per item; each item is a run of entries of 24 bytes. */
function logOf(disk: FaultyDisk, runs: readonly (readonly [from: number, to: number])[]) {
  const log = openRaftLog(options(disk));
  for (const [from, to] of runs) {
    assert.ok(log.save({ entries: entries({ from, to, term: 1, bytes: 24 }) }, true, never));
  }
  return log;
}

describe("recovery of a log with a torn tail", () => {
  const disk = new FaultyDisk();
  const log = logOf(disk, [
    [1, 4],
    [4, 6],
  ]);
  const before = disk.clone();
  const pictureBefore = contentsOf(log);

  const lastSave = {
    hardState: hardState({ term: 2, vote: 0xa2n, commit: 3 }),
    entries: entries({ from: 6, to: 26, term: 2, bytes: 40 }),
  };
  log.save(lastSave, true, never);
  const pictureAfter = contentsOf(log);
  // The vote is written once more, behind the batch.
  const last = disk.writes.at(-2) ?? assert.fail();
  const written = disk.files.get(first)?.current.slice(last.offset, last.offset + last.bytes);
  const whole = batchHeadBytes + (recordHeadBytes + 8) + 20 * (recordHeadBytes + 40);

  // An unsynced vote is kept once the batch header that records it is on disk.
  const pictureVoted = {
    ...pictureBefore,
    state: { ...pictureBefore.state, term: Term(2), vote: MemberId(0xa2n) },
  };

  test("a torn tail is truncated wherever the write ended", () => {
    assert.ok(written && written.length > 2 * sector);
    for (let length = 0; length <= written.length; length++) {
      const torn = before.clone();
      torn.patch(first, last.offset, written.subarray(0, length));

      const recovered = open(torn);

      // Data that ends in zeros is complete early: a header, the last data byte, the padding.
      const zerosUpTo = (to: number): boolean =>
        written.subarray(length, Math.max(length, to)).every((byte: number) => byte === 0);
      const complete = zerosUpTo(whole);
      const cut = zerosUpTo(batchHeadBytes) ? pictureVoted : pictureBefore;
      const want: LogContents = complete ? pictureAfter : cut;
      assert.deepEqual(contentsOf(recovered), want, `${length} bytes of ${whole} landed`);
      if (length > 0 && length < whole - 40) assert.ok(recovered.tornTail, `at ${length}`);
    }
  });

  test("a torn tail is truncated whichever sectors reached the disk", () => {
    const sectors = last.bytes / sector;
    for (let subset = 0; subset < 2 ** sectors; subset++) {
      const torn = before.clone();
      for (let i = 0; i < sectors; i++) {
        if ((subset & (1 << i)) === 0) continue;
        const from = i * sector;
        torn.patch(
          first,
          last.offset + from,
          written?.subarray(from, from + sector) ?? assert.fail(),
        );
      }

      const cut = (subset & 1) === 1 ? pictureVoted : pictureBefore;
      const want = subset === 2 ** sectors - 1 ? pictureAfter : cut;
      assert.deepEqual(contentsOf(open(torn)), want, `sectors ${subset.toString(2)}`);
    }
  });

  test("a torn tail leaves no data that a later recovery could restore", () => {
    const torn = before.clone();
    torn.patch(first, last.offset + sector, written?.subarray(sector) ?? assert.fail());

    open(torn);

    const rest = torn.files.get(first)?.durable.subarray(last.offset + 2 * sector);
    assert.ok(rest?.every((byte) => byte === 0));
  });
});

describe("recovery of a log with several unsynced batches", () => {
  // Five saves in flight: the pool never finishes, so none of them was acknowledged.
  function inFlight(): { disk: FaultyDisk; acknowledged: unknown } {
    const disk = new FaultyDisk();
    const log = openRaftLog(options(disk, { sync: "pooled" }));
    log.save({ entries: entries({ from: 1, to: 3 }) }, true, () => {});
    disk.completeSync();
    const acknowledged = contentsOf(log);
    for (let i = 3; i < 8; i++) log.save({ entries: [entry(i)] }, true, () => {});
    return { disk, acknowledged };
  }

  test("several unsynced batches are all truncated if the first one is missing", () => {
    const { disk, acknowledged } = inFlight();
    const log = open(disk.crash((write) => write > 0));
    assert.deepEqual(contentsOf(log), acknowledged);
  });

  test("several unsynced batches are kept up to the first missing one", () => {
    const { disk } = inFlight();
    assert.equal(open(disk.crash((write) => write !== 2)).lastIndex(), 4);
    assert.equal(open(disk.crash(() => true)).lastIndex(), 7);
  });

  test("several unsynced batches do not reappear after a new batch of the same length replaces a truncated one", () => {
    const { disk } = inFlight();
    const after = disk.crash((write) => write > 0);
    const log = open(after);

    // The seal takes a sector, and the new batch the next: both where batches had been.
    assert.ok(log.save({ entries: [entry(3, { term: 9 })] }, true, never));

    const again = open(after.clone());
    assert.equal(again.lastIndex(), 3);
    assert.equal(again.term(LogIndex(3)), 9);
  });
});

describe("recovery of a log with damaged records", () => {
  const disk = new FaultyDisk();
  const log = logOf(disk, [
    [1, 3],
    [3, 6],
    [6, 8],
  ]);
  const write = disk.writes.at(-2) ?? assert.fail();
  log.close();
  const recordBytes = recordHeadBytes + 24;

  test("log damage in any byte of a synced batch is reported instead of truncated", () => {
    const to = write.offset + batchHeadBytes + 3 * recordBytes;
    for (let offset = write.offset; offset < to; offset++) {
      const bad = disk.clone();
      bad.flip(first, offset, offset % 8);
      const image = bad.files.get(first)?.current.slice();

      const failure = failureOf(() => open(bad));

      const reason = `byte ${offset - write.offset} of the batch`;
      if (failure.kind !== "damaged") return assert.fail(`${reason}: ${failure.kind}`);
      assert.equal(failure.file, first, reason);

      const inBatch = offset - write.offset - batchHeadBytes;
      const record = Math.max(0, Math.floor(inBatch / recordBytes));
      const recordAt = write.offset + batchHeadBytes + record * recordBytes;
      assert.equal(failure.offset, inBatch < 0 ? write.offset : recordAt, reason);

      // The head of the batch and the payload leave the entry's identity whole.
      const identityHurt = inBatch >= 0 && inBatch % recordBytes < recordHeadBytes;
      assert.equal(failure.index, identityHurt ? undefined : 3 + record, reason);
      assert.equal(failure.term, identityHurt ? undefined : 1, reason);
      assert.deepEqual(bad.files.get(first)?.current, image, `${reason}: nothing was changed`);
    }
  });

  test("log damage in the last batch is distinguished from a torn write once the log was closed or reopened", () => {
    const last = disk.writes.at(-2) ?? assert.fail();
    const closed = disk.clone();
    closed.flip(first, last.offset - sector + batchHeadBytes + 40, 3);
    assert.equal(failureOf(() => open(closed)).kind, "damaged", "closed");

    const crashed = new FaultyDisk();
    logOf(crashed, [[1, 3]]);
    const { offset } = crashed.writes.at(-1) ?? assert.fail();
    const opened = crashed.clone();
    open(opened);
    const before = opened.clone();
    before.flip(first, offset + batchHeadBytes + 40, 3);
    assert.equal(failureOf(() => open(before)).kind, "damaged", "opened after a crash");
  });

  test("log damage is reported in one line with its cause and location", () => {
    const bad = disk.clone();
    bad.flip(first, write.offset + batchHeadBytes + recordHeadBytes, 0);

    const at = write.offset + batchHeadBytes;
    assert.throws(() => open(bad), {
      message:
        `log file ${first} is damaged at offset ${at} (entry 3 of term 1); ` +
        "the entries up to 2 of term 1 are intact",
    });
  });

  test("log damage found while reading an old entry throws a LogFault", () => {
    const worn = disk.clone();
    const reader = open(worn, { recentBytesMax: 0 });
    worn.flip(first, write.offset + batchHeadBytes + recordHeadBytes, 0);

    const range = { from: LogIndex(1), to: LogIndex(6), bytesMax: 1e6 };
    const failure = failureOf(() => reader.entries(range));

    assert.deepEqual(failure, {
      kind: "damaged",
      file: first,
      offset: write.offset + batchHeadBytes,
      index: 3,
      term: 1,
    });
  });
});

describe("recovery of a log with several segments", () => {
  // Small segments, so that twenty saves fill several.
  function several(): FaultyDisk {
    const disk = new FaultyDisk();
    const log = openRaftLog(options(disk, { segmentBytesMax: segmentHeadBytes + 8 * sector }));
    for (let i = 1; i <= 20; i++) {
      log.save({ entries: [entry(i, { term: 1, bytes: 300 })] }, true, never);
    }
    return disk;
  }
  const names = several().list();

  test("log segments are replayed in the order in which they were written", () => {
    assert.ok(names.length > 2);
    assert.equal(open(several()).lastIndex(), 20);
  });

  test("damage to the last batch of an older segment is detected through the next segment", () => {
    const disk = several();
    const inFirst = disk.writes.filter((write) => write.name === first);
    disk.flip(first, (inFirst.at(-1)?.offset ?? 0) + 4, 0);
    assert.equal(failureOf(() => open(disk)).kind, "damaged");
  });

  test("a missing segment file is reported as a gap", () => {
    const disk = several();
    disk.remove(names[1] ?? "");
    assert.equal(failureOf(() => open(disk)).kind, "gap");
  });

  test("a lost first batch of the oldest segment is reported as damage, even if nothing follows", () => {
    const disk = several();
    const log = open(disk);
    log.compact(LogIndex(20), membership);
    assert.equal(disk.list().length, 1);
    const [name = ""] = disk.list();

    disk.patch(name, segmentHeadBytes, new Uint8Array(8 * sector));

    assert.equal(failureOf(() => open(disk)).kind, "damaged");
  });

  test("compacted segments that reappear after a crash are removed", () => {
    const disk = several();
    const old = disk.clone();
    const log = open(disk);
    log.compact(LogIndex(18), membership);
    const kept = [...disk.list()];

    const stale = old.files.get(first) ?? assert.fail();
    disk.files.set(first, stale);

    const again = open(disk);

    assert.equal(again.firstIndex(), 19);
    assert.equal(again.lastIndex(), 20);
    assert.deepEqual(disk.list().toSorted(), kept.toSorted());
  });

  test("an entry larger than a segment gets a larger segment", () => {
    const disk = several();
    const log = open(disk);

    assert.ok(log.save({ entries: [entry(21, { term: 1, bytes: 100_000 })] }, true, never));
    assert.ok(log.save({ entries: [entry(22)] }, true, never));

    assert.deepEqual(contentsOf(open(disk.clone())), contentsOf(log));
  });

  test("a segment that was created but never written is discarded", () => {
    const disk = new FaultyDisk();
    const small = { segmentBytesMax: segmentHeadBytes + 2 * sector };
    const log = openRaftLog(options(disk, small));
    log.save({ entries: [entry(1)] }, true, never);

    disk.faults.write = "EIO";
    log.save({ entries: [entry(2)] }, true, () => {});
    assert.equal(disk.list().length, 2);

    const after = disk.crash(() => false);
    const again = open(after, small);
    assert.equal(again.lastIndex(), 1);

    assert.ok(again.save({ entries: [entry(2)] }, true, never));
    assert.equal(open(after.clone(), small).lastIndex(), 2);
  });
});

describe("recovery rejects a log that it cannot use", () => {
  const disk = new FaultyDisk();
  logOf(disk, [[1, 4]]).close();
  const head = disk.files.get(first)?.current.slice(0, segmentHeadBytes) ?? assert.fail();

  const headOffsets = [0, 2048];

  test("a log is rejected if it belongs to another member or cluster", () => {
    const owner = { clusterId: 0xc1n, memberId: 0xa1n };
    const rows = [
      { owner: { ...owner, clusterId: 1n }, want: "foreignCluster" },
      { owner: { ...owner, memberId: 1n }, want: "foreignMember" },
    ];
    for (const { owner, want } of rows) {
      assert.equal(failureOf(() => open(disk.clone(), { owner })).kind, want);
    }
  });

  test("a log is rejected if it has an unknown format version", () => {
    const other = disk.clone();
    for (const offset of headOffsets) other.patch(first, offset + 8, Uint8Array.of(1));
    assert.deepEqual(
      failureOf(() => open(other)),
      { kind: "formatVersion", file: first, version: 1 },
    );
  });

  test("a log is rejected if both copies of its header are damaged", () => {
    for (const offset of [0, 7, 12, 16, 24, 32, 40, 63]) {
      const bad = disk.clone();
      bad.flip(first, offset, 1);
      assert.equal(open(bad.clone()).lastIndex(), 3, "the copy stands in for it");

      bad.flip(first, 2048 + ((offset + 9) % 64), 1);
      assert.equal(failureOf(() => open(bad)).kind, "damaged", `at ${offset}`);
    }
  });

  test("a damaged copy of the header is repaired, so that it can stand in later", () => {
    const bad = disk.clone();
    bad.flip(first, 2048 + 20, 1);
    open(bad).close();

    bad.flip(first, 20, 1);
    assert.equal(open(bad).lastIndex(), 3);
  });

  test("a log is rejected if it is missing and creation is not allowed", () => {
    assert.deepEqual(
      failureOf(() => open(new FaultyDisk())),
      { kind: "missing" },
    );
  });

  test("a log is rejected if it was never initialized and creation is not allowed", () => {
    const begun = new FaultyDisk();
    begun.create(first, head, 65536);
    assert.equal(failureOf(() => open(begun)).kind, "damaged");
    assert.equal(openRaftLog(options(begun)).lastIndex(), 0);
  });

  // Whole batches that no correct log writes.
  const rows = [
    { add: entry(6, { term: 1 }), want: "gap", reason: "4 is missing" },
    { add: entry(4, { term: 0 }), want: "termBackwards", reason: "3 was of term 1" },
  ] as const;
  for (const { add, want, reason } of rows) {
    test(`a log is rejected if its entries are inconsistent: ${reason}`, () => {
      const odd = disk.clone();
      const end = disk.writes.at(-1) ?? assert.fail();
      const batch = new RecordBuilder();
      batch.start(1024, segmentSeed(head));
      batch.addEntry(add);
      const last = { index: add.index, term: add.term };
      const summary = { term: Term(1), vote: noMember, last, isRepairing: false };
      batch.finish({ number: 4, synced: 3, summary });
      odd.patch(first, end.offset + end.bytes, batch.bytes.subarray(0, batch.length));

      const failure = failureOf(() => open(odd));
      assert.deepEqual(failure, { kind: want, file: first, index: add.index });
    });
  }
});
