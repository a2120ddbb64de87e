// Each operation on a log survives a power cut once it has returned, and none loses data if it
// fails.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, Term } from "../../src/base/brand.ts";
import { FaultyDisk } from "../../src/simulator/storage/faultyDisk.ts";
import { type DiskRaftLog, openRaftLog } from "../../src/storage/wal/raftLog.ts";
import { segmentHeadBytes, segmentName } from "../../src/storage/wal/segment.ts";
import { contentsOf, entry, hardState, membership, never, options } from "./wal/logFixture.ts";

const at = (index: number, term: number) => ({ index: LogIndex(index), term: Term(term) });
const ignore = (): void => {};
const stateOf = (log: DiskRaftLog) => ({ ...contentsOf(log), repair: log.initialState().repair });
const afterPowerCut = (disk: FaultyDisk) => stateOf(openRaftLog(options(disk.crash(() => false))));

/** A log of three segments that is under repair. */
function start(): { disk: FaultyDisk; log: DiskRaftLog } {
  const disk = new FaultyDisk();
  const log = openRaftLog(options(disk));
  for (const index of [1, 2, 3]) {
    log.save({ entries: [entry(index, { term: 1, bytes: 40_000 })] }, true, never);
  }
  const voted = hardState({ term: 5, vote: 0xa2n, commit: 2 });
  log.save({ entries: [], hardState: voted, repair: at(9, 1) }, true, never);
  return { disk, log };
}

const saving = (write: Partial<Parameters<DiskRaftLog["save"]>[0]>) => (log: DiskRaftLog) =>
  log.save({ entries: [], ...write }, true, ignore);

const operations: Record<string, (log: DiskRaftLog) => unknown> = {
  "a vote": saving({ hardState: hardState({ term: 6, vote: 0xa3n, commit: 2 }) }),
  "a replaced entry": saving({ entries: [entry(3, { term: 2 })] }),
  "an entry in a new segment": saving({ entries: [entry(4, { term: 1, bytes: 40_000 })] }),
  "a snapshot": saving({
    snapshot: { ...at(7, 2), membership },
    hardState: hardState({ term: 5, vote: 0xa2n, commit: 7 }),
  }),
  "a higher repair floor": saving({ repair: at(12, 2) }),
  "the end of a repair": saving({ repaired: true }),
  "a compaction": (log) => log.compact(LogIndex(2), membership),
  "a restart": (log) => log.restart({ ...at(0, 0), membership }, at(3, 4)),
};

for (const [name, operate] of Object.entries(operations)) {
  test(`${name} is durable on return`, () => {
    const { disk, log } = start();
    const before = stateOf(log);

    operate(log);

    assert.notDeepEqual(stateOf(log), before);
    assert.deepEqual(afterPowerCut(disk), stateOf(log));
  });

  test(`${name} that cannot be written or synced stops the log, and removes nothing`, () => {
    for (const fault of ["write", "sync"] as const) {
      const { disk, log } = start();
      const before = stateOf(log);

      disk.faults[fault] = "EIO";
      assert.notEqual(operate(log), true);
      disk.faults[fault] = undefined;

      for (const mustSync of [false, true]) {
        assert.equal(log.save({ entries: [] }, mustSync, ignore), false);
      }
      log.close();

      assert.deepEqual(afterPowerCut(disk), before, fault);
    }
  });
}

test("a restarted log keeps its vote, and the repair floor that is reached last", () => {
  for (const { floor, expected } of [
    { floor: at(3, 1), expected: at(9, 1) },
    { floor: at(3, 4), expected: at(3, 4) },
  ]) {
    const { disk, log } = start();

    log.restart({ ...at(0, 0), membership }, floor);

    const { state, entries, repair } = afterPowerCut(disk);
    assert.deepEqual(state, hardState({ term: 5, vote: 0xa2n, commit: 0 }));
    assert.deepEqual(entries, []);
    assert.deepEqual(repair, expected);
  }
});

test("a snapshot, a compaction and a restart remove the segments that they replace", () => {
  for (const name of ["a snapshot", "a compaction", "a restart"]) {
    const { disk, log } = start();
    operations[name]?.(log);
    assert.deepEqual(disk.list(), [segmentName(3)], name);
  }
});

for (const [term, votes] of Object.entries({ "the current": [0n, 0xa3n], "a new": [0xa3n] })) {
  test(`a vote in ${term} term survives the loss of either of its two copies`, () => {
    for (const copy of [-1, -2]) {
      const { disk, log } = start();
      for (const vote of votes) {
        log.save({ entries: [], hardState: hardState({ term: 6, vote, commit: 2 }) }, true, never);
      }

      const { name, offset, bytes } = disk.writes.at(copy) ?? assert.fail();
      disk.patch(name, offset, new Uint8Array(bytes));

      assert.deepEqual(afterPowerCut(disk).state, hardState({ term: 6, vote: 0xa3n, commit: 2 }));
    }
  });
}

test("a compacted log whose batches are all lost is damaged, not new", () => {
  const { disk, log } = start();
  log.compact(LogIndex(2), membership);
  disk.patch(segmentName(3), segmentHeadBytes, new Uint8Array(60_000));

  assert.throws(() => afterPowerCut(disk), /damaged/);
});

test("on a full disk, the end of the last segment is reserved for votes", () => {
  const { disk, log } = start();
  disk.faults.prepare = "ENOSPC";
  operations["an entry in a new segment"]?.(log);
  assert.equal(log.hasSpace(1e6), true);

  while (disk.syncs.length > 0) disk.completeSync();
  assert.equal(log.hasSpace(10_000), true);
  assert.equal(log.hasSpace(18_000), false);
});

test("a log that was not under repair must be repaired after a restart", () => {
  const { disk, log } = start();
  operations["the end of a repair"]?.(log);
  operations["a restart"]?.(log);
  assert.deepEqual(afterPowerCut(disk).repair, at(3, 4));
});

test("a write with every kind of record is durable wherever it ends near the end of a segment", () => {
  const rotations = new Set<boolean>();
  for (let bytes = 2_000; bytes < 8_192; bytes += 16) {
    const disk = new FaultyDisk();
    const log = openRaftLog(options(disk, { segmentBytesMax: 8_192 }));
    const write = {
      snapshot: { ...at(7, 2), membership },
      hardState: hardState({ term: 2, vote: 0n, commit: 7 }),
      repair: at(9, 2),
      entries: [entry(8, { term: 2, bytes })],
    };

    assert.equal(log.save(write, true, never), true);
    assert.deepEqual(afterPowerCut(disk), stateOf(log), `${bytes} bytes`);
    rotations.add(disk.list().includes(segmentName(2)));
  }

  assert.deepEqual([...rotations], [false, true]);
});
