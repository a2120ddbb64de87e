// The power is cut between any two steps of setting a damaged log aside, also several times in a
// row: the next start still knows the member's repair floor and vote.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Prng } from "../../../src/base/prng.ts";
import { encodeChange, type MembershipChange } from "../../../src/raft/membership.ts";
import { EntryKind } from "../../../src/raft/types.ts";
import { FaultyDisk, sector } from "../../../src/simulator/storage/faultyDisk.ts";
import { type DiskRaftLog, openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { segmentHeadBytes } from "../../../src/storage/wal/segment.ts";
import { entries, entry, hardState, never, options } from "./logFixture.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const small = { segmentBytesMax: segmentHeadBytes + 8 * sector };
const lastIndex = 24;

const open = (disk: FaultyDisk, { mayCreate = false } = {}): DiskRaftLog =>
  openRaftLog(options(disk, { ...small, mayCreate, mayRepair: true }));

/** Several segments; the damage is in the first one, the vote behind it. */
function damaged(): FaultyDisk {
  const disk = new FaultyDisk();
  const log = open(disk, { mayCreate: true });
  for (let index = 1; index <= lastIndex; index += 3) {
    const batch = entries({ from: index, to: index + 3, term: 1, bytes: 300 });
    log.save({ entries: batch }, true, never);
    if (index === 13) {
      const voted = hardState({ term: 5, vote: 0xa3n, commit: 2 });
      log.save({ hardState: voted, entries: [] }, true, never);
    }
  }
  log.close();
  assert.ok(disk.list().length > 3);

  const second = disk.writes.filter(({ name }) => name === "0000000001.wal").at(2);
  disk.flip("0000000001.wal", (second?.offset ?? 0) + 100, 1);
  return disk;
}

function checkOutcome(log: DiskRaftLog, reason: string): void {
  const { repair, hardState: state } = log.initialState();
  assert.deepEqual(repair, { index: lastIndex, term: 1 }, reason);
  assert.equal(state.term, 5, reason);
  assert.equal(state.vote, MemberId(0xa3n), reason);
  assert.ok(log.lastIndex() < lastIndex && log.lastIndex() > 0, reason);
}

/** Opens until the power is cut. @returns what is then on the disk; undefined: it was not cut. */
function cutAfter(steps: number, disk: FaultyDisk, random: Prng): FaultyDisk | undefined {
  disk.stepsLeft = steps;
  try {
    checkOutcome(open(disk), "not cut");
    if (disk.stepsLeft > 0) return undefined;
  } catch (error) {
    if (disk.stepsLeft > 0) throw error;
  }
  return disk.crash(() => !random.oneIn(3));
}

test("the repair floor and vote survive a power failure after any step of starting a repair", () => {
  let steps = 0;
  for (; ; steps++) {
    const random = new Prng(seed * 1000 + steps);
    const after = cutAfter(steps, damaged(), random);
    if (after === undefined) break;

    const reason = `seed ${seed}, after ${steps} steps`;
    checkOutcome(open(after), reason);
    checkOutcome(open(after.crash(() => true)), `${reason}, and once more`);
  }

  assert.ok(steps > 12, `${steps} steps`);
});

test("the repair floor and vote survive repeated power failures", () => {
  for (let run = 0; run < 200; run++) {
    const random = new Prng(seed * 1000 + run);
    let disk = damaged();

    const cuts: number[] = [];
    for (let cut = 1 + random.integer(5); cut > 0; cut--) {
      cuts.push(random.integer(20));
      disk = cutAfter(cuts.at(-1) ?? 0, disk, random) ?? disk.crash(() => true);
    }

    checkOutcome(open(disk), `seed ${seed}, run ${run}, cut after ${cuts}`);
  }
});

test("a repair that starts at run time logs its start once, and its end", () => {
  const lines: string[] = [];
  const record = (text: string): void => void lines.push(text);
  const logger = { ...silentLog, warn: record, info: record };
  const log = openRaftLog(options(new FaultyDisk(), { log: logger }));

  for (const index of [3, 5]) {
    log.save({ entries: [], repair: { index: LogIndex(index), term: Term(1) } }, true, never);
  }
  log.save({ entries: entries({ from: 1, to: 6 }), repaired: true }, true, never);

  assert.match(lines.join("\n"), /^the log has lost acknowledged entries.*\nthe log is repaired$/);
});

test("the log of a member that began alone is repaired only if it has another voter", () => {
  const self = MemberId(0xa1n);
  const other = MemberId(0xa2n);
  const alone = { voters: [self], outgoing: [], learners: [] };
  const reopenDamaged = (
    voters: MemberId[],
    learners: MemberId[],
    change?: MembershipChange,
  ): DiskRaftLog => {
    const disk = new FaultyDisk();
    const chosen = options(disk, { membership: alone, mayRepair: "ifOtherVoter" });
    const log = openRaftLog(chosen);
    const threeCommitted = hardState({ term: 1, vote: self, commit: 3 });
    log.save({ hardState: threeCommitted, entries: entries({ from: 1, to: 4 }) }, true, never);
    log.compact(LogIndex(3), { ...alone, voters, learners });
    const data = change && encodeChange(change, new Uint8Array());
    const fourth = { ...entry(4), ...(data && { kind: EntryKind.membership, data }) };
    const fourCommitted = hardState({ term: 1, vote: self, commit: 4 });
    log.save({ hardState: fourCommitted, entries: [fourth] }, true, never);
    log.save({ entries: entries({ from: 5, to: 7, term: 1, bytes: 300 }) }, true, never);

    const offset = disk.writes.at(-1)?.offset ?? 0;
    log.close();
    disk.flip("0000000001.wal", offset + 200, 1);
    return openRaftLog({ ...chosen, mayCreate: false });
  };

  assert.deepEqual(reopenDamaged([self, other], []).initialState().repair, { index: 6, term: 1 });
  assert.throws(() => reopenDamaged([self], [other]), /is damaged/);

  // Changes after the last compaction count too.
  assert.ok(reopenDamaged([self], [], { kind: "addVoter", id: other }).initialState().repair);
  assert.throws(
    () => reopenDamaged([self, other], [], { kind: "remove", id: other }),
    /is damaged/,
  );
});
