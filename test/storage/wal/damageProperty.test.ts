// Random damage to random logs never silently loses an acknowledged entry: the log opens intact,
// opens with a repair floor that covers everything acknowledged, or is rejected.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Entry } from "../../../src/raft/types.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { LogFault } from "../../../src/storage/wal/log.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { segmentHeadBytes } from "../../../src/storage/wal/segment.ts";
import { scaled } from "../../support/scale.ts";
import { entries, hardState, membership, options } from "./logFixture.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const runs = scaled(600);

/** A closed log, and what it had acknowledged. */
interface LogHistory {
  readonly disk: FaultyDisk;
  readonly first: number;
  /** Acknowledged, by index. */
  readonly entries: ReadonlyMap<number, Entry>;
  readonly lastIndex: number;
  readonly term: number;
  readonly vote: bigint;
}

const small = {
  segmentBytesMax: segmentHeadBytes + 14 * sector,
  recentBytesMax: 1000,
  largeSyncBytes: 1024,
};

function open(disk: FaultyDisk, { mayRepair = false, mayCreate = false }): DiskRaftLog {
  return openRaftLog(options(disk, { ...small, mayCreate, mayRepair }));
}

function makeHistory(random: Prng): LogHistory {
  const disk = new FaultyDisk();
  const log = open(disk, { mayCreate: true });
  const kept = new Map<number, Entry>();
  let term = 1;
  let vote = 0n;
  log.save({ hardState: hardState({ term, vote, commit: 0 }), entries: [] }, true, () => {});

  const never = (): never => assert.fail("durable at once");
  for (let step = 3 + random.integer(30); step > 0; step--) {
    const dice = random.integer(10);
    if (dice === 0 && log.lastIndex() > log.firstIndex()) {
      log.compact(LogIndex(log.lastIndex() - random.integer(3)), membership);
      for (const index of kept.keys()) {
        if (index < log.firstIndex()) kept.delete(index);
      }
      continue;
    }

    if (dice === 1) {
      vote = BigInt(0xa1 + random.integer(3));
      term++;
      const voted = hardState({ term, vote, commit: log.base().index });
      log.save({ hardState: voted, entries: [] }, true, never);
      continue;
    }

    const back = random.oneIn(6) ? random.integer(4) : 0;
    const from = Math.max(log.firstIndex(), log.lastIndex() + 1 - back);
    // Entries of an older term are only replaced by those of a newer one.
    const isNewer = back > 0 || random.oneIn(8);
    if (isNewer) {
      term++;
      vote = 0n;
    }
    const bytes = random.oneIn(3) ? 480 : random.integer(600);
    const added = entries({ from, to: from + 1 + random.integer(4), term, bytes });
    const state = isNewer ? hardState({ term, vote, commit: log.base().index }) : undefined;
    log.save({ hardState: state, entries: added }, true, never);
    for (const index of kept.keys()) {
      if (index >= from) kept.delete(index);
    }
    for (const entry of added) kept.set(entry.index, entry);
  }

  const first = log.firstIndex();
  const lastIndex = log.lastIndex();
  log.close();
  return { disk, first, entries: kept, lastIndex, term, vote };
}

type Fault = (disk: FaultyDisk, random: Prng) => string;

/** A file, and a place in it that was written to, most of the time. */
function placeIn(disk: FaultyDisk, random: Prng): { name: string; offset: number } {
  const names = disk.list().filter((name) => name.endsWith(".wal"));
  const name = names[random.integer(names.length)] ?? assert.fail();
  const { current } = disk.files.get(name) ?? assert.fail();
  const end = current.findLastIndex((byte) => byte !== 0) + 1;
  return { name, offset: random.integer(random.oneIn(10) ? current.length : end) };
}

const sectorOf = (offset: number): number => offset - (offset % sector);

const faults: Readonly<Record<string, Fault>> = {
  flip: (disk, random) => {
    const { name, offset } = placeIn(disk, random);
    disk.flip(name, offset, random.integer(8));
    return `${name} at ${offset}`;
  },
  "lost sectors": (disk, random) => {
    const { name, offset } = placeIn(disk, random);
    // Losing the last batch with its seal is undetectable: src/docs/internals/consensus.md, Log
    // repair.
    const { current } = disk.files.get(name) ?? assert.fail();
    const seal = sectorOf(current.findLastIndex((byte) => byte !== 0));
    const at = Math.min(sectorOf(offset), seal);
    const count = Math.max(1, Math.min(1 + random.integer(4), (seal - at) / sector));
    disk.patch(name, at, new Uint8Array(count * sector));
    return `${count} of ${name} at ${at}`;
  },
  noise: (disk, random) => {
    const { name, offset } = placeIn(disk, random);
    const bytes = Uint8Array.from({ length: sector }, () => random.integer(256));
    disk.patch(name, sectorOf(offset), bytes);
    return `${name} at ${sectorOf(offset)}`;
  },
  "a misdirected sector": (disk, random) => {
    const from = placeIn(disk, random);
    const to = placeIn(disk, random);
    const { current } = disk.files.get(from.name) ?? assert.fail();
    const at = sectorOf(from.offset);
    disk.patch(to.name, sectorOf(to.offset), current.slice(at, at + sector));
    return `${from.name} at ${at} to ${to.name} at ${sectorOf(to.offset)}`;
  },
  "a lost file": (disk, random) => {
    // Losing the newest file would be undetectable too.
    const names = disk.list().toSorted().slice(0, -1);
    const name = names[random.integer(Math.max(1, names.length))];
    if (name !== undefined) disk.remove(name);
    return `${name}`;
  },
};

/** The outcome of opening the log, checked against what had been acknowledged. */
function checkOutcome(history: LogHistory, log: DiskRaftLog): "whole" | "floor" {
  const { repair, hardState: state } = log.initialState();
  const vouchedFor = repair === undefined ? history.lastIndex : log.lastIndex();
  for (let index = log.firstIndex(); index <= Math.min(vouchedFor, history.lastIndex); index++) {
    const want = history.entries.get(index);
    const [found] = log.entries({
      from: LogIndex(index),
      to: LogIndex(index + 1),
      bytesMax: 1e9,
    });
    // The truncated part, which a repair has yet to restore, may end in entries that were replaced.
    if (want === undefined || found === undefined) continue;
    if (repair === undefined || found.term === want.term) {
      assert.equal(found.term, want.term);
      assert.deepEqual(Buffer.from(found.data), Buffer.from(want.data));
    }
  }

  const promise = `${state.vote} in term ${state.term}`;
  const isKept = state.term > history.term || promise === `${history.vote} in term ${history.term}`;
  assert.ok(isKept, `voted ${history.vote} in term ${history.term}, knows ${promise}`);

  if (repair === undefined) {
    assert.equal(log.lastIndex(), history.lastIndex, "an end that was cut in silence");
    assert.ok(log.firstIndex() <= history.first, "a beginning that was cut in silence");
    return "whole";
  }
  assert.ok(repair.index >= history.lastIndex || repair.term > history.term, "a floor too low");
  return "floor";
}

function openOrReject(disk: FaultyDisk, changed: { mayRepair: boolean }): DiskRaftLog | undefined {
  try {
    return open(disk, changed);
  } catch (error) {
    if (error instanceof LogFault) return undefined;
    throw error;
  }
}

for (const [name, fault] of Object.entries(faults)) {
  test(`log damage never silently loses an acknowledged entry: ${name}`, () => {
    const random = new Prng(seed);
    const counts = { whole: 0, floor: 0, rejected: 0 };
    let history = makeHistory(random);

    for (let run = 0; run < runs / 5; run++) {
      if (run % 5 === 0) history = makeHistory(random);
      const disk = history.disk.clone();
      const what = fault(disk, random);

      try {
        const alone = openOrReject(disk.clone(), { mayRepair: false });
        if (alone !== undefined) assert.equal(checkOutcome(history, alone), "whole", "alone");
        const log = openOrReject(disk, { mayRepair: true });
        counts[log === undefined ? "rejected" : checkOutcome(history, log)]++;
        // And once more, as the next start finds it.
        if (log !== undefined) {
          const crashed = disk.crash(() => false);
          checkOutcome(history, open(crashed, { mayRepair: true }));
        }
      } catch (error) {
        throw new Error(`seed ${seed}, run ${run}: ${what}: ${error}`, { cause: error });
      }
    }

    assert.ok(counts.floor + counts.rejected > 10, JSON.stringify(counts));
  });
}
